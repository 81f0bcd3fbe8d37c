//! Server-side apply: merges an object, checks for conflicts and records the owner.

use std::cmp::Reverse;

use serde_json::{Value, json};

use super::check::check;
use super::compare::{Difference, Old};
use super::fields::FieldSet;
use super::managed::{self, Entry, Operation, Writer};
use super::merge::{applied_fields, merge, prune};
use super::shape::Shape;
use crate::bounds::{NAME_BYTES_MAX, abridge};
use crate::{Cause, Resource, Status};

/// The annotation in which `kubectl apply` keeps the object that it applied last.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// The client whose server-side apply continues that of the annotation.
const KUBECTL: &str = "kubectl";
/// The number of conflicts that an answer lists.
const CONFLICTS_MAX: usize = 1000;

/// Applies an object to the stored one, which is `None` if it does not exist. Returns the new object
/// without defaults.
///
/// # Errors
/// 400 if `applied` is of another kind, 409 if other clients own fields that it changes and `force`
/// is not set, 500 if it does not match its schema.
pub fn apply(
    resource: &Resource,
    writer: &Writer,
    stored: Option<&Value>,
    applied: &Value,
    force: bool,
) -> Result<Value, Status> {
    check_applied(resource, applied)?;
    let shape = Shape::new(&resource.schema, &resource.ty);
    let mut object = stored.cloned().unwrap_or_else(|| json!({}));
    let mut entries = managed::decode(managed::take(&mut object), true);
    if entries.is_empty()
        && let Some(stored) = stored
    {
        let before = Writer { manager: "before-first-apply".to_string(), ..writer.clone() };
        let before = Entry::new(Operation::Update, &before, resource);
        let all = managed::compare(resource, &writer.subresource, None, stored);
        managed::record(&mut entries, before, all);
    }

    let mut entry = Entry::new(Operation::Apply, writer, resource);
    let previous = entries.iter().position(|known| known.has_same_writer(&entry));
    let previous = previous.map(|index| entries.remove(index));
    entry.fields = applied_fields(shape, applied);
    entry.fields.exclude(managed::unowned(resource, &writer.subresource));
    entry.fields.subtract(&FieldSet::from_json(json!({ "f:metadata": {} })));

    merge(shape, &mut object, applied);
    if let Some(fields) = object.as_object_mut() {
        fields.remove("kind");
    }
    if let Some(previous) = &previous {
        let mut owned = entry.fields.clone();
        for other in &entries {
            owned.unite(other.fields.clone());
        }
        prune(shape, &mut object, previous.fields.root(), Some(owned.root()));
    }

    let difference = managed::compare(resource, &writer.subresource, stored, &object);
    if !force {
        let allowed = match stored {
            Some(stored) if writer.manager == KUBECTL => client_side_fields(resource, stored),
            _ => FieldSet::default(),
        };
        check_conflicts(&entries, &difference.changed, &allowed)?;
    }
    managed::release(&mut entries, &difference);
    if difference.is_empty() && stored.is_some() {
        entry.time = previous.and_then(|previous| previous.time);
    }
    if !entry.fields.is_empty() {
        entries.push(entry);
    }
    managed::put(entries, &mut object);
    if writer.manager == KUBECTL {
        update_last_applied(&mut object, applied);
    }
    Ok(object)
}

fn check_applied(resource: &Resource, applied: &Value) -> Result<(), Status> {
    let text = |name: &str| applied[name].as_str().unwrap_or_default();
    let (version, kind) = (text("apiVersion"), text("kind"));
    let (group, version) = version.split_once('/').unwrap_or(("", version));
    let described = format!("{group}/{version}, Kind={kind}");
    if (group, version, kind) != (&resource.group, &resource.version, &resource.kind) {
        return Err(Status::bad_request(format!("invalid object type: {described}")));
    }
    let metadata = &applied["metadata"];
    if !metadata["managedFields"].is_null() {
        return Err(Status::bad_request("metadata.managedFields must be nil"));
    }
    let shape = Shape::new(&resource.schema, &resource.ty);
    if let Some(faults) = check(shape, applied) {
        let text = |name: &str| metadata[name].as_str().unwrap_or_default();
        let message = format!(
            "failed to create typed patch object ({}/{}; {described}): {faults}",
            text("namespace"),
            text("name")
        );
        return Err(Status::new(500, "", message));
    }
    Ok(())
}

