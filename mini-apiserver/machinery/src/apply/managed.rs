//! `metadata.managedFields`: which client has set which fields.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde_json::{Map, Value, json};

use super::compare::{Difference, Old};
use super::fields::FieldSet;
use super::shape::Shape;
use crate::Resource;

/// The number of entries for updates; older ones are merged.
const UPDATES_MAX: usize = 10;

/// How a client has written fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    /// By server-side apply.
    Apply,
    /// By any other write.
    Update,
}

/// The author of a write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Writer {
    /// The name (`fieldManager`).
    pub manager: String,
    /// The subresource through which the client writes; empty for the object itself.
    pub subresource: String,
    /// The time, as `managedFields` shows it. Kubernetes omits it for writes through `scale`.
    pub time: Option<String>,
}

/// An entry of `managedFields`.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    /// The operation.
    pub operation: Operation,
    /// The name of the client.
    pub manager: String,
    /// The version of the objects that the client has sent.
    pub api_version: String,
    /// The subresource; empty for the object itself.
    pub subresource: String,
    /// The time of the last change.
    pub time: Option<String>,
    /// The fields.
    pub fields: FieldSet,
}

impl Entry {
    /// Creates an entry for a write.
    pub fn new(operation: Operation, writer: &Writer, resource: &Resource) -> Self {
        Entry {
            operation,
            manager: writer.manager.clone(),
            api_version: resource.api_version(),
            subresource: writer.subresource.clone(),
            time: writer.time.clone(),
            fields: FieldSet::default(),
        }
    }

    fn decode(value: Value, is_canonical: bool) -> Option<Self> {
        let Value::Object(mut entry) = value else { return None };
        let mut text = |name: &str| match entry.remove(name) {
            Some(Value::String(text)) => text,
            _ => String::new(),
        };
        let operation = match text("operation").as_str() {
            "Apply" => Operation::Apply,
            "Update" => Operation::Update,
            _ => return None,
        };
        let (manager, api_version) = (text("manager"), text("apiVersion"));
        if text("fieldsType") != "FieldsV1" || api_version.is_empty() {
            return None;
        }
        let (subresource, time) = (text("subresource"), Some(text("time")));
        let fields = entry.remove("fieldsV1").unwrap_or_else(|| json!({}));
        let mut fields = if is_canonical {
            FieldSet::from_json(fields)
        } else {
            FieldSet::from_client(&fields)?
        };
        fields.remove_self();
        let time = time.filter(|time| !time.is_empty());
        Some(Entry { operation, manager, api_version, subresource, time, fields })
    }

    fn encode(self) -> Value {
        let operation = if self.operation == Operation::Apply { "Apply" } else { "Update" };
        let mut entry = Map::new();
        let mut add = |name: &str, value: Value| entry.insert(name.to_string(), value);
        add("apiVersion", self.api_version.into());
        add("fieldsType", "FieldsV1".into());
        add("fieldsV1", self.fields.into_json());
        add("manager", self.manager.into());
        add("operation", operation.into());
        if !self.subresource.is_empty() {
            add("subresource", self.subresource.into());
        }
        if let Some(time) = self.time {
            add("time", time.into());
        }
        entry.into()
    }

    /// Whether both entries belong to the same writer. A client that applies keeps its entry when it
    /// changes the version.
    pub(crate) fn has_same_writer(&self, other: &Entry) -> bool {
        self.operation == other.operation
            && self.manager == other.manager
            && self.subresource == other.subresource
            && (self.operation == Operation::Apply || self.api_version == other.api_version)
    }
}

/// The differences of one write in the versions of the owners.
pub(super) struct Differences {
    /// The difference in the version of the request, and in those that need no conversion.
    pub own: Difference,
    /// The differences by `apiVersion`.
    pub converted: BTreeMap<String, Difference>,
}

impl Differences {
    pub fn new(own: Difference) -> Self {
        Differences { own, converted: BTreeMap::new() }
    }

    /// Returns the difference in the version of an entry.
    pub fn of(&self, entry: &Entry) -> &Difference {
        self.converted.get(&entry.api_version).unwrap_or(&self.own)
    }

    /// Removes the fields that differ from all entries.
    pub fn release(&self, entries: &mut Vec<Entry>) {
        entries.retain_mut(|entry| release_from(entry, self.of(entry)));
    }

    /// Moves the fields that differ to one writer.
    pub fn record(self, entries: &mut Vec<Entry>, mut writer: Entry) {
        self.release(entries);
        if self.own.changed.is_empty() {
            return;
        }
        writer.fields = self.own.changed;
        match entries.iter_mut().find(|entry| entry.has_same_writer(&writer)) {
            Some(entry) => {
                entry.fields.unite(writer.fields);
                entry.time = writer.time;
            }
            None => entries.push(writer),
        }
        merge_old_updates(entries);
    }
}

