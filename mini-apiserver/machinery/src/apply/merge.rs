//! Merges an applied object into the stored one, and removes what is no longer applied.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::fields::{FieldSet, Part};
use super::shape::{Parts, Shape, is_empty};
use crate::schema::List;

/// Merges `applied` into `value`. Values without parts are replaced.
pub fn merge(shape: Shape<'_>, value: &mut Value, applied: &Value) {
    let is_leaf = is_empty(value) && is_empty(applied);
    let parts = shape.parts(if applied.is_null() { value } else { applied });
    match (parts, applied) {
        (Parts::Fields, Value::Object(changes)) if !is_leaf => {
            if !value.is_object() {
                *value = Value::Object(Map::new());
            }
            let Value::Object(fields) = value else { return };
            for (name, change) in changes {
                match (fields.get_mut(name), shape.field(name)) {
                    (Some(value), Some(shape)) => merge(shape, value, change),
                    _ => {
                        fields.insert(name.clone(), change.clone());
                    }
                }
            }
        }
        (Parts::Items(list), Value::Array(changes)) if !is_leaf => {
            let items =
                if let Value::Array(items) = value { std::mem::take(items) } else { vec![] };
            *value = merge_items(shape, list, items, changes).into();
        }
        // A null removes this client's ownership of the parts. Parts with other owners stay.
        (Parts::Fields | Parts::Items(_), Value::Null) if !is_leaf => {}
        _ => *value = applied.clone(),
    }
}

/// Merges lists by the keys of their items. Shared items get the order of `changes`; other items
/// stay between the same neighbours where possible.
fn merge_items<'a>(
    shape: Shape<'a>,
    list: &'a List,
    items: Vec<Value>,
    changes: &[Value],
) -> Vec<Value> {
    let key = |item: &Value| shape.item_key(list, item).unwrap_or_default();
    let (old_keys, new_keys): (Vec<String>, Vec<String>) =
        (items.iter().map(key).collect(), changes.iter().map(key).collect());
    let new: BTreeMap<&str, &Value> = new_keys.iter().map(String::as_str).zip(changes).collect();
    let mut old: BTreeMap<&str, Option<usize>> = BTreeMap::new();
    for (index, key) in old_keys.iter().enumerate() {
        // A repeated item does not merge: the applied one replaces it.
        old.entry(key).and_modify(|index| *index = None).or_insert(Some(index));
    }
    let mut items: Vec<Option<Value>> = items.into_iter().map(Some).collect();
    let mut shared = new_keys.iter().filter(|key| old.contains_key(key.as_str())).peekable();
    let mut merged: BTreeSet<&str> = BTreeSet::new();
    let mut out = Vec::with_capacity(items.len().max(changes.len()));
    let (mut left, mut right) = (0, 0);
    while left < old_keys.len() || right < new_keys.len() {
        let is_pair = old_keys.get(left) == new_keys.get(right);
        if let Some(key) = old_keys.get(left).filter(|_| !is_pair) {
            if !new.contains_key(key.as_str()) {
                out.extend(items[left].take());
                left += 1;
                continue;
            }
            if right < new_keys.len() && shared.peek().is_some_and(|next| *next != key) {
                left += 1;
                continue;
            }
            left += usize::from(merged.contains(key.as_str()));
        }
        let Some(key) = new_keys.get(right) else { continue };
        let stored = old.get(key.as_str()).copied().flatten();
        let mut item = stored.and_then(|index| items[index].take()).unwrap_or_default();
        merge(shape.item(list), &mut item, new[key.as_str()]);
        out.push(item);
        merged.insert(key);
        shared.next_if(|next| *next == key);
        left += usize::from(is_pair);
        right += 1;
    }
    out
}

/// Removes the fields in `last`, which a client applied before, unless they are in `owned`.
///
/// A map or list that loses its last part becomes null, as in `RemoveItems` of structured-merge-diff. A custom
/// resource's schema then rejects it, unless the field is nullable or has a default.
pub fn prune(shape: Shape<'_>, value: &mut Value, last: Part<'_>, owned: Option<Part<'_>>) {
    let had_parts = !is_empty(value);
    if let Parts::Items(list) = shape.parts(value)
        && let Value::Array(items) = value
    {
        items.retain_mut(|item| {
            let Ok(key) = shape.item_key(list, item) else { return true };
            let Some(last) = last.part(&key) else { return true };
            let owned = owned.and_then(|owned| owned.part(&key));
            prune(shape.item(list), item, last, owned);
            !last.is_member() || owned.is_some_and(Part::is_member)
        });
    } else if let Value::Object(fields) = value {
        for key in last.keys() {
            let Some(name) = key.strip_prefix("f:") else { continue };
            let (Some(value), Some(last)) = (fields.get_mut(name), last.part(key)) else {
                continue;
            };
            let owned = owned.and_then(|owned| owned.part(key));
            // A field that the schema names belongs to the owners of its parts.
            let is_named = shape.named_field(name).is_some();
            let has_field = |part: Part<'_>| part.is_member() || is_named && part.has_parts();
            if has_field(last) && !owned.is_some_and(has_field) {
                fields.remove(name);
            } else if let Some(shape) = shape.field(name) {
                prune(shape, value, last, owned);
            }
        }
    }
    if had_parts && is_empty(value) {
        *value = Value::Null;
    }
}

/// Returns the fields that an applied object sets.
pub fn applied_fields(shape: Shape<'_>, value: &Value) -> FieldSet {
    let mut set = FieldSet::default();
    match (shape.parts(value), value) {
        (Parts::Fields, Value::Object(fields)) => {
            for (name, value) in fields {
                let Some(field) = shape.field(name) else { continue };
                let mut part = applied_fields(field, value);
                let has_no_parts = value.is_null() || value.as_object().is_some_and(Map::is_empty);
                if has_no_parts || shape.named_field(name).is_none() {
                    part.add_self();
                }
                set.attach(|| format!("f:{name}"), part);
            }
        }
        (Parts::Items(list), Value::Array(items)) => {
            for item in items {
                if let Ok(key) = shape.item_key(list, item) {
                    let mut part = applied_fields(shape.item(list), item);
                    part.add_self();
                    set.attach(|| key, part);
                }
            }
        }
        (Parts::None, _) => set.add_self(),
        _ => {}
    }
    set
}
