//! Refuses the NetworkPolicies that could change a run, because `sim()` enforces none.

use apimachinery::selector::Selector;
use mini_apiserver::rest_client::accessors;
use serde_json::{Value, json};

use super::cluster::kubernetes;
use crate::hosts::target::Target;
use crate::state::report::fail_as_inconclusive;

pub(super) fn add(policy: &Value) {
    kubernetes().policies.borrow_mut().push(policy.clone());
    check();
}

/// Must be called whenever a pod starts the user's code. Other pods have no traffic that a policy could block.
pub(super) fn check() {
    for policy in kubernetes().policies.borrow().iter() {
        let namespace = policy["metadata"]["namespace"].as_str().unwrap_or("default");
        let selector = Selector::of_labels(&policy["spec"]["podSelector"]);
        for pod in Target::all_hosts().units().iter().filter_map(|unit| unit.pod.as_ref()) {
            if pod.namespace == namespace && selector.matches_labels(&json!(pod.labels)) {
                fail_as_inconclusive(&format!(
                    "the NetworkPolicy {} selects {}, but `sim()` does not enforce policies. Leave it out, and \
                     block the traffic with `sim.partition`",
                    accessors::name(policy),
                    pod.alias
                ));
            }
        }
    }
}