/// Fails if `changed` contains fields of other clients that are not in `allowed`.
fn check_conflicts(
    entries: &[Entry],
    changed: &FieldSet,
    allowed: &FieldSet,
) -> Result<(), Status> {
    let mut conflicts: Vec<(&Entry, Vec<String>)> = Vec::new();
    let mut count = 0;
    for entry in entries {
        let mut fields = entry.fields.intersection(changed);
        fields.subtract(allowed);
        if !fields.is_empty() && count < CONFLICTS_MAX {
            conflicts.push((entry, fields.first_paths(CONFLICTS_MAX - count)));
        }
        count += fields.count();
    }
    if count == 0 {
        return Ok(());
    }
    conflicts.sort_by_key(|(entry, _)| (&entry.manager, Reverse(entry.operation)));
    let message = if count == 1 {
        let (entry, paths) = &conflicts[0];
        format!("Apply failed with 1 conflict: conflict with {}: {}", name(entry), paths[0])
    } else {
        let lines = conflicts.iter().map(|(entry, paths)| {
            let paths: String = paths.iter().map(|path| format!("\n- {path}")).collect();
            format!("conflicts with {}:{paths}", name(entry))
        });
        let lines: Vec<String> = lines.collect();
        format!("Apply failed with {count} conflicts: {}", lines.join("\n"))
    };
    // Kubernetes lists the causes of different clients in any order.
    let causes = conflicts.iter().rev().flat_map(|(entry, paths)| {
        paths.iter().map(|path| {
            let message = format!("conflict with {}", name(entry));
            Cause { reason: "FieldManagerConflict", message, field: path.clone() }.to_value()
        })
    });
    let causes: Value = causes.collect();
    let mut status = Status::new(409, "Conflict", message);
    status.details.get_or_insert_default().insert("causes".to_string(), causes);
    Err(status)
}

/// Returns the name of an owner as messages show it.
fn name(entry: &Entry) -> String {
    let mut name = format!("{:?}", entry.manager);
    if !entry.subresource.is_empty() {
        name += &format!(" with subresource {:?}", entry.subresource);
    }
    if entry.operation == Operation::Update {
        name += &format!(" using {}", entry.api_version);
    }
    abridge(&name, NAME_BYTES_MAX).into_owned()
}

/// Returns the fields that `kubectl apply` has set and no other client has changed since.
fn client_side_fields(resource: &Resource, stored: &Value) -> FieldSet {
    let text = stored["metadata"]["annotations"][LAST_APPLIED].as_str().unwrap_or_default();
    let applied: Value = serde_json::from_str(text).unwrap_or_default();
    let shape = Shape::new(&resource.schema, &resource.ty);
    if applied["apiVersion"] != resource.api_version() || check(shape, &applied).is_some() {
        return FieldSet::default();
    }
    let mut fields = applied_fields(shape, &applied);
    let difference = Difference::new(shape, Old::Value(&applied), stored);
    fields.subtract(&difference.changed);
    fields.subtract(&difference.removed);
    fields
}

/// Keeps the annotation of `kubectl apply` current, if the object has it.
fn update_last_applied(object: &mut Value, applied: &Value) {
    let annotations = object.pointer_mut("/metadata/annotations");
    let annotation = annotations.and_then(|annotations| annotations.get_mut(LAST_APPLIED));
    if let Some(annotation) = annotation.filter(|text| text.as_str().is_some_and(|t| !t.is_empty()))
    {
        let mut applied = applied.clone();
        let annotations = applied.pointer_mut("/metadata/annotations");
        if let Some(annotations) = annotations.and_then(Value::as_object_mut) {
            annotations.remove(LAST_APPLIED);
        }
        *annotation = format!("{applied}\n").into();
    }
}

#[cfg(test)]
mod tests;
