//! Decides which optional cluster mechanisms a run needs.
//!
//! Each mechanism adds API traffic, so it runs only if an object can use it. The decision depends on parsed objects
//! and patches, never on the scenario's source text. A real program can create any object, so it enables them all.

use harness_scenario::{Action, ObjectAction, Rule, Scenario};
use serde_json::Value;

use super::real_pods::all_objects;

const STORAGE: &str = "ephemeral-storage";
const TRAFFIC_POLICIES: [&str; 2] = ["internalTrafficPolicy", "externalTrafficPolicy"];

/// The mechanisms that a scenario needs.
#[derive(Clone, Copy)]
pub struct Mechanisms {
    /// Workers watch NetworkPolicies.
    pub network_policies: bool,
    /// Workers watch Services, for their traffic policies and ports.
    pub services: bool,
    /// Workers watch EndpointSlices in place of Endpoints. Otherwise the two are equivalent: a simulated pod stops as
    /// soon as it terminates, unless it has a `preStop` hook.
    pub endpoint_slices: bool,
    /// Something other than a step can take a node out of the load balancer.
    pub node_changes: bool,
    /// Workers report their ephemeral storage.
    pub ephemeral_storage: bool,
    /// The horizontal pod autoscaler runs.
    pub pod_autoscaler: bool,
}

impl Mechanisms {
    pub fn of(scenario: &Scenario) -> Self {
        let objects = all_objects(scenario);
        let has_programs =
            !scenario.manifests.images.is_empty() || scenario.commands.all().next().is_some();
        let has_kind = |kind: &str| objects.iter().any(|it| it["kind"] == kind);
        let is_patched = |field: &str| {
            scenario.steps().any(|step| match &step.action {
                Action::Object(patch @ ObjectAction::Patch(..)) => patch.may_write(field),
                _ => false,
            })
        };
        let can_be_local = |field: &str| {
            is_patched(field) || objects.iter().any(|it| it["spec"][field] == "Local")
        };
        Mechanisms {
            network_policies: has_programs || has_kind("NetworkPolicy"),
            services: has_programs || TRAFFIC_POLICIES.into_iter().any(can_be_local),
            endpoint_slices: has_programs
                || has_kind("EndpointSlice")
                || is_patched("preStop")
                || objects.iter().any(|it| has_key(it, "preStop")),
            node_changes: has_programs && !scenario.has_mesh()
                || scenario.manifests.objects.iter().any(|it| it["kind"] == "Node"),
            ephemeral_storage: has_programs
                || is_patched(STORAGE)
                || objects.iter().any(|it| has_key(it, STORAGE))
                || scenario.steps().filter_map(|it| it.rule.as_ref()).any(reads_storage),
            // A cluster with a mesh can run a Kubernetes release without the autoscaler's API.
            pod_autoscaler: has_programs && !scenario.has_mesh()
                || has_kind("HorizontalPodAutoscaler"),
        }
    }
}

fn has_key(value: &Value, key: &str) -> bool {
    match value {
        Value::Object(fields) => fields.iter().any(|(name, it)| name == key || has_key(it, key)),
        Value::Array(items) => items.iter().any(|it| has_key(it, key)),
        _ => false,
    }
}

fn reads_storage(rule: &Rule) -> bool {
    rule.for_each.iter().chain([&rule.when]).chain(&rule.until).any(|it| it.contains(STORAGE))
}
