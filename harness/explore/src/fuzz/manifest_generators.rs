//! Generators of the injections that the pods of manifests are exposed to: lost nodes and zones, deleted pods, and a
//! registry that does not answer.

use std::time::Duration;

use harness_env::Rng;
use harness_scenario::{
    Action, FaultAction, ObjectAction, Programs, ResolvedTarget, Scenario, Selection, Target,
};

use super::generators::{Generator, Steps, fault, once, seconds};
use super::platform_generators::service;
use super::profile::Profile;

/// Returns the generators for a scenario.
pub(super) fn of(scenario: &Scenario) -> &'static [Generator] {
    if scenario.manifests.is_given { ALL } else { &[] }
}

const ALL: &[Generator] = &[
    Generator {
        name: "loss of a node",
        profile: Profile::PLAIN,
        draw: |rng, scenario| {
            let n = 1 + rng.below(scenario.defaults().number("workers") as u64) as u32;
            Some(power_loss(ResolvedTarget::Machine("node", n).into(), rng))
        },
    },
    Generator {
        name: "loss of a zone",
        profile: Profile::PLAIN,
        draw: |rng, scenario| {
            let zones = Some(&scenario.cluster.zones).filter(|zones| zones.len() > 1)?;
            Some(power_loss(ResolvedTarget::Zone(rng.pick(zones)?.clone()).into(), rng))
        },
    },
    Generator {
        name: "crash of a service",
        profile: Profile::PLAIN,
        draw: |rng, scenario| {
            let pods = Programs::Service(service(rng, scenario)?);
            fault(FaultAction::Kill(
                ResolvedTarget::Programs(pods, ResolvedTarget::All.into()).into(),
            ))
        },
    },
    Generator {
        name: "deletion of pods",
        profile: Profile::PLAIN,
        draw: |rng, scenario| {
            let workload = rng.pick(&scenario.manifests.workloads)?;
            let mut objects = scenario.manifests.objects.iter();
            let object = objects.find(|it| {
                it["kind"] == workload.kind && it["metadata"]["name"] == workload.name
            })?;
            let labels = object["spec"]["selector"]["matchLabels"].as_object()?.iter();
            let labels: Vec<_> =
                labels.filter_map(|(key, to)| Some(format!("{key}={}", to.as_str()?))).collect();
            Some(once(Action::Object(ObjectAction::Delete(Selection {
                object: "pods".to_owned(),
                namespace: Some(workload.namespace.clone()),
                selector: Some(labels.join(",")),
            }))))
        },
    },
    Generator {
        name: "outage of the registry",
        profile: Profile::PLAIN,
        draw: |rng, _| {
            let duration = Some(Duration::from_secs(60 + seconds(rng)));
            fault(FaultAction::PullError(ResolvedTarget::AllNodes.into(), "*".to_owned(), duration))
        },
    },
];

/// Cuts the power for one to three minutes, so that the nodes count as lost.
fn power_loss(on: Target, rng: &mut Rng) -> Steps {
    let off = Action::Fault(FaultAction::PowerOff(on.clone()));
    vec![(0.0, off), (60.0 + seconds(rng) as f64, Action::Fault(FaultAction::PowerOn(on)))]
}