/// Takes the entries out of an object.
pub fn take(object: &mut Value) -> Value {
    match object.get_mut("metadata").and_then(Value::as_object_mut) {
        Some(metadata) => metadata.remove("managedFields").unwrap_or_default(),
        None => Value::Null,
    }
}

/// Replaces an empty list of entries by one with an empty entry. Both reset the owners, but the
/// decoder removes empty lists.
pub fn keep_reset(object: &mut Value) {
    let metadata = object.get_mut("metadata");
    if let Some(entries) = metadata.and_then(|metadata| metadata.get_mut("managedFields"))
        && entries.as_array().is_some_and(Vec::is_empty)
    {
        *entries = json!([{}]);
    }
}

/// Decodes a list of entries; `is_canonical` says that this program has written it. Returns no
/// entries if one of them is malformed.
pub fn decode(entries: Value, is_canonical: bool) -> Vec<Entry> {
    let Value::Array(entries) = entries else { return Vec::new() };
    let entries = entries.into_iter().map(|entry| Entry::decode(entry, is_canonical));
    entries.collect::<Option<_>>().unwrap_or_default()
}

/// Writes the entries into an object.
pub fn put(mut entries: Vec<Entry>, object: &mut Value) {
    if entries.is_empty() {
        return;
    }
    entries.sort_by(|a, b| order(a).cmp(&order(b)));
    let entries: Value = entries.into_iter().map(Entry::encode).collect();
    object["metadata"]["managedFields"] = entries;
}

fn order(entry: &Entry) -> (Operation, &Option<String>, &str, &str, &str) {
    (entry.operation, &entry.time, &entry.manager, &entry.api_version, &entry.subresource)
}

/// Compares two versions of an object without the fields that no client owns: those that the server
/// sets, and those that a write through this path cannot change.
pub fn compare(
    resource: &Resource,
    subresource: &str,
    old: Option<&Value>,
    new: &Value,
) -> Difference {
    static NEW_CUSTOM: LazyLock<Value> = LazyLock::new(|| json!({ "metadata": {} }));
    let old = match old {
        Some(old) => Old::Value(old),
        None if resource.is_custom() => Old::Value(&NEW_CUSTOM),
        None => Old::Zero,
    };
    let shape = Shape::new(&resource.schema, &resource.ty);
    Difference::without(shape, old, new, unowned(resource, subresource))
}

/// Returns the fields that no client owns, through a subresource or the object itself.
pub fn unowned(resource: &Resource, subresource: &str) -> &'static FieldSet {
    static ALWAYS: LazyLock<FieldSet> = LazyLock::new(|| with(&[]));
    static OBJECT: LazyLock<FieldSet> = LazyLock::new(|| with(&["f:status"]));
    static STATUS: LazyLock<FieldSet> = LazyLock::new(|| with(&["f:spec"]));
    static BOTH: LazyLock<FieldSet> = LazyLock::new(|| with(&["f:spec", "f:status"]));
    static LABELS: LazyLock<FieldSet> = LazyLock::new(|| with(&["f:spec", "f:metadata/f:labels"]));
    static METADATA: LazyLock<FieldSet> = LazyLock::new(|| with(&["f:spec", "f:metadata"]));
    fn with(more: &[&str]) -> FieldSet {
        let mut fields = json!({
            "f:apiVersion": {},
            "f:kind": {},
            "f:metadata": {
                "f:creationTimestamp": {},
                "f:generation": {},
                "f:managedFields": {},
                "f:name": {},
                "f:namespace": {},
                "f:resourceVersion": {},
                "f:selfLink": {},
                "f:uid": {},
            },
        });
        for path in more {
            *path.split('/').fold(&mut fields, |parent, name| &mut parent[name]) = json!({});
        }
        FieldSet::from_json(fields)
    }
    // `GetResetFields` of each kind.
    let kind = if resource.is_custom() { "" } else { &resource.kind };
    match (subresource, kind) {
        ("", "CertificateSigningRequest") => &BOTH,
        ("", _) if resource.has_status() => &OBJECT,
        ("status", "Deployment") => &LABELS,
        (
            "status",
            "APIService"
            | "CustomResourceDefinition"
            | "FlowSchema"
            | "PriorityLevelConfiguration"
            | "ValidatingAdmissionPolicy"
            | "VolumeAttachment",
        ) => &METADATA,
        ("status", _) => &STATUS,
        _ => &ALWAYS,
    }
}

