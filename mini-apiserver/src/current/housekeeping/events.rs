//! Writes events that warn users about a problem.

use harness_env::Env;
use serde_json::{Value, json};

use super::ownership::Object;
use crate::common::election::format_time;
use crate::common::rest_client::{Client, accessors};

/// Returns a warning about an object.
pub fn warning(env: &Env, component: &str, object: &Object, reason: &str, message: &str) -> Value {
    let now = env.wall();
    let time = format_time(now);
    // Events about cluster-scoped objects belong to the default namespace.
    let namespace = if object.namespace.is_empty() { "default" } else { &object.namespace };
    let mut involved = json!({
        "kind": object.kind,
        "name": object.name,
        "uid": object.uid,
        "apiVersion": object.api_version,
    });
    if !object.namespace.is_empty() {
        involved["namespace"] = object.namespace.clone().into();
    }
    json!({
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": { "name": format!("{}.{:x}", object.name, now.0), "namespace": namespace },
        "involvedObject": involved,
        "reason": reason,
        "message": message,
        "source": { "component": component },
        "firstTimestamp": time,
        "lastTimestamp": time,
        "count": 1,
        "type": "Warning",
    })
}

/// Writes an event. A lost one is not repeated.
pub async fn write(client: &Client, event: &Value) {
    let path = format!("/api/v1/namespaces/{}/events", accessors::namespace(event));
    if let Err(error) = client.create(&path, event).await {
        tracing::debug!(kind = "housekeeping.event-lost", %error, "cannot write an event: {error}");
    }
}
