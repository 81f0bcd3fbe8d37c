//! Changes written objects before the server validates and stores them.
//!
//! Clients cannot write everything: a new object starts without status, an update keeps what belongs
//! to the server, and each subresource changes one part. The functions follow `PrepareForCreate` and
//! `PrepareForUpdate` in kubernetes 1.35 pkg/registry/*/*/strategy.go.

mod job;
mod pod;
mod service;

use serde_json::{Value, json};

use crate::decode::default_of;
use crate::{Resource, defaults, items};

pub use service::{needs_cluster_ip, needs_node_ports};

/// The part of an object that a write changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The object without its status.
    Main,
    /// The status (`/status` and `/approval`).
    Status,
    /// The finalizers of a namespace (`/finalize`).
    Finalizers,
    /// The ephemeral containers of a pod.
    EphemeralContainers,
    /// The resources of a pod's containers (`/resize`).
    Resources,
    /// A part that only the server changes, for example the node of a pod (`/binding`).
    Internal,
}

impl Part {
    /// Returns the part that belongs to a subresource.
    pub fn of(subresource: &str) -> Self {
        match subresource {
            "status" | "approval" => Part::Status,
            "finalize" => Part::Finalizers,
            "ephemeralcontainers" => Part::EphemeralContainers,
            "resize" => Part::Resources,
            "binding" | "eviction" => Part::Internal,
            _ => Part::Main,
        }
    }
}

/// Prepares a new object, whose metadata has its name and uid. `now` is the time in RFC 3339.
pub fn create(resource: &Resource, object: &mut Value, now: &str) {
    if resource.writes.counts_generation {
        object["metadata"]["generation"] = 1.into();
    }
    let kind = resource.id();
    // A kubelet registers its node with its status.
    if resource.has_status() && kind != ("", "nodes") {
        let default = (!resource.is_custom()).then(|| default_of(resource, "status")).flatten();
        set(object, "status", default);
    }
    match kind {
        ("", "namespaces") => {
            if let Some(fields) = object.as_object_mut() {
                // A generated name was not known when the defaults were added.
                defaults::add_name_label(fields);
            }
            add_item(&mut object["spec"], "finalizers", "kubernetes");
        }
        ("", "pods") => pod::create(object, now),
        ("", "persistentvolumeclaims") => {
            add_item(&mut object["metadata"], "finalizers", "kubernetes.io/pvc-protection");
        }
        ("", "persistentvolumes") => {
            add_item(&mut object["metadata"], "finalizers", "kubernetes.io/pv-protection");
            object["status"]["lastPhaseTransitionTime"] = now.into();
        }
        ("", "services") => service::create(object),
        ("apiextensions.k8s.io", _) => add_stored_version(object),
        ("apps", "daemonsets") => set_template_generation(object, 1),
        ("batch", "jobs") => job::create(object),
        _ => {}
    }
}

/// Prepares the successor of an object: the server keeps what clients cannot change through `part`.
pub fn update(resource: &Resource, old: &Value, new: &mut Value, part: Part) {
    let kind = resource.id();
    match part {
        Part::Main if resource.has_status() => copy(old, new, "status"),
        Part::Main | Part::Internal => {}
        Part::Status => keep_all_but_status(resource, old, new),
        Part::Finalizers => {
            let finalizers = new["spec"]["finalizers"].take();
            replace(old, new);
            set(&mut new["spec"], "finalizers", Some(finalizers).filter(|list| !list.is_null()));
        }
        Part::EphemeralContainers => {
            let containers = new["spec"]["ephemeralContainers"].take();
            replace(old, new);
            let containers = Some(containers).filter(|list| !list.is_null());
            set(&mut new["spec"], "ephemeralContainers", containers);
        }
        Part::Resources => pod::keep_all_but_resources(old, new),
    }
    for field in [
        "name",
        "generateName",
        "namespace",
        "uid",
        "resourceVersion",
        "creationTimestamp",
        "deletionTimestamp",
        "deletionGracePeriodSeconds",
        "generation",
    ] {
        copy(&old["metadata"], &mut new["metadata"], field);
    }
    if part == Part::Main {
        match kind {
            ("", "services") => service::update(old, new),
            ("apiextensions.k8s.io", _) => add_stored_version(new),
            ("apps", "daemonsets") if old["spec"]["template"] != new["spec"]["template"] => {
                let generation =
                    old["metadata"]["generation"].as_i64().unwrap_or(0).saturating_add(1);
                set_template_generation(new, generation);
            }
            _ => {}
        }
    }
    if resource.writes.counts_generation && part != Part::Status && is_changed(resource, old, new) {
        let generation = old["metadata"]["generation"].as_i64().unwrap_or(0).saturating_add(1);
        new["metadata"]["generation"] = generation.into();
    }
}

