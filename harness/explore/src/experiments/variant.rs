//! Repeats the run with an edited scenario, for experiments that no setting can express.

use std::sync::Arc;

use super::Experiments;
use crate::counterfactual::but_for::{ButFor, rare_event_differs};
use crate::runs::{Extent, RunQuery, RunSummary};
use harness_scenario::outcome::{State, StateKind};
use harness_scenario::{Editor, Scenario, Settings};

/// A run, or `None` if the scenario does not allow the experiment.
type Outcome = Result<Option<Arc<RunSummary>>, String>;

/// A way to keep a state from arising.
enum Switch<'a> {
    /// Sets keys of the state's service.
    Service(&'static [(&'static str, &'static str)]),
    /// Sets keys of the control plane.
    ControlPlane(&'static [(&'static str, &'static str)]),
    /// Sets a key of the workers.
    Nodes(&'static str, &'static str),
    /// Turns off the users' retries.
    Users,
    /// Turns off outlier ejection in all callers.
    Ejection,
    /// Replaces the manifests by a text in which the state's workload lacks a probe or its autoscaler.
    Manifests(String),
    /// Leaves out a rule.
    Rule(&'a ButFor),
}

fn switch<'a>(on: &Experiments<'a>, state: &State) -> Option<Switch<'a>> {
    let without = |probe| without_probe(&on.scenario, &state.subject, probe);
    Some(match state.kind {
        StateKind::Retrying => Switch::Service(&[("retries", "0")]),
        StateKind::UsersRetrying => Switch::Users,
        StateKind::Overloaded => {
            Switch::Service(&[("cpu-per-request", "0s"), ("max-requests", "10000")])
        }
        StateKind::OutOfMemory => Switch::Service(&[("memory-per-request", "0")]),
        StateKind::ApiserverOverloaded => {
            Switch::ControlPlane(&[("cpu-per-request", "0s"), ("cpu-per-object", "0s")])
        }
        StateKind::EtcdOverloaded => Switch::ControlPlane(&[
            ("etcd-cpu-per-write", "0s"),
            ("etcd-disk-per-write", "0s"),
            ("etcd-cpu-per-object", "0s"),
        ]),
        StateKind::PodsEjected => Switch::Ejection,
        StateKind::NodeAdded => Switch::Nodes("spare", "0"),
        StateKind::NodeRecreated => Switch::Nodes("repair-after", "none"),
        StateKind::Autoscaled => {
            Switch::Manifests(without_autoscaler(&on.scenario, &state.subject))
        }
        StateKind::ProbeKills => Switch::Manifests(without("livenessProbe")?),
        StateKind::NotReady => Switch::Manifests(without("readinessProbe")?),
        StateKind::RuleTriggered => {
            let mut rules = on.scenario.steps().filter(|it| it.rule.is_some());
            Switch::Rule(on.found.removal_of(rules.find(|it| it.actor == state.subject)?)?)
        }
        _ => return None,
    })
}

pub(super) fn can_suppress(on: &Experiments, state: &State) -> bool {
    switch(on, state).is_some()
}

/// Whether one edit suppresses both states, so that no experiment can tell them apart.
pub(super) fn share_switch(one: &State, other: &State) -> bool {
    const GLOBAL: [StateKind; 6] = [
        StateKind::ApiserverOverloaded,
        StateKind::EtcdOverloaded,
        StateKind::NodeAdded,
        StateKind::NodeRecreated,
        StateKind::PodsEjected,
        StateKind::UsersRetrying,
    ];
    one.kind == other.kind && (one.subject == other.subject || GLOBAL.contains(&one.kind))
}

/// Returns the run in which a state cannot arise.
pub(super) fn suppress(on: &Experiments, state: &State) -> Outcome {
    let what = format!("suppressing {} of {}", state.kind.name(), state.subject);
    let mut editor = Editor::of(&on.scenario);
    match switch(on, state) {
        None => return Ok(None),
        Some(Switch::Rule(removal)) => return on.run_with(&[removal]).map(Some),
        Some(Switch::Service(keys)) => editor.configure_service(&state.subject, keys),
        Some(Switch::ControlPlane(keys)) => editor.configure_control_plane(keys),
        Some(Switch::Nodes(key, value)) => editor.configure_nodes(&[(key, value)]),
        Some(Switch::Ejection) => {
            for name in on.scenario.platform.services.keys() {
                editor.configure_service(name, &[("eject-failures", "none")]);
            }
        }
        Some(Switch::Users) => editor.configure_users(&[("retries", "0")]),
        Some(Switch::Manifests(text)) => editor.set_manifests(vec![text]),
    }
    run(on, &what, Some(editor))
}

/// Returns the run in which a fault or a surge lasts, or repeats, for `seconds`.
pub(super) fn extend(on: &Experiments, step: usize, seconds: f64) -> Outcome {
    let Some(step) = on.planned(step) else { return Ok(None) };
    let mut editor = Editor::of(&on.scenario);
    let extended = editor.extend_step(step, seconds);
    run(on, &format!("extending {}", step.switch()), extended.is_ok().then_some(editor))
}

/// `edited` is `None` if the edit is impossible.
fn run(on: &Experiments, what: &str, edited: Option<Editor>) -> Outcome {
    let Some((scenario, settings)) = edited.and_then(|editor| parse_edited(on, editor)) else {
        on.runs.record_impossible(what);
        return Ok(None);
    };
    let query = RunQuery::new(settings, on.base.seed, Extent::FullRun);
    let run = on.runs.execute_variant(what, scenario, query)?;
    Ok(Some(run).filter(|run| !rare_event_differs(&on.scenario, on.base, run)))
}

/// Reads an edited file. A factor whose only use the edit has overwritten would make it invalid.
fn parse_edited(on: &Experiments, mut editor: Editor) -> Option<(Scenario, Settings)> {
    let original = Editor::of(&on.scenario);
    let mut unused = Vec::from_iter(on.scenario.parameters.iter().map(String::as_str));
    unused.retain(|name| original.has_parameter(name) && !editor.has_parameter(name));
    editor.remove_settings(&unused);
    let scenario =
        Scenario::parse(&on.scenario.name, &on.scenario.found_by, &editor.text()).ok()?;
    let mut settings = serde_json::to_value(&on.base.key.settings).ok()?;
    settings.as_object_mut()?.retain(|name, _| !unused.contains(&name.as_str()));
    let settings = serde_json::from_value(settings).ok()?;
    scenario.with_settings(&settings).is_ok().then_some((scenario, settings))
}

/// Returns the manifests without a probe of one workload, or `None` if it has no such probe.
fn without_probe(scenario: &Scenario, workload: &str, probe: &str) -> Option<String> {
    let mut objects = scenario.manifests.objects.clone();
    let own = objects.iter_mut().filter(|it| it["metadata"]["name"] == workload);
    let pods =
        own.filter_map(|it| it.pointer_mut("/spec/template/spec/containers")?.as_array_mut());
    let removed = pods.flatten().filter_map(|it| it.as_object_mut()?.remove(probe)).count();
    (removed > 0).then(|| documents(&objects))
}

fn without_autoscaler(scenario: &Scenario, workload: &str) -> String {
    documents(scenario.manifests.objects.iter().filter(|object| {
        object["kind"] != "HorizontalPodAutoscaler"
            || object["spec"]["scaleTargetRef"]["name"] != workload
    }))
}

fn documents<'a>(objects: impl IntoIterator<Item = &'a serde_json::Value>) -> String {
    String::from_iter(objects.into_iter().map(|object| format!("---\n{object}\n")))
}
