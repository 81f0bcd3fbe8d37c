//! Finds every field in which two versions of an object differ.

use std::collections::BTreeSet;

use apimachinery::items;
use serde_json::{Value, json};

/// The fields whose values can be secrets, at any depth.
const PRIVATE: [&str; 8] =
    ["annotations", "args", "binaryData", "command", "data", "env", "httpHeaders", "stringData"];
/// The fields that say which object it is.
const IDENTITY: [&[&str]; 4] =
    [&["apiVersion"], &["kind"], &["metadata", "name"], &["metadata", "namespace"]];

/// A field in both versions. A missing value is null.
#[derive(Clone)]
pub(super) struct Field<'v> {
    /// Such as `spec.ports[0].name`. A removed item has no index.
    pub path: String,
    /// The keys of that path.
    pub keys: Vec<&'v str>,
    pub before: &'v Value,
    pub after: &'v Value,
    /// Both versions of the outermost list item around it, such as a container or a port.
    pub item: Option<[&'v Value; 2]>,
}

/// A field that differs.
pub(super) struct Difference<'v> {
    pub field: Field<'v>,
    /// Why no experiment shows its effect.
    pub untested: Option<String>,
}

/// Returns the differences. `untested` judges a field without parts.
pub(super) fn differences<'v>(
    before: &'v Value,
    after: &'v Value,
    untested: &dyn Fn(&Field<'_>) -> Option<String>,
) -> Vec<Difference<'v>> {
    Field { path: String::new(), keys: Vec::new(), before, after, item: None }.compare(untested)
}

impl<'v> Field<'v> {
    fn compare(self, untested: &dyn Fn(&Field<'_>) -> Option<String>) -> Vec<Difference<'v>> {
        // An empty rule, selector or volume source means something. Any other empty block is the same as none.
        let can_be_empty = ["]", "elector", "emptyDir"].iter().any(|end| self.path.ends_with(end));
        if self.before == self.after
            || is_unset(self.before) && is_unset(self.after) && !can_be_empty
        {
            return Vec::new();
        }
        let parts = self.parts();
        if parts.is_empty() {
            return vec![Difference { untested: untested(&self), field: self }];
        }
        let mut all = Vec::from_iter(parts.into_iter().flat_map(|part| part.compare(untested)));
        let is_object = self.keys.is_empty();
        // Each variable has its own entry, because its name says what has changed.
        let stays_open = self.keys.last() == Some(&"env") || self.keys == ["metadata"];
        let is_whole = (self.before.is_null() || self.after.is_null()) && !stays_open;
        if !is_whole || all.len() < 2 && !is_object {
            return all;
        }
        // A block that is added or removed is one change, apart from the untested parts of a tested one.
        all.retain(|part| {
            !is_object || !IDENTITY.contains(&&part.field.keys[..]) && !part.field.is_label()
        });
        let is_tested = all.iter().any(|part| part.untested.is_none());
        all.retain(|part| part.untested.is_some());
        if is_tested {
            all.insert(0, Difference { field: self, untested: None });
            return all;
        }
        let reason = all.pop().map_or_else(|| untested(&self), |part| part.untested);
        vec![Difference { field: self, untested: reason }]
    }

    fn parts(&self) -> Vec<Field<'v>> {
        let is_variable = self.keys.last() == Some(&"env") && self.path.ends_with(']');
        if items(self.before).chain(items(self.after)).any(Value::is_object) {
            return self.items();
        }
        let maps = [self.before, self.after]
            .into_iter()
            .filter_map(Value::as_object)
            .filter(|_| !is_variable);
        let keys = BTreeSet::from_iter(maps.flat_map(|map| map.keys().map(String::as_str)));
        let part = |key: &'v str| Field {
            path: if self.path.is_empty() {
                key.to_owned()
            } else {
                format!("{}.{key}", self.path)
            },
            keys: [&self.keys[..], &[key]].concat(),
            before: &self.before[key],
            after: &self.after[key],
            item: self.item,
        };
        keys.into_iter().map(part).collect()
    }

    /// Pairs the items of a list by name, and the others in their order.
    fn items(&self) -> Vec<Field<'v>> {
        let part = |index: String, before: &'v Value, after: &'v Value| Field {
            path: format!("{}[{index}]", self.path),
            keys: self.keys.clone(),
            before,
            after,
            item: self.item.or(Some([before, after])),
        };
        let mut unmatched =
            items(self.before).filter(|old| !items(self.after).any(|new| is_same_item(old, new)));
        let mut parts = Vec::new();
        for (index, new) in items(self.after).enumerate() {
            let old = items(self.before).find(|old| *old == new);
            let old = old.or_else(|| items(self.before).find(|old| is_same_item(old, new)));
            parts.push(part(
                index.to_string(),
                old.or_else(|| unmatched.next()).unwrap_or(&Value::Null),
                new,
            ));
        }
        parts.extend(unmatched.map(|old| part(String::new(), old, &Value::Null)));
        parts
    }

    pub fn is_label(&self) -> bool {
        self.keys.windows(2).any(|keys| keys == ["metadata", "labels"])
    }

    /// Describes the difference. Texts are shown only if the field's meaning is known, and is no secret.
    pub fn describe(&self, is_known: bool) -> String {
        let is_public = is_known && !self.keys.iter().any(|key| PRIVATE.contains(key));
        let verb = match (self.before.is_null(), self.after.is_null()) {
            (true, _) => "added",
            (_, true) => "removed",
            _ => "changed",
        };
        let names = [self.before, self.after].map(|variable| variable["name"].as_str());
        match ([self.before, self.after].map(scalar), names) {
            ([Some(before), Some(after)], _) if is_public => format!("{before} → {after}"),
            (_, [Some(old), Some(new)]) if old != new && self.keys.last() == Some(&"env") => {
                format!("{old} → {new}")
            }
            (_, [_, Some(name)] | [Some(name), _]) if self.path.ends_with(']') => {
                format!("{name} {verb}")
            }
            _ => verb.to_owned(),
        }
    }
}

fn is_unset(value: &Value) -> bool {
    value.is_null() || *value == json!({}) || *value == json!([])
}

fn is_same_item(one: &Value, other: &Value) -> bool {
    one == other || one["name"].is_string() && one["name"] == other["name"]
}

fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::Null => Some("unset".to_owned()),
        Value::String(text) => Some(text.clone()),
        Value::Array(_) | Value::Object(_) => None,
        _ => Some(value.to_string()),
    }
}
