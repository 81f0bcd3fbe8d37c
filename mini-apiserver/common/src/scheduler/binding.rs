//! The request that assigns a pod to a node, and the log of failures.

use serde_json::{Value, json};

use crate::rest_client::accessors;
use crate::rest_client::throttle::Throttle;

/// Returns the path and the body of the request.
pub fn binding(pod: &Value, node: &str) -> (String, Value) {
    let (namespace, name) = (accessors::namespace(pod), accessors::name(pod));
    let binding = json!({
        "apiVersion": "v1",
        "kind": "Binding",
        "metadata": { "namespace": namespace, "name": name, "uid": accessors::uid(pod) },
        "target": { "apiVersion": "v1", "kind": "Node", "name": node },
    });
    (format!("/api/v1/namespaces/{namespace}/pods/{name}/binding"), binding)
}

/// Logs why a pod cannot be scheduled, unless `throttle` has had too many such events.
pub fn log_failure(throttle: &Throttle, pod: &str, why: &str) {
    if let Some(times) = throttle.admit("schedule") {
        tracing::info!(
            kind = "pod.unschedulable", %pod, times, why,
            "cannot schedule {pod}: {why}"
        );
    }
}
