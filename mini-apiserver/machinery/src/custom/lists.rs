//! Checks that lists have no duplicate items if `x-kubernetes-list-type` is `set` or `map`.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::structural::Structural;
use crate::Cause;
use crate::bounds::is_full;
use crate::decode::At;
use crate::schema::ListKind;

/// Adds a cause for the first repetition of each item.
pub fn check(schema: &Structural, value: &Value, at: &At<'_>, causes: &mut Vec<Cause>) {
    match value {
        Value::Array(items) => {
            let is_map = matches!(schema.list_kind, ListKind::Map(_));
            let misfit = items.iter().position(|it| is_map && !it.is_object() && !it.is_null());
            if let Some(index) = misfit {
                let why = "must be an object for an array of list-type map";
                causes.push(Cause::invalid(At::Index(at, index).to_string(), &items[index], why));
            }
            let mut seen = BTreeMap::new();
            for (index, item) in items.iter().enumerate() {
                if is_full(causes) {
                    return;
                }
                let at = At::Index(at, index);
                let key = match &schema.list_kind {
                    _ if misfit.is_some() => None,
                    ListKind::Atomic => None,
                    ListKind::Set => Some(item.clone()),
                    ListKind::Map(keys) => {
                        let entry = |key: &String| Some((key.clone(), item.get(key)?.clone()));
                        Some(keys.iter().filter_map(entry).collect::<Map<_, _>>().into())
                    }
                };
                if let Some(key) = key
                    && *seen.entry(key.to_string()).and_modify(|count| *count += 1).or_insert(1)
                        == 2
                {
                    causes.push(Cause::duplicate(at.to_string(), &key));
                }
                if let Some(schema) = &schema.items {
                    check(schema, item, &at, causes);
                }
            }
        }
        Value::Object(fields) => {
            for (name, value) in fields {
                if let Some(of) = schema.field(name) {
                    check(of, value, &schema.path_of(at, name), causes);
                }
            }
        }
        _ => {}
    }
}
