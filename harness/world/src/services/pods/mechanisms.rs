//! Decides which optional cluster mechanisms a run needs.
//!
//! Each mechanism adds API traffic, so it runs only if an object can use it. The decision depends on parsed objects
//! and patches, never on the scenario's source text. A real program can create any object, so it enables them all.

use harness_scenario::manifests::Addresses;
use harness_scenario::{Action, ObjectAction, Rule, Scenario};
use mini_apiserver::rest_client::accessors;
use serde_json::Value;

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
        let objects = scenario.all_objects();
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
        let applied = &objects[scenario.manifests.objects.len()..];
        Mechanisms {
            network_policies: has_programs || has_kind("NetworkPolicy"),
            services: has_programs
                || TRAFFIC_POLICIES.into_iter().any(can_be_local)
                || (is_patched("ports")
                    || applied.iter().any(|object| object["kind"] == "Service"))
                    && names_ports(scenario, &objects),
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

/// Whether a pod's settings can name the port of a call.
fn names_ports(scenario: &Scenario, objects: &[Value]) -> bool {
    let routes =
        Vec::from_iter(scenario.manifests.workloads.iter().filter_map(|own| own.route.as_ref()));
    let can_change = scenario.steps().any(|step| match &step.action {
        Action::Object(patch @ ObjectAction::Patch(..)) => {
            ["env", "args", "command", "data"].iter().any(|field| patch.may_write(field))
        }
        _ => false,
    });
    // A step can replace a ConfigMap, so both of its versions count.
    let versions = [&scenario.manifests.objects[..], objects];
    can_change
        || versions.iter().any(|all| {
            all.iter().any(|object| {
                let addresses =
                    Addresses::of(&object["spec"]["template"], accessors::namespace(object), all);
                routes.iter().any(|route| !addresses.ports(route, &[]).is_empty())
            })
        })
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
