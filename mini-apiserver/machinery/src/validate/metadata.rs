//! The metadata of all objects.

use serde_json::Value;

use super::formats::{self, Check};
use super::{Errors, addresses, check_text, items, texts};
use crate::bounds::is_full;
use crate::decode::At;
use crate::{Cause, Resource};

/// The largest sum of the sizes of all annotations, in bytes.
const ANNOTATIONS_MAX: usize = 256 << 10;

/// Returns the rule for the names of a kind.
fn name_rule(resource: &Resource) -> Check {
    match resource.id() {
        _ if resource.is_custom() => formats::subdomain,
        ("", "namespaces") | ("apps", "statefulsets") => formats::label,
        ("networking.k8s.io", "ipaddresses") => addresses::canonical_ip,
        ("", "events") | ("policy", _) | ("certificates.k8s.io", _) => formats::path_segment,
        ("", "services") => formats::service_name,
        ("rbac.authorization.k8s.io", _) | ("apiregistration.k8s.io", _) => formats::path_segment,
        _ => formats::subdomain,
    }
}

/// Checks the metadata of a new object, whose name has been generated.
pub fn create(resource: &Resource, object: &Value, errors: &mut Errors) {
    let at = At::Field(&At::Root, "metadata");
    let meta = &object["metadata"];
    let rule = name_rule(resource);
    if let Some(prefix) = meta["generateName"].as_str() {
        let name = texts::with_letter(prefix);
        let at = At::Field(&at, "generateName");
        errors.extend(
            rule(&name)
                .into_iter()
                .map(|fault| Cause::invalid(at.to_string(), &prefix.into(), &fault)),
        );
    }
    match meta["name"].as_str().unwrap_or_default() {
        "" => {
            let why = "name or generateName is required";
            errors.push(Cause::required("metadata.name", why));
        }
        name => check_text(name, rule, &At::Field(&at, "name"), errors),
    }
    common(Some(resource), meta, &at, errors);
}

/// Checks the metadata of a changed object.
pub fn update(resource: &Resource, old: &Value, new: &Value, errors: &mut Errors) {
    let (meta, at) = (&new["metadata"], At::Field(&At::Root, "metadata"));
    for field in ["deletionTimestamp", "deletionGracePeriodSeconds"] {
        if old["metadata"][field] != meta[field] {
            let at = At::Field(&at, field).to_string();
            errors.push(Cause::invalid(at, &meta[field], "field is immutable"));
        }
    }
    common(Some(resource), meta, &at, errors);
}

/// Checks the metadata of an object inside of a custom resource, which needs no name.
pub fn embedded(meta: &Value, at: &At<'_>, errors: &mut Errors) {
    let prefix: Check = |text| formats::path_segment(&format!("{text}x"));
    for (field, rule) in
        [("generateName", prefix), ("name", formats::path_segment), ("namespace", formats::label)]
    {
        if let Some(text) = meta[field].as_str().filter(|text| !text.is_empty()) {
            check_text(text, rule, &At::Field(at, field), errors);
        }
    }
    common(None, meta, at, errors);
}

fn common(resource: Option<&Resource>, meta: &Value, at: &At<'_>, errors: &mut Errors) {
    if let Some(generation) = meta["generation"].as_i64().filter(|generation| *generation < 0) {
        let at = At::Field(at, "generation").to_string();
        errors.push(Cause::invalid(at, &generation.into(), "must be greater than or equal to 0"));
    }
    labels(&meta["labels"], &At::Field(at, "labels"), errors);
    annotations(&meta["annotations"], &At::Field(at, "annotations"), errors);
    owners(&meta["ownerReferences"], &At::Field(at, "ownerReferences"), errors);
    finalizers(resource, &meta["finalizers"], &At::Field(at, "finalizers"), errors);
}

fn entries<'a>(map: &'a Value) -> impl Iterator<Item = (&'a str, &'a str)> {
    let text =
        |(key, value): (&'a String, &'a Value)| (key.as_str(), value.as_str().unwrap_or_default());
    map.as_object().into_iter().flatten().map(text)
}

