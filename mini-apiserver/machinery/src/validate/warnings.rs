//! Warnings about valid objects that probably do not do what their author wants.

mod addresses;
mod files;
mod ignored;
mod kinds;
mod pod;

use serde_json::Value;

use super::{formats, items};
use crate::bounds::FAULTS_MAX;
use crate::{Resource, text_of};
pub use ignored::IGNORED;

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

/// Returns the warnings about a new object: those of Kubernetes, and those of [`update`].
pub fn create(resource: &Resource, object: &Value) -> Vec<String> {
    let mut warnings = upstream(resource, &Value::Null, object);
    warnings.extend(update(resource, object));
    warnings
}

/// Returns the warnings of Kubernetes about an object. `old` is null for a new one.
pub fn upstream(resource: &Resource, old: &Value, new: &Value) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Some((path, _)) = pod_spec(resource, new) {
        let is_pod = resource.plural == "pods";
        if old.is_null() {
            warnings.extend(host_name(resource, text_of(&new["metadata"], "name")));
        }
        if old.is_null()
            || !is_pod && old["metadata"]["generation"] != new["metadata"]["generation"]
        {
            let steps = path.split('.').rev().skip(1).collect::<Vec<_>>();
            pod::check(
                path,
                steps.iter().rev().fold(new, |value, step| &value[step]),
                &mut warnings,
            );
        }
    }
    if resource.is_custom() {
        let known = &old["metadata"]["finalizers"];
        let added = items(&new["metadata"]["finalizers"]).take(FAULTS_MAX);
        let added = added.filter(|name| items(known).all(|other| other != *name));
        warnings.extend(added.filter_map(Value::as_str).filter_map(finalizer));
    } else {
        kinds::check(resource, old, new, &mut warnings);
    }
    warnings
}

/// Returns the warnings of Kubernetes about a write to `status`.
pub fn status(resource: &Resource, new: &Value) -> Vec<String> {
    let mut warnings = Vec::new();
    kinds::status(resource, new, &mut warnings);
    warnings
}

/// Returns a warning if a name, which becomes a part of the host names of pods, is no DNS label.
fn host_name(resource: &Resource, name: &str) -> Option<String> {
    let place = match resource.plural.as_str() {
        "pods" => "the Pod's hostname",
        "daemonsets" | "podtemplates" | "statefulsets" => return None,
        _ => "Pod names and hostnames",
    };
    let faults = formats::label(name);
    (!faults.is_empty()).then(|| {
        format!(
            "metadata.name: this is used in {place}, which can result in surprising behavior; a DNS \
             label is recommended: [{}]",
            faults.join(" ")
        )
    })
}

/// Returns the warnings about a changed object: one for each of its fields that has no behaviour here.
pub fn update(resource: &Resource, object: &Value) -> Vec<String> {
    ignored_parts(resource, object).iter().map(|part| format!("{IGNORED}{part}")).collect()
}

/// Describes each ignored kind or field of an object, with its consequence.
pub fn ignored_parts(resource: &Resource, object: &Value) -> Vec<String> {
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
