//! The installed objects that have pods.

use std::collections::BTreeSet;

use apimachinery::items;
use apimachinery::manifest::hooks;
use harness_containers::Selector;
use mini_apiserver::rest_client::accessors::text;
use serde_json::Value;

use crate::operator::state::objects::Objects;

/// Returns the spec of the pods of an object, if it has any.
pub(crate) fn pod_spec(object: &Value) -> Option<&Value> {
    match (text(object, "/apiVersion"), text(object, "/kind")) {
        ("v1", "Pod") => object.get("spec"),
        ("apps/v1", _) | ("batch/v1", "Job") => object.pointer("/spec/template/spec"),
        ("batch/v1", "CronJob") => object.pointer("/spec/jobTemplate/spec/template/spec"),
        _ => None,
    }
}

/// Returns the images of their containers, without those that only the hooks of a chart have.
pub(crate) fn images(objects: &[Value]) -> BTreeSet<&str> {
    let specs = objects.iter().filter(|it| hooks(it).is_none()).filter_map(pod_spec);
    let containers =
        specs.flat_map(|it| items(&it["initContainers"]).chain(items(&it["containers"])));
    containers.map(|container| text(container, "/image")).collect()
}

/// Returns whether the updates of a Deployment run an old and a new pod together.
pub(crate) fn surges(deployment: &Value) -> bool {
    let strategy = &deployment["spec"]["strategy"];
    let surge = &strategy["rollingUpdate"]["maxSurge"];
    strategy["type"] != "Recreate" && surge != 0 && surge != "0%"
}

/// Describes a workload of `installed` for which a user would still wait, with the last warning about its pods.
pub(crate) fn find_unready<'a>(
    installed: impl IntoIterator<Item = &'a Value>,
    objects: &Objects,
) -> Option<String> {
    installed.into_iter().filter(|it| pod_spec(it).is_some()).find_map(|workload| {
        let [kind, namespace, name] =
            ["/kind", "/metadata/namespace", "/metadata/name"].map(|it| text(workload, it));
        let object = objects.get(&format!("{}s/{namespace}/{name}", kind.to_lowercase()))?;
        let count = |pointer: &str| object.pointer(pointer).and_then(Value::as_u64);
        let (ready, wanted) = match kind {
            "Deployment" | "StatefulSet" => ("/status/readyReplicas", "/spec/replicas"),
            "DaemonSet" => ("/status/numberReady", "/status/desiredNumberScheduled"),
            "Job" => ("/status/succeeded", "/spec/completions"),
            _ => return None,
        };
        if count(ready).unwrap_or(0) >= count(wanted).unwrap_or(1) {
            return None;
        }
        let collection = format!("events/{namespace}");
        let warnings = objects.list(&collection).filter(|event| {
            event["type"] == "Warning" && text(event, "/involvedObject/name").starts_with(name)
        });
        let last = warnings.max_by_key(|event| text(event, "/lastTimestamp"));
        let why = last.map_or_default(|event| format!(": {}", text(event, "/message")));
        Some(format!("the {kind} {namespace}/{name} is not ready{why}"))
    })
}

/// Returns the containers of one list of a pod that have no program.
pub(crate) fn simulated<'a>(
    pod: &'a Value,
    list: &str,
    programs: &'a [Selector],
) -> impl Iterator<Item = &'a Value> {
    items(&pod["spec"][list])
        .filter(|it| !programs.iter().any(|own| own.matches(text(it, "/image"))))
}
