//! Explains why the user's pods are not running.

use mini_apiserver::rest_client::accessors::{self, items, text};
use serde_json::Value;

use super::cluster::Kubernetes;
use crate::hosts::units::units;
use crate::state;
use crate::state::report::{fail, report};

const LISTED_PROBLEMS: usize = 8;

/// Fails the run if a function never ran. Its pods would be ready anyway, and the test could pass.
pub(crate) fn check_images() {
    if let Some(message) = unused_image() {
        fail(message);
    }
}

/// Adds the state of unready workloads to the failure report.
pub(crate) fn log_pod_problems() {
    let Some(cluster) = state::find::<Kubernetes>() else { return };
    let mut problems = Vec::from_iter(unused_image());
    if let Some(routes) = &*cluster.routes.borrow() {
        problems.extend(routes.replica_sets.all().iter().filter_map(|it| creation_problem(it)));
        problems.extend(routes.objects.pods.all().iter().filter_map(|it| pod_problem(it)));
    }
    for problem in problems.into_iter().take(LISTED_PROBLEMS) {
        report().detail(problem);
    }
}

fn unused_image() -> Option<String> {
    let cluster = state::find::<Kubernetes>()?;
    let units = units().history();
    let used = Vec::from_iter(units.values().filter_map(|it| it.pod.as_ref()?.image.as_ref()));
    let functions = cluster.functions.borrow();
    let name = &functions.iter().find(|it| !used.contains(&&it.name))?.name;
    Some(format!(
        "no container has run the image {name:?}; check its name, and call `image` before `apply`"
    ))
}

fn condition<'a>(object: &'a Value, name: &str, status: &str) -> Option<&'a Value> {
    items(object, "/status/conditions")
        .iter()
        .find(|it| it["type"] == name && it["status"] == status)
}

fn creation_problem(replica_set: &Value) -> Option<String> {
    let message = text(condition(replica_set, "ReplicaFailure", "True")?, "/message");
    Some(format!("{} cannot create pods: {message}", accessors::name(replica_set)))
}

fn pod_problem(pod: &Value) -> Option<String> {
    if pod["status"]["phase"] == "Succeeded" {
        return None;
    }
    let unmet = condition(pod, "PodScheduled", "False").or(condition(pod, "Ready", "False"))?;
    let containers =
        ["/status/initContainerStatuses", "/status/containerStatuses"].map(|it| items(pod, it));
    let cause = containers
        .into_iter()
        .flatten()
        .find_map(|it| it.pointer("/state/waiting"))
        .unwrap_or(unmet);
    let [reason, message] = ["/reason", "/message"].map(|path| text(cause, path));
    Some(format!("the pod {} is not ready: {reason} {message}", accessors::name(pod)))
}
