//! Finds the fields of an object that have a behaviour in Kubernetes and none here.
//!
//! `data/ignored.txt` lists them; its header describes the format.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde_json::Value;

use crate::Resource;

/// The start of each warning about an ignored kind or field. `KIND: EFFECT` or `KIND PATH: EFFECT`
/// follows.
pub const IGNORED: &str = "mini-apiserver ignores ";
/// The section for the spec of a pod, which many kinds contain.
const POD_SPEC: &str = "PodSpec";

/// The ignored parts of a kind.
struct Section {
    /// The consequence, if the whole kind is ignored.
    effect: Option<&'static str>,
    entries: Vec<Entry>,
}

/// An ignored field.
struct Entry {
    path: &'static str,
    /// The values that are ignored or, with `is_except`, those that are not.
    values: Vec<&'static str>,
    is_except: bool,
    effect: &'static str,
}

const TEXT: &str = include_str!("../../../data/ignored.txt");

/// The sections by kind.
static TABLE: LazyLock<BTreeMap<&str, Section>> = LazyLock::new(|| {
    let mut lines = TEXT.lines().filter(|line| !line.starts_with('#')).peekable();
    let mut table = BTreeMap::new();
    while let Some(head) = lines.next() {
        let entries = std::iter::from_fn(|| lines.next_if(|line| line.starts_with(' ')));
        let entries = entries.map(Entry::parse).collect();
        let effect = head.split_once(": ").map(|(_, effect)| effect);
        table.insert(head.split(' ').next().unwrap_or(head), Section { effect, entries });
    }
    table
});

impl Entry {
    fn parse(line: &'static str) -> Self {
        let (field, effect) = line.split_once(": ").expect("ignored.txt: a field has an effect");
        let mut words = field.split_whitespace();
        let path = words.next().expect("ignored.txt: a field has a path");
        let is_except = words.next() != Some("=");
        Entry { path, values: words.collect(), is_except, effect }
    }

    /// Whether `value` has an ignored value at `path`. Lists on the way are searched.
    fn is_set(&self, value: &Value, path: &str) -> bool {
        let is_ignored = |text: &str| self.values.contains(&text) != self.is_except;
        match value {
            Value::Array(items) => items.iter().any(|item| self.is_set(item, path)),
            Value::Object(fields) if !path.is_empty() => {
                let (name, rest) = path.split_once('.').unwrap_or((path, ""));
                fields.get(name).is_some_and(|value| self.is_set(value, rest))
            }
            Value::Object(fields) => !fields.is_empty(),
            Value::Null | Value::Bool(false) => false,
            Value::String(text) => !text.is_empty() && is_ignored(text),
            Value::Bool(true) | Value::Number(_) => true,
        }
    }
}

/// Describes the ignored parts of an object. `pod_spec` is the spec of its pods, with its path.
pub fn find(resource: &Resource, object: &Value, pod_spec: Option<(&str, &Value)>) -> Vec<String> {
    let kind = resource.kind.as_str();
    let Some(section) = TABLE.get(kind).filter(|_| !resource.is_custom()) else {
        return Vec::new();
    };
    let mut warnings = Vec::from_iter(section.effect.map(|it| format!("{kind}: {it}")));
    let mut check = |section: &Section, value: &Value, prefix: &str, dot: &str| {
        for entry in section.entries.iter().filter(|entry| entry.is_set(value, entry.path)) {
            let Entry { path, effect, .. } = entry;
            warnings.push(format!("{kind} {prefix}{dot}{path}: {effect}"));
        }
    };
    check(section, object, "", "");
    if let Some((path, spec)) = pod_spec {
        check(&TABLE[POD_SPEC], spec, path, ".");
    }
    warnings
}

#[cfg(test)]
mod tests;