/// Records the writer of all fields that differ between `old` and `new`. For a create, `old` is
/// `None`.
///
/// Call it before the server adds or restores fields, since those have no owner.
pub fn update(resource: &Resource, writer: &Writer, old: Option<&Value>, new: &mut Value) {
    if let Some((mut entries, difference)) = begin_update(resource, writer, old, new) {
        record(&mut entries, Entry::new(Operation::Update, writer, resource), difference);
        put(entries, new);
    }
}

/// Takes the entries that an update starts from out of `new`, and returns them with the difference.
/// Returns `None` if there is nothing to record.
pub(super) fn begin_update(
    resource: &Resource,
    writer: &Writer,
    old: Option<&Value>,
    new: &mut Value,
) -> Option<(Vec<Entry>, Difference)> {
    let sent = take(new);
    let stored = old.map_or(&Value::Null, |old| &old["metadata"]["managedFields"]);
    let is_unchanged = sent == *stored;
    let difference = compare(resource, &writer.subresource, old, new);
    if difference.is_empty() && is_unchanged {
        if !sent.is_null() {
            new["metadata"]["managedFields"] = sent;
        }
        return None;
    }
    // A client that does not know the entries must not delete them, but a list with one empty entry
    // resets them.
    let is_reset = sent.as_array().is_some_and(|entries| entries[..] == [json!({})]);
    let entries = if is_unchanged {
        decode(sent, true)
    } else if is_reset && writer.subresource.is_empty() {
        Vec::new()
    } else {
        let own = if writer.subresource.is_empty() { decode(sent, false) } else { Vec::new() };
        if own.is_empty() { decode(stored.clone(), true) } else { own }
    };
    // An object without entries gets none until the first apply.
    (!entries.is_empty() || old.is_none()).then_some((entries, difference))
}

/// Moves all fields of a difference to one writer.
pub fn record(entries: &mut Vec<Entry>, writer: Entry, difference: Difference) {
    Differences::new(difference).record(entries, writer);
}

/// Removes the fields of a difference from all entries.
pub fn release(entries: &mut Vec<Entry>, difference: &Difference) {
    entries.retain_mut(|entry| release_from(entry, difference));
}

/// Returns whether the entry has fields left.
fn release_from(entry: &mut Entry, difference: &Difference) -> bool {
    entry.fields.subtract(&difference.changed);
    entry.fields.subtract(&difference.removed);
    !entry.fields.is_empty()
}

/// Merges the oldest updates of each version into one entry until there are few enough.
fn merge_old_updates(entries: &mut Vec<Entry>) {
    let is_update = |entry: &Entry| entry.operation == Operation::Update;
    let mut count = entries.iter().filter(|entry| is_update(entry)).count();
    if count <= UPDATES_MAX {
        return;
    }
    entries.sort_by(|a, b| order(a).cmp(&order(b)));
    let mut merged: BTreeMap<String, Entry> = BTreeMap::new();
    for entry in std::mem::take(entries) {
        if !is_update(&entry) || count <= UPDATES_MAX {
            entries.push(entry);
            continue;
        }
        match merged.get_mut(&entry.api_version) {
            Some(old) => {
                old.manager = "ancient-changes".to_string();
                old.subresource.clear();
                old.fields.unite(entry.fields);
                old.time = entry.time;
                count -= 1;
            }
            None => drop(merged.insert(entry.api_version.clone(), entry)),
        }
    }
    entries.extend(merged.into_values());
}

/// Whether two versions of an object are equal but for the times in `managedFields`: such a write
/// changes nothing.
pub fn is_same(old: &Value, new: &Value) -> bool {
    let is_same_entry = |(old, new): (&Value, &Value)| equal_but(old, new, "time", |_, _| true);
    equal_but(old, new, "metadata", |old, new| {
        equal_but(old, new, "managedFields", |old, new| match (old, new) {
            (Value::Array(old), Value::Array(new)) => {
                old.len() == new.len() && old.iter().zip(new).all(is_same_entry)
            }
            _ => old == new,
        })
    })
}

/// Whether two objects are equal, if `equal` compares the field `name`.
fn equal_but(old: &Value, new: &Value, name: &str, equal: impl Fn(&Value, &Value) -> bool) -> bool {
    let (Value::Object(old), Value::Object(new)) = (old, new) else { return old == new };
    old.len() == new.len()
        && old.iter().all(|(key, old)| match new.get(key) {
            Some(new) if key == name => equal(old, new),
            new => new == Some(old),
        })
}

#[cfg(test)]
mod tests;
