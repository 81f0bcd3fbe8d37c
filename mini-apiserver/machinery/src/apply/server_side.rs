//! Server-side apply: merges an object, checks for conflicts and records the owner.

use std::cmp::Reverse;

use serde_json::{Value, json};

use super::check::check;
use super::compare::{Difference, Old};
use super::fields::FieldSet;
use super::managed::{self, Differences, Entry, Operation, Writer};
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
    let mut merged = Merged::new(resource, writer, stored, applied)?;
    if let Some(previous) = &merged.previous {
        let (shape, owned) = (Shape::new(&resource.schema, &resource.ty), merged.owned(|_| true));
        prune(shape, &mut merged.object, previous.fields.root(), Some(owned.root()));
    }
    let difference = managed::compare(resource, &writer.subresource, stored, &merged.object);
    merged.finish(&Differences::new(difference), force)
}

/// An apply between its merge and its search for conflicts.
pub(super) struct Merged<'a> {
    resource: &'a Resource,
    stored: Option<&'a Value>,
    applied: &'a Value,
    /// The new object, without `managedFields`.
    pub object: Value,
    /// The new entry of the writer.
    entry: Entry,
    /// Its entry from the last apply.
    pub previous: Option<Entry>,
    /// The entries of all other writers.
    pub others: Vec<Entry>,
}

impl<'a> Merged<'a> {
    pub fn new(
        resource: &'a Resource,
        writer: &Writer,
        stored: Option<&'a Value>,
        applied: &'a Value,
    ) -> Result<Self, Status> {
        check_applied(resource, applied)?;
        let shape = Shape::new(&resource.schema, &resource.ty);
        let mut object = stored.cloned().unwrap_or_else(|| json!({}));
        let mut others = managed::decode(managed::take(&mut object), true);
        if others.is_empty()
            && let Some(stored) = stored
        {
            let before = Writer { manager: "before-first-apply".to_string(), ..writer.clone() };
            let before = Entry::new(Operation::Update, &before, resource);
            let all = managed::compare(resource, &writer.subresource, None, stored);
            managed::record(&mut others, before, all);
        }

        let mut entry = Entry::new(Operation::Apply, writer, resource);
        let previous = others.iter().position(|known| known.has_same_writer(&entry));
        let previous = previous.map(|index| others.remove(index));
        entry.fields = applied_fields(shape, applied);
        entry.fields.exclude(managed::unowned(resource, &writer.subresource));
        entry.fields.subtract(&FieldSet::from_json(json!({ "f:metadata": {} })));

        merge(shape, &mut object, applied);
        if let Some(fields) = object.as_object_mut() {
            fields.remove("kind");
        }
        Ok(Merged { resource, stored, applied, object, entry, previous, others })
    }

    /// Returns the fields that pruning keeps for the owners in some versions.
    pub(crate) fn owned(&self, has_version: impl Fn(&str) -> bool) -> FieldSet {
        // No entry has the name, but `metadata` must outlast its last owned field.
        let mut owned = FieldSet::from_json(json!({ "f:metadata": { "f:name": {} } }));
        let entries = self.others.iter().chain([&self.entry]);
        for entry in entries.filter(|entry| has_version(&entry.api_version)) {
            owned.unite(entry.fields.clone());
        }
        owned
    }

    /// Checks for conflicts, and returns the object with its new owners.
    pub fn finish(self, differences: &Differences, force: bool) -> Result<Value, Status> {
        let Merged { resource, stored, applied, mut object, mut entry, previous, mut others } =
            self;
        let is_kubectl = entry.manager == KUBECTL;
        if !force {
            let allowed = match stored {
                Some(stored) if is_kubectl => client_side_fields(resource, stored),
                _ => FieldSet::default(),
            };
            check_conflicts(&others, differences, &allowed)?;
        }
        differences.release(&mut others);
        if differences.own.is_empty() && stored.is_some() {
            entry.time = previous.and_then(|previous| previous.time);
        }
        if !entry.fields.is_empty() {
            others.push(entry);
        }
        managed::put(others, &mut object);
        if is_kubectl {
            update_last_applied(&mut object, applied);
        }
        Ok(object)
    }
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

/// Fails if the write changes fields of other clients that are not in `allowed`.
fn check_conflicts(
    entries: &[Entry],
    differences: &Differences,
    allowed: &FieldSet,
) -> Result<(), Status> {
    let mut conflicts: Vec<(&Entry, Vec<String>)> = Vec::new();
    let mut count = 0;
    for entry in entries {
        let mut fields = entry.fields.intersection(&differences.of(entry).changed);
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
