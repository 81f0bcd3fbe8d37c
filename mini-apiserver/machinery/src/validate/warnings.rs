//! Warnings about valid objects that probably do not do what their author wants.

mod ignored;

use std::collections::BTreeSet;

use serde_json::Value;

use super::items;
use crate::bounds::{FAULTS_MAX, warn};
use crate::{Resource, quantity, text_of};
pub use ignored::IGNORED;

/// Labels of nodes that have a successor, with the release that deprecated them.
const NODE_LABELS: [(&str, &str, &str); 5] = [
    ("beta.kubernetes.io/arch", "v1.14", "kubernetes.io/arch"),
    ("beta.kubernetes.io/instance-type", "v1.17", "node.kubernetes.io/instance-type"),
    ("beta.kubernetes.io/os", "v1.14", "kubernetes.io/os"),
    ("failure-domain.beta.kubernetes.io/region", "v1.17", "topology.kubernetes.io/region"),
    ("failure-domain.beta.kubernetes.io/zone", "v1.17", "topology.kubernetes.io/zone"),
];

/// Returns the path and the spec of the pods that an object describes.
pub fn pod_spec<'a>(resource: &Resource, object: &'a Value) -> Option<(&'static str, &'a Value)> {
    let (path, spec) = match resource.id() {
        ("", "pods") => ("spec", &object["spec"]),
        ("", "podtemplates") => ("template.spec", &object["template"]["spec"]),
        ("batch", "cronjobs") => (
            "spec.jobTemplate.spec.template.spec",
            &object["spec"]["jobTemplate"]["spec"]["template"]["spec"],
        ),
        ("apps" | "batch", _) | ("", "replicationcontrollers") => {
            ("spec.template.spec", &object["spec"]["template"]["spec"])
        }
        _ => return None,
    };
    spec.is_object().then_some((path, spec))
}

/// Returns the warnings about a new object.
pub fn create(resource: &Resource, object: &Value) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Some((path, spec)) = pod_spec(resource, object) {
        pod(path, spec, &mut warnings);
    }
    let class = &object["metadata"]["annotations"]["kubernetes.io/ingress.class"];
    if resource.plural == "ingresses" && !class.is_null() {
        let warning = "annotation \"kubernetes.io/ingress.class\" is deprecated, please use \
                       'spec.ingressClassName' instead";
        warnings.push(warning.to_string());
    }
    if resource.is_custom() {
        let names = items(&object["metadata"]["finalizers"]).filter_map(Value::as_str);
        warnings.extend(names.filter_map(finalizer).take(FAULTS_MAX));
    }
    warnings.extend(update(resource, object));
    warnings
}

/// Returns the warnings about a changed object: one for each of its fields that has no behaviour here.
pub fn update(resource: &Resource, object: &Value) -> Vec<String> {
    ignored::find(resource, object, pod_spec(resource, object))
}

/// Returns a warning if the name of a finalizer has no domain, so that names can collide.
fn finalizer(name: &str) -> Option<String> {
    if name.contains('/') || matches!(name, "orphan" | "foregroundDeletion" | "kubernetes") {
        return None;
    }
    let path = if name.contains('.') { " including a path (/)" } else { "" };
    Some(format!(
        "metadata.finalizers: {name:?}: prefer a domain-qualified finalizer name{path} to avoid \
         accidental conflicts with other finalizer writers"
    ))
}

fn pod(path: &str, spec: &Value, warnings: &mut Vec<String>) {
    for (label, release, successor) in NODE_LABELS {
        if !spec["nodeSelector"][label].is_null() {
            warnings.push(format!(
                "{path}.nodeSelector[{label}]: deprecated since {release}; use {successor:?} instead"
            ));
        }
    }
    for (at, constraint) in items(&spec["topologySpreadConstraints"]).enumerate() {
        if constraint["labelSelector"].is_null() {
            let why = "a null labelSelector results in matching no pod";
            warn(warnings, || {
                format!("{path}.topologySpreadConstraints[{at}].labelSelector: {why}")
            });
        }
    }
    for (list, key) in [("hostAliases", "ip"), ("imagePullSecrets", "name")] {
        for (at, item) in repeated(&spec[list], key) {
            let value = text_of(item, key);
            warn(warnings, || format!("{path}.{list}[{at}].{key}: duplicate {key} {value:?}"));
        }
    }
    for (at, secret) in items(&spec["imagePullSecrets"]).enumerate() {
        if text_of(secret, "name").is_empty() {
            warn(warnings, || {
                format!("{path}.imagePullSecrets[{at}].name: invalid empty name \"\"")
            });
        }
    }
    for list in ["initContainers", "containers"] {
        for (at, item) in items(&spec[list]).enumerate() {
            container(&format!("{path}.{list}[{at}]"), item, warnings);
        }
    }
}

fn container(path: &str, container: &Value, warnings: &mut Vec<String>) {
    for resource in ["memory", "ephemeral-storage"] {
        for list in ["limits", "requests"] {
            let bytes = &container["resources"][list][resource];
            if quantity::amount(bytes) % 1_000_000_000 != 0 {
                let why = format!("fractional byte value {bytes} is invalid, must be an integer");
                warn(warnings, || format!("{path}.resources.{list}[{resource}]: {why}"));
            }
        }
    }
    for (at, variable) in repeated(&container["env"], "name") {
        let (name, value) = (text_of(variable, "name"), text_of(variable, "value"));
        let reference = format!("$({name})");
        // A value can extend the previous one.
        if value == reference || !value.contains(&reference) {
            let why = "which may be dropped when using apply";
            warn(warnings, || {
                format!("{path}.env[{at}]: hides previous definition of {name:?}, {why}")
            });
        }
    }
}

/// Returns the items of a list that have the key of an earlier one, with their indexes.
fn repeated<'a>(list: &'a Value, key: &'a str) -> impl Iterator<Item = (usize, &'a Value)> {
    let mut seen = BTreeSet::new();
    items(list).enumerate().filter(move |(_, item)| !seen.insert(text_of(item, key)))
}
