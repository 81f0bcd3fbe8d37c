//! Checks that lists have no duplicate items if `x-kubernetes-list-type` is `set` or `map`.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::structural::Structural;
use crate::Cause;
use crate::bounds::is_full;
use crate::decode::At;
use crate::schema::ListKind;

/// Adds a cause for each item that repeats another one.
pub fn check(schema: &Structural, value: &Value, at: &At<'_>, causes: &mut Vec<Cause>) {
    match value {
        Value::Array(items) => {
            let mut seen = BTreeSet::new();
            for (index, item) in items.iter().enumerate() {
                if is_full(causes) {
                    return;
                }
                let at = At::Index(at, index);
                let key = match &schema.list_kind {
                    ListKind::Atomic => None,
                    ListKind::Set => Some(item.clone()),
                    ListKind::Map(keys) => {
                        let entry = |key: &String| Some((key.clone(), item.get(key)?.clone()));
                        Some(keys.iter().filter_map(entry).collect::<Map<_, _>>().into())
                    }
                };
                if let Some(key) = key
                    && !seen.insert(key.to_string())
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
                if let Some(schema) = schema.field(name) {
                    check(schema, value, &At::Field(at, name), causes);
                }
            }
        }
        _ => {}
    }
}
