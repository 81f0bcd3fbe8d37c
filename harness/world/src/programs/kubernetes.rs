//! The real programs of Kubernetes as the units of the masters.

use std::sync::Arc;

use harness_containers::control_plane::{self, Binary, Plane};
use harness_scenario::commands::Command;
use harness_scenario::given_programs::KUBERNETES;
use harness_scenario::outcome::event_kind::LEADER_ACQUIRED;
use harness_scenario::{Action, ChangeAction, Scenario, Settings};

use super::{Programs, Reader, Spec};
use crate::base::unit::{Program, program, stop_requested};

/// The release whose kubelets and generated objects fit a real control plane.
const RELEASE: &str = "1.35";
/// The keys of `[control-plane]` that concern objects or etcd.
const KEYS: [&str; 2] = ["default-priority", "etcd-quota"];
/// The levels with which the etcd clients of our apiserver behave as those of a real one.
const CLIENT: [(&str, &str); 4] = [
    ("etcd-client", "grpc-1.27"),
    ("etcd-keepalive", "release"),
    ("etcd-require-leader", "release"),
    ("etcd-tls", "off"),
];

/// Checks that the masters of a run can be the programs that it has.
pub(crate) fn check(scenario: &Scenario, settings: &Settings) -> Result<(), String> {
    let is_current = scenario.version(settings, KUBERNETES) == RELEASE;
    if scenario.names_lease_holder() && !is_current {
        return Err(format!("targeting the holder of a Lease needs Kubernetes {RELEASE}"));
    }
    let Some(folder) = scenario.real_kubernetes(settings) else { return Ok(()) };
    let refusal = find_obstacle(scenario, settings)
        .map(|why| format!("the real control plane cannot run this scenario: {why}"));
    refusal.map_or_else(|| Binary::find_all(folder).map(drop), Err)
}

fn find_obstacle(scenario: &Scenario, settings: &Settings) -> Option<String> {
    let release = scenario.version(settings, KUBERNETES);
    if release != RELEASE {
        return Some(format!("it uses Kubernetes {release}, but must use {RELEASE}"));
    }
    let changed = scenario.steps().filter_map(|step| match &step.action {
        Action::Change(ChangeAction::ConfigureControlPlane(keys)) => Some(keys),
        _ => None,
    });
    let mut keys = changed.chain([&scenario.platform.control_plane]).flat_map(|it| it.keys());
    if let Some(key) = keys.find(|key| !KEYS.contains(&key.as_str())) {
        return Some(format!("`{key}` in [control-plane] applies only to the simulated apiserver"));
    }
    let is_declared = |name: &str| {
        scenario.versions.contains_key(name) || scenario.factors.iter().any(|it| it.name == name)
    };
    let (name, real) = CLIENT
        .into_iter()
        .find(|(name, real)| is_declared(name) && scenario.version(settings, name) != *real)?;
    let level = scenario.version(settings, name);
    Some(format!(
        "{name}={level} applies only to the simulated apiserver; a real one has {name}={real}"
    ))
}

impl Programs {
    /// Returns the programs of the masters, if they are real.
    pub fn of_masters(&self) -> Option<[Binary; 3]> {
        let request = &self.0.request;
        request.scenario.real_kubernetes(&request.settings).map(Binary::of_folder)
    }

    /// Returns the program of a master's unit.
    pub fn of_plane(
        &self,
        plane: &Arc<Plane>,
        binary: Binary,
        role: control_plane::Role,
    ) -> Program {
        let (programs, plane, own) = (self.clone(), plane.clone(), Arc::new((binary, role)));
        program(move |env, mut stop_signal| {
            let (programs, plane, own) = (programs.clone(), plane.clone(), own.clone());
            async move {
                let (lock, identity) = (own.0.component.name(), &env.identity().machine);
                let (mut supervisor, _tasks) = match plane.spawn(&env, &own.0, &own.1) {
                    Ok(started) => started,
                    Err(error) => programs.fail(format!("{lock} on {identity}: {error}")).await,
                };
                let mut on_line = |line: &str| {
                    if line.to_lowercase().contains("successfully acquired lease") {
                        let kind = LEADER_ACQUIRED;
                        tracing::info!(kind, lock, identity, "{identity} leads {lock}");
                    }
                };
                let (spec, stop) =
                    (Spec::of(lock, &Command::default()), stop_requested(&mut stop_signal));
                let ended = programs
                    .drive(&env, &spec, &mut supervisor, stop, Reader::Lines(&mut on_line))
                    .await;
                programs.conclude(identity, &spec, &ended).await
            }
        })
    }
}