/// Checks keys and values of labels.
pub fn labels(labels: &Value, at: &At<'_>, errors: &mut Errors) {
    for (key, _) in entries(labels) {
        check_text(key, formats::qualified_name, at, errors);
    }
    for (_, value) in entries(labels) {
        check_text(value, formats::label_value, at, errors);
    }
}

/// Checks keys and size of annotations.
pub fn annotations(annotations: &Value, at: &At<'_>, errors: &mut Errors) {
    let mut size = 0;
    for (key, value) in entries(annotations) {
        if is_full(errors) {
            return;
        }
        size += key.len() + value.len();
        let faults = formats::qualified_name(&key.to_lowercase());
        errors
            .extend(faults.iter().map(|fault| Cause::invalid(at.to_string(), &key.into(), fault)));
    }
    if size > ANNOTATIONS_MAX {
        errors.push(Cause::too_long(at.to_string(), ANNOTATIONS_MAX));
    }
}

fn owners(owners: &Value, at: &At<'_>, errors: &mut Errors) {
    let mut controller: Option<String> = None;
    for owner in items(owners) {
        if is_full(errors) {
            return;
        }
        let text = |field: &str| owner[field].as_str().unwrap_or_default();
        for field in ["apiVersion", "kind", "name", "uid"] {
            // What counts of `apiVersion` is the version after its group.
            let (value, is_version) = (text(field), field == "apiVersion");
            let lacks_version =
                is_version && (value.ends_with('/') || value.matches('/').count() > 1);
            if value.is_empty() || lacks_version {
                let at = At::Field(at, field).to_string();
                errors.push(Cause::invalid(at, &value.into(), "must not be empty"));
            }
        }
        if (text("apiVersion"), text("kind")) == ("v1", "Event") {
            let why = "/v1, Kind=Event is disallowed from being an owner";
            errors.push(Cause::invalid(at.to_string(), owner, why));
        }
        if owner["controller"] == true {
            let name = format!("{}/{}", text("kind"), text("name"));
            match &controller {
                None => controller = Some(name),
                Some(first) => errors.push(two_controllers(owners, at, first, &name)),
            }
        }
    }
}

fn two_controllers(owners: &Value, at: &At<'_>, first: &str, second: &str) -> Cause {
    // Clients see the references in the order of Go's fields.
    let fields = ["apiVersion", "kind", "name", "uid", "controller", "blockOwnerDeletion"];
    let write = |owner: &Value| {
        let field = |name: &&str| owner.get(*name).map(|value| format!("\"{name}\":{value}"));
        format!("{{{}}}", fields.iter().filter_map(field).collect::<Vec<_>>().join(","))
    };
    let list: Vec<String> = items(owners).map(write).collect();
    let message = format!(
        "Invalid value: [{}]: Only one reference can have Controller set to true. Found \"true\" in \
         references for {first} and {second}",
        list.join(",")
    );
    Cause::new("FieldValueInvalid", at.to_string(), message)
}

fn finalizers(resource: Option<&Resource>, finalizers: &Value, at: &At<'_>, errors: &mut Errors) {
    // These groups belong to other servers than the rest, with fewer rules.
    let extensions = ["apiextensions.k8s.io", "apiregistration.k8s.io"];
    // These kinds have no rules for metadata beyond those of all objects.
    let others = ["admissionregistration.k8s.io", "coordination.k8s.io", "node.k8s.io", "policy"];
    let is_free = resource.is_none_or(|resource| {
        resource.is_custom()
            || resource.id() == ("", "events")
            || extensions.iter().chain(&others).any(|group| resource.group == *group)
    });
    let has = |name: &str| items(finalizers).any(|finalizer| finalizer == name);
    for (index, finalizer) in items(finalizers).enumerate() {
        if is_full(errors) {
            return;
        }
        let name = finalizer.as_str().unwrap_or_default();
        check_text(name, formats::qualified_name, at, errors);
        if !is_free {
            check_text(name, texts::finalizer, &At::Index(at, index), errors);
        }
    }
    if has("orphan") && has("foregroundDeletion") {
        let why = "finalizer orphan and foregroundDeletion cannot be both set";
        errors.push(Cause::invalid(at.to_string(), finalizers, why));
    }
}
