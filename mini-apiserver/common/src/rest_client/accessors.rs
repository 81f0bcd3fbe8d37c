//! Reads the fields of an object.
//!
//! An absent field, `null` and an empty value give the same result. Code that depends on the
//! difference (`subsets`) reads the JSON value itself.

use std::collections::BTreeMap;

use serde_json::Value;

/// Returns the key of an object: `namespace/name`, or `name` without a namespace.
pub fn key(object: &Value) -> String {
    join(namespace(object), name(object))
}

/// Joins namespace and name to a key.
pub fn join(namespace: &str, name: &str) -> String {
    if namespace.is_empty() { name.to_string() } else { format!("{namespace}/{name}") }
}

/// Splits a key into namespace (possibly empty) and name.
pub fn split(key: &str) -> (&str, &str) {
    key.split_once('/').unwrap_or(("", key))
}

/// Returns the value at a JSON pointer. [`Value::pointer`] copies every name to replace its escapes.
fn find<'a>(object: &'a Value, pointer: &str) -> Option<&'a Value> {
    if pointer.contains('~') {
        return object.pointer(pointer);
    }
    pointer.split('/').skip(1).try_fold(object, |value, name| match value {
        Value::Array(items) => items.get(name.parse::<usize>().ok()?),
        value => value.get(name),
    })
}

/// Returns the string at a JSON pointer, or an empty string.
pub fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    find(object, pointer).and_then(Value::as_str).unwrap_or_default()
}

/// Returns the number at a JSON pointer.
pub fn number(object: &Value, pointer: &str) -> Option<i64> {
    find(object, pointer).and_then(Value::as_i64)
}

/// Returns the list at a JSON pointer, or an empty list.
pub fn items<'a>(object: &'a Value, pointer: &str) -> &'a [Value] {
    find(object, pointer).and_then(Value::as_array).map_or_default(Vec::as_slice)
}

/// Returns the map of strings at a JSON pointer, or an empty map.
pub fn map(object: &Value, pointer: &str) -> BTreeMap<String, String> {
    let entries = find(object, pointer).and_then(Value::as_object).into_iter().flatten();
    entries.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_string()))).collect()
}

/// Returns `metadata.name`.
pub fn name(object: &Value) -> &str {
    text(object, "/metadata/name")
}

/// The label with the zone of a node.
pub const ZONE_LABEL: &str = "topology.kubernetes.io/zone";
/// The same before Kubernetes 1.17.
pub(crate) const BETA_ZONE_LABEL: &str = "failure-domain.beta.kubernetes.io/zone";

/// Returns the zone of a node; empty if it has none.
pub fn zone(node: &Value) -> &str {
    let labels = &node["metadata"]["labels"];
    labels[BETA_ZONE_LABEL].as_str().or(labels[ZONE_LABEL].as_str()).unwrap_or_default()
}

/// Returns `metadata.namespace`.
pub fn namespace(object: &Value) -> &str {
    text(object, "/metadata/namespace")
}

/// Returns `metadata.uid`.
pub fn uid(object: &Value) -> &str {
    text(object, "/metadata/uid")
}

/// Returns `metadata.resourceVersion`.
pub fn resource_version(object: &Value) -> &str {
    text(object, "/metadata/resourceVersion")
}

/// Returns `metadata.labels`.
pub fn labels(object: &Value) -> BTreeMap<String, String> {
    map(object, "/metadata/labels")
}

/// Whether the object has all labels of `selector`.
pub fn has_labels(object: &Value, selector: &BTreeMap<String, String>) -> bool {
    let labels = find(object, "/metadata/labels");
    selector.iter().all(|(key, value)| {
        labels.and_then(|labels| labels.get(key)).and_then(Value::as_str) == Some(value)
    })
}

/// Whether the object is being deleted.
pub fn is_terminating(object: &Value) -> bool {
    !text(object, "/metadata/deletionTimestamp").is_empty()
}

/// Returns the reference to the owner that controls the object.
pub fn controller(object: &Value) -> Option<&Value> {
    let mut owners = items(object, "/metadata/ownerReferences").iter();
    owners.find(|owner| owner.get("controller").and_then(Value::as_bool) == Some(true))
}

/// Returns the uid of the owner that controls the object, or an empty string.
pub fn controller_uid(object: &Value) -> &str {
    controller(object).map_or_default(|owner| text(owner, "/uid"))
}

/// Returns the numbers of the named ports of a pod; the first port with a name counts.
pub fn named_ports(pod: &Value) -> BTreeMap<&str, i64> {
    let containers = items(pod, "/spec/containers").iter();
    let ports = containers.flat_map(|container| items(container, "/ports")).rev();
    ports
        .filter_map(|port| Some((port["name"].as_str()?, port["containerPort"].as_i64()?)))
        .collect()
}

/// Whether the pod has finished (`Succeeded` or `Failed`).
pub fn is_finished(pod: &Value) -> bool {
    matches!(text(pod, "/status/phase"), "Succeeded" | "Failed")
}

/// Whether a pod or node has the condition `Ready`.
pub fn is_ready(object: &Value) -> bool {
    items(object, "/status/conditions").iter().any(|condition| {
        text(condition, "/type") == "Ready" && text(condition, "/status") == "True"
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn absent_and_null_fields_read_as_empty() {
        for pod in [json!({}), json!({"metadata": null}), json!({"metadata": {"labels": null}})] {
            assert_eq!(key(&pod), "");
            assert!(labels(&pod).is_empty() && controller_uid(&pod).is_empty());
            assert!(!is_ready(&pod) && !is_terminating(&pod));
        }
    }

    #[test]
    fn joined_key_splits_into_its_parts() {
        for (namespace, name) in [("default", "ledger"), ("", "node-a1")] {
            assert_eq!(split(&join(namespace, name)), (namespace, name));
        }
    }

    #[test]
    fn object_matches_only_if_it_has_all_labels() {
        let pod = json!({"metadata": {"labels": {"app": "ledger", "zone": "a"}}});
        let selector = |text: &[(&str, &str)]| {
            text.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect()
        };
        assert!(has_labels(&pod, &selector(&[("app", "ledger")])));
        assert!(!has_labels(&pod, &selector(&[("app", "ledger"), ("zone", "b")])));
        assert!(!has_labels(&json!({}), &selector(&[("app", "ledger")])));
    }
}
