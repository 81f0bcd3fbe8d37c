//! Sets of fields in the format `FieldsV1` of `managedFields`.
//!
//! The JSON object is also the form in memory, so that a write need not decode it. Its keys name a
//! field (`f:spec`), or a list item by its keys (`k:{"name":"a"}`) or by its value (`v:"a"`). A key
//! belongs to the set if its object is empty or has a dot; otherwise only parts of the value do.

use serde_json::{Map, Value};

use crate::bounds::{NAME_BYTES_MAX, abridge};

/// The key with which a value that has parts in the set belongs to the set itself.
const SELF: &str = ".";

type Node = Map<String, Value>;

/// A set of fields.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FieldSet(Node);

impl FieldSet {
    /// Reads a set that this program has written, or a literal.
    pub fn from_json(value: Value) -> Self {
        match value {
            Value::Object(fields) => FieldSet(fields),
            _ => FieldSet::default(),
        }
    }

    /// Reads a set that a client has written, and gives it the canonical form. Unknown kinds of keys
    /// are dropped. Returns `None` if the value is no set.
    pub fn from_client(value: &Value) -> Option<Self> {
        let Value::Object(fields) = value else { return None };
        let mut set = FieldSet::default();
        for (key, child) in fields {
            if key == SELF {
                set.add_self();
            } else if let Some(key) = canonical_key(key)? {
                let mut child = FieldSet::from_client(child)?;
                if child.0.is_empty() {
                    child.add_self();
                }
                set.attach(|| key, child);
            }
        }
        Some(set)
    }

    /// Returns the set as JSON.
    pub(crate) fn into_json(self) -> Value {
        Value::Object(self.0)
    }

    /// Whether the set has no fields.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Marks the value that the set describes as a member, for [`FieldSet::attach`].
    pub(crate) fn add_self(&mut self) {
        self.0.insert(SELF.to_string(), Value::Object(Map::new()));
    }

    /// Removes the mark of [`FieldSet::add_self`].
    pub(crate) fn remove_self(&mut self) {
        self.0.remove(SELF);
    }

    /// Adds the members of a part: `child` describes the value under `key`.
    pub fn attach(&mut self, key: impl FnOnce() -> String, mut child: FieldSet) {
        if child.is_empty() {
            return;
        }
        if child.0.len() == 1 {
            child.remove_self();
        }
        self.0.insert(key(), Value::Object(child.0));
    }

    /// As [`FieldSet::attach`] for `parts` without a mark, after [`FieldSet::add_self`] if `is_member`.
    /// A member without parts then needs no node.
    pub(super) fn attach_parts(
        &mut self,
        key: impl FnOnce() -> String,
        is_member: bool,
        mut parts: FieldSet,
    ) {
        if is_member && !parts.is_empty() {
            parts.add_self();
        }
        if is_member || !parts.is_empty() {
            self.0.insert(key(), Value::Object(parts.0));
        }
    }

    /// Returns the set as a part, without a member for the value itself.
    pub fn root(&self) -> Part<'_> {
        Part(&self.0)
    }

    /// Adds the members of another set.
    pub(crate) fn unite(&mut self, other: FieldSet) {
        unite(&mut self.0, other.0);
    }

    /// Removes the members of another set. Their parts stay.
    pub fn subtract(&mut self, other: &FieldSet) {
        subtract(&mut self.0, &other.0);
    }

    /// Removes the members of another set with all their parts.
    pub fn exclude(&mut self, other: &FieldSet) {
        exclude(&mut self.0, &other.0);
    }

    /// Returns the members that both sets have.
    pub fn intersection(&self, other: &FieldSet) -> FieldSet {
        FieldSet(intersect(&self.0, &other.0))
    }

    /// Returns the paths of the members as messages show them, for example `.spec.ports[port=80]`.
    pub fn paths(&self) -> Vec<String> {
        self.first_paths(usize::MAX)
    }

    /// Returns the first `max` of [`FieldSet::paths`].
    pub(super) fn first_paths(&self, max: usize) -> Vec<String> {
        let mut paths = Vec::new();
        add_paths("", &self.0, max, &mut paths);
        paths
    }

    /// Returns the number of members.
    pub(super) fn count(&self) -> usize {
        count(&self.0)
    }
}

/// A part of a [`FieldSet`]: what it contains of one value.
#[derive(Clone, Copy)]
pub struct Part<'a>(&'a Node);

impl<'a> Part<'a> {
    /// Whether the value itself belongs to the set.
    pub fn is_member(self) -> bool {
        is_member(self.0)
    }

    /// Whether parts of the value belong to the set.
    pub(crate) fn has_parts(self) -> bool {
        self.0.keys().any(|key| key != SELF)
    }

    /// Returns the part under a key.
    pub fn part(self, key: &str) -> Option<Part<'a>> {
        self.0.get(key).and_then(Value::as_object).map(Part)
    }

    /// Returns the part of a field. It visits all keys, which for a few is faster than building one.
    pub(super) fn field(self, name: &str) -> Option<Part<'a>> {
        let (_, part) = self.0.iter().find(|(key, _)| key.strip_prefix("f:") == Some(name))?;
        part.as_object().map(Part)
    }

    /// Returns the keys of the parts.
    pub fn keys(self) -> impl Iterator<Item = &'a str> {
        self.0.keys().map(String::as_str).filter(|key| *key != SELF)
    }
}