fn keep_all_but_status(resource: &Resource, old: &Value, new: &mut Value) {
    let (status, meta) = (new["status"].take(), new["metadata"].take());
    *new = old.clone();
    set(new, "status", Some(status).filter(|status| !status.is_null()));
    let fields: &[&str] = match resource.is_custom() {
        true => &["managedFields"],
        false => &["labels", "annotations", "managedFields"],
    };
    for field in fields {
        copy(&meta, &mut new["metadata"], field);
    }
    if resource.id() == ("", "pods") && new["status"]["qosClass"].is_null() {
        copy(&old["status"], &mut new["status"], "qosClass");
    }
}

/// Replaces an object by the old one, except the owners of its fields.
fn replace(old: &Value, new: &mut Value) {
    let meta = new["metadata"].take();
    *new = old.clone();
    copy(&meta, &mut new["metadata"], "managedFields");
}

/// Whether anything but metadata and status differs. The revision of a Deployment is an annotation,
/// and the status of a custom resource counts if it has no path of its own.
fn is_changed(resource: &Resource, old: &Value, new: &Value) -> bool {
    let is_status_part = resource.is_custom() && !resource.has_status();
    let ignored = if is_status_part { &["metadata"][..] } else { &["metadata", "status"] };
    differs(old, new, ignored)
        || resource.id() == ("apps", "deployments")
            && old["metadata"].get("annotations") != new["metadata"].get("annotations")
}

/// Whether two objects differ in other fields than `ignored`.
pub(crate) fn differs(old: &Value, new: &Value, ignored: &[&str]) -> bool {
    let is_relevant = |(name, _): &(&String, &Value)| !ignored.contains(&name.as_str());
    let [old, new] =
        [old, new].map(|object| object.as_object().into_iter().flatten().filter(is_relevant));
    !old.eq(new)
}

/// Adds the storage version of a CustomResourceDefinition to those in which objects can be stored.
fn add_stored_version(definition: &mut Value) {
    let stored = items(&definition["spec"]["versions"]).find(|version| version["storage"] == true);
    let name = stored.and_then(|version| version["name"].as_str()).map(str::to_string);
    if let Some(name) = name {
        add_item(&mut definition["status"], "storedVersions", &name);
    }
}

fn set_template_generation(object: &mut Value, generation: i64) {
    let annotations = &mut object["metadata"]["annotations"];
    annotations["deprecated.daemonset.template.generation"] = generation.to_string().into();
}

/// Appends a text to a list that does not have it.
fn add_item(object: &mut Value, list: &str, item: &str) {
    match object.get_mut(list).and_then(Value::as_array_mut) {
        Some(items) if items.iter().any(|known| known == item) => {}
        Some(items) => items.push(item.into()),
        None => object[list] = json!([item]),
    }
}

/// Sets a field, or removes it.
fn set(object: &mut Value, field: &str, value: Option<Value>) {
    match (value, object.as_object_mut()) {
        (Some(value), _) => object[field] = value,
        (None, Some(fields)) => {
            fields.remove(field);
        }
        (None, None) => {}
    }
}

/// Copies a field, or removes it if `from` does not have it.
fn copy(from: &Value, to: &mut Value, field: &str) {
    set(to, field, from.get(field).cloned());
}

#[cfg(test)]
mod tests;