fn is_member(node: &Node) -> bool {
    node.is_empty() || node.contains_key(SELF)
}

/// Writes whether a value is a member after its parts have changed. Returns `false` if nothing of it
/// is left.
fn set_member(node: &mut Node, is_member: bool) -> bool {
    node.remove(SELF);
    if is_member && !node.is_empty() {
        node.insert(SELF.to_string(), Value::Object(Map::new()));
    }
    is_member || !node.is_empty()
}

fn unite(ours: &mut Node, theirs: Node) {
    for (key, theirs) in theirs {
        match (ours.get_mut(&key), theirs) {
            (Some(Value::Object(ours)), Value::Object(theirs)) => {
                let is_member = is_member(ours) || is_member(&theirs);
                unite(ours, theirs);
                set_member(ours, is_member);
            }
            (_, theirs) => {
                ours.insert(key, theirs);
            }
        }
    }
}

/// Changes each part that both nodes have, and removes it if `change` returns `false`. The time follows
/// the smaller node, since a write subtracts its fields from the sets of all writers.
fn retain_shared(ours: &mut Node, theirs: &Node, change: impl Fn(&mut Node, &Node) -> bool) {
    let keeps = |key: &str, ours: Option<&mut Value>, theirs: Option<&Value>| match (ours, theirs) {
        (Some(Value::Object(ours)), Some(Value::Object(theirs))) if key != SELF => {
            change(ours, theirs)
        }
        _ => true,
    };
    if ours.len() < theirs.len() {
        return ours.retain(|key, ours| keeps(key, Some(ours), theirs.get(key)));
    }
    for (key, theirs) in theirs {
        if !keeps(key, ours.get_mut(key), Some(theirs)) {
            ours.remove(key);
        }
    }
}

fn subtract(ours: &mut Node, theirs: &Node) {
    retain_shared(ours, theirs, |node, theirs| {
        let is_member = is_member(node) && !is_member(theirs);
        subtract(node, theirs);
        set_member(node, is_member)
    });
}

fn exclude(ours: &mut Node, theirs: &Node) {
    retain_shared(ours, theirs, |node, theirs| {
        let was_member = is_member(node);
        exclude(node, theirs);
        !is_member(theirs) && set_member(node, was_member)
    });
}

fn intersect(ours: &Node, theirs: &Node) -> Node {
    let mut both = Map::new();
    for (key, ours) in ours.iter().filter(|(key, _)| *key != SELF) {
        if let (Value::Object(ours), Some(Value::Object(theirs))) = (ours, theirs.get(key)) {
            let mut node = intersect(ours, theirs);
            if set_member(&mut node, is_member(ours) && is_member(theirs)) {
                both.insert(key.clone(), Value::Object(node));
            }
        }
    }
    both
}

/// Adds members before the parts of other members, as Kubernetes orders them in messages.
fn add_paths(prefix: &str, node: &Node, max: usize, paths: &mut Vec<String>) {
    let path = |key| format!("{prefix}{}", abridge(&show(key), NAME_BYTES_MAX));
    let members = parts(node).filter(|(_, part)| is_member(part));
    paths.extend(members.take(max - paths.len()).map(|(key, _)| path(key)));
    for (key, part) in parts(node) {
        if paths.len() < max {
            add_paths(&path(key), part, max, paths);
        }
    }
}

fn count(node: &Node) -> usize {
    parts(node).map(|(_, part)| usize::from(is_member(part)) + count(part)).sum()
}

fn parts(node: &Node) -> impl Iterator<Item = (&str, &Node)> {
    let parts = node.iter().filter(|(key, _)| *key != SELF);
    parts.filter_map(|(key, part)| Some((key.as_str(), part.as_object()?)))
}

/// Returns a key as messages show it.
pub fn show(key: &str) -> String {
    let (kind, text) = key.split_at(2.min(key.len()));
    match (kind, serde_json::from_str::<Value>(text)) {
        ("f:", _) => format!(".{text}"),
        ("k:", Ok(Value::Object(keys))) => {
            let keys: Vec<String> =
                keys.iter().map(|(name, value)| format!("{name}={value}")).collect();
            format!("[{}]", keys.join(","))
        }
        ("v:", _) => format!("[={text}]"),
        _ => format!("[{text}]"),
    }
}

/// Returns `None` for a malformed key and `Some(None)` for one of an unknown kind.
fn canonical_key(key: &str) -> Option<Option<String>> {
    let (kind, text) = key.split_once(':')?;
    match kind {
        "f" => Some(Some(key.to_string())),
        "i" => text.parse::<i64>().ok().map(|_| Some(key.to_string())),
        "v" | "k" => {
            let value: Value = serde_json::from_str(text).ok()?;
            (kind == "v" || value.is_object()).then(|| Some(format!("{kind}:{value}")))
        }
        _ if kind.len() == 1 => Some(None),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
