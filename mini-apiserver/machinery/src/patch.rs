//! JSON patch (RFC 6902) and merge patch (RFC 7386), as `evanphx/json-patch` applies them.
//!
//! Its JSON patch is laxer than the RFC: `replace` adds a missing field, `test` finds null where a
//! field is missing, and negative indexes count from the end.

use serde_json::{Map, Value};

use crate::bounds::{ADDED_BYTES_MAX, text_bytes, warn};
use crate::nesting::{self, is_deeper};

/// The members that an operation of a JSON patch can have.
const MEMBERS: [&str; 4] = ["op", "path", "from", "value"];

/// Returns the type of a value as Go's decoder names it.
pub fn json_type(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "bool",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

/// Checks that a document is a JSON patch. Each unknown member of an operation adds a message to
/// `faults`.
///
/// # Errors
/// The message of Go's decoder.
pub fn check_operations(patch: &Value, faults: &mut Vec<String>) -> Result<(), String> {
    let mismatch = |value: &Value, ty: &str| {
        Err(format!("json: cannot unmarshal {} into Go {ty}", json_type(value)))
    };
    let Value::Array(operations) = patch else {
        return mismatch(patch, "value of type []handlers.jsonPatchOp");
    };
    for (index, operation) in operations.iter().enumerate() {
        let Value::Object(members) = operation else {
            return mismatch(operation, "value of type handlers.jsonPatchOp");
        };
        for (name, value) in members {
            if !MEMBERS.contains(&name.as_str()) {
                warn(faults, || format!("json patch unknown field \"[{index}].{name}\""));
            } else if name != "value" && !value.is_string() && !value.is_null() {
                return mismatch(value, &format!("struct field jsonPatchOp.{name} of type string"));
            }
        }
    }
    Ok(())
}

/// The deepest nesting that operations may build. The limit of stored objects has the clearer
/// message, so this one only protects the stack.
const DEPTH_MAX: usize = 2 * nesting::DEPTH_MAX;

/// Applies the operations of a JSON patch. Returns `None` if one of them fails; `target` is then
/// changed in part.
pub fn apply_operations(target: &mut Value, patch: &Value) -> Option<()> {
    let mut copied_bytes = 0;
    for operation in patch.as_array()? {
        let path = operation["path"].as_str()?;
        let level = |path: &str| path.matches('/').count();
        let fit = |value: Value| {
            (!is_deeper(&value, DEPTH_MAX.checked_sub(level(path))?)).then_some(value)
        };
        let mut count = |bytes: usize| {
            copied_bytes += bytes;
            (copied_bytes <= ADDED_BYTES_MAX).then_some(())
        };
        let value = || fit(operation["value"].clone());
        match operation["op"].as_str()? {
            "add" => add(find(target, path)?, value()?)?,
            "remove" => drop(remove(find(target, path)?)?),
            "replace" if path.is_empty() => {
                *target = value().filter(|value| value.is_object() || value.is_array())?;
            }
            "replace" => match find(target, path)? {
                (Value::Object(fields), name) => drop(fields.insert(name, value()?)),
                (list, index) => {
                    *list.get_mut(position(list.as_array()?.len(), &index)?)? = value()?
                }
            },
            "move" => {
                let from = operation["from"].as_str()?;
                let mut moved = remove(find(target, from)?)?;
                // The check of its depth visits a value, as a copy does.
                if level(path) > level(from) {
                    count(text_bytes(&moved))?;
                    moved = fit(moved)?;
                }
                add(find(target, path)?, moved)?;
            }
            "copy" => {
                let from = operation["from"].as_str()?;
                let copied = get(find(target, from)?)?.clone();
                count(copied.to_string().len())?;
                add(find(target, path)?, fit(copied)?)?;
            }
            "test" if path.is_empty() => (*target == operation["value"]).then_some(())?,
            "test" => (*get(find(target, path)?)? == operation["value"]).then_some(())?,
            _ => return None,
        }
    }
    Some(())
}

/// Returns the object or list that contains a value, and the value's name or index in it.
fn find<'a>(target: &'a mut Value, path: &str) -> Option<(&'a mut Value, String)> {
    let decode = |part: &str| part.replace("~1", "/").replace("~0", "~");
    let (parents, name) = path.rsplit_once('/')?;
    let mut container = target;
    for part in parents.split('/').skip(1) {
        let part = decode(part);
        container = match container {
            Value::Object(fields) => fields.get_mut(&part)?,
            Value::Array(items) => {
                let index = position(items.len(), &part)?;
                items.get_mut(index)?
            }
            _ => return None,
        };
    }
    (container.is_object() || container.is_array()).then(|| (container, decode(name)))
}

/// Returns the index of an item in a list of `length` items.
fn position(length: usize, index: &str) -> Option<usize> {
    let index: i64 = index.parse().ok()?;
    let length = i64::try_from(length).ok()?;
    let index = if index < 0 { index + length } else { index };
    usize::try_from(index).ok().filter(|_| index < length)
}

fn get((container, name): (&mut Value, String)) -> Option<&Value> {
    match container {
        Value::Array(items) => items.get(position(items.len(), &name)?),
        container => Some(&container[name.as_str()]),
    }
}

fn add((container, name): (&mut Value, String), value: Value) -> Option<()> {
    match container {
        Value::Object(fields) => drop(fields.insert(name, value)),
        Value::Array(items) if name == "-" => items.push(value),
        Value::Array(items) => items.insert(position(items.len() + 1, &name)?, value),
        _ => return None,
    }
    Some(())
}

fn remove((container, name): (&mut Value, String)) -> Option<Value> {
    match container {
        Value::Object(fields) => fields.remove(&name),
        Value::Array(items) => Some(items.remove(position(items.len(), &name)?)),
        _ => None,
    }
}

/// Merges `patch` into `target`: null removes a field, objects merge, everything else replaces.
pub fn merge(target: &mut Value, patch: &Value) {
    let Value::Object(changes) = patch else {
        *target = without_nulls(patch);
        return;
    };
    if !target.is_object() {
        *target = Value::Object(Map::new());
    }
    let Value::Object(fields) = target else { return };
    for (name, change) in changes {
        if change.is_null() {
            fields.remove(name);
        } else {
            merge(fields.entry(name.clone()).or_insert(Value::Null), change);
        }
    }
}

/// Returns a value without the fields that are null; items of lists stay.
pub fn without_nulls(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(without_nulls).collect(),
        Value::Object(fields) => {
            let fields = fields.iter().filter(|(_, value)| !value.is_null());
            fields.map(|(name, value)| (name.clone(), without_nulls(value))).collect()
        }
        value => value.clone(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    #[test]
    fn merge_patch_removes_nulls_and_replaces_lists() {
        let mut target = json!({"a": {"b": 1, "c": [1, 2]}, "d": 4});
        merge(&mut target, &json!({"a": {"b": null, "c": [3]}, "e": {"f": null, "g": 1}}));
        assert_eq!(target, json!({"a": {"c": [3]}, "d": 4, "e": {"g": 1}}));
    }

    #[test]
    fn operations_change_fields_and_items() {
        for (operation, expected) in [
            (
                json!({"op": "add", "path": "/b/-", "value": 3}),
                Some(json!({"a": 1, "b": [1, 2, 3]})),
            ),
            (
                json!({"op": "add", "path": "/b/-1", "value": 3}),
                Some(json!({"a": 1, "b": [1, 2, 3]})),
            ),
            (json!({"op": "add", "path": "/b/3", "value": 3}), None),
            (
                json!({"op": "replace", "path": "/c", "value": 3}),
                Some(json!({"a": 1, "b": [1, 2], "c": 3})),
            ),
            (
                json!({"op": "replace", "path": "/b/-1", "value": 3}),
                Some(json!({"a": 1, "b": [1, 3]})),
            ),
            (json!({"op": "remove", "path": "/c"}), None),
            (json!({"op": "remove", "path": "/b/0"}), Some(json!({"a": 1, "b": [2]}))),
            (json!({"op": "move", "from": "/a", "path": "/b/0"}), Some(json!({"b": [1, 1, 2]}))),
            (
                json!({"op": "copy", "from": "/b", "path": "/a"}),
                Some(json!({"a": [1, 2], "b": [1, 2]})),
            ),
            (
                json!({"op": "test", "path": "/c", "value": null}),
                Some(json!({"a": 1, "b": [1, 2]})),
            ),
            (json!({"op": "test", "path": "/c/d", "value": null}), None),
            (json!({"op": "test", "path": "/a", "value": 2}), None),
        ] {
            let mut target = json!({"a": 1, "b": [1, 2]});
            let result = apply_operations(&mut target, &json!([operation]));
            assert_eq!(result.map(|()| target), expected, "{operation}");
        }
    }

    /// Returns the merge patch that turns one value into another.
    fn diff(from: &Value, to: &Value) -> Value {
        let (Value::Object(old), Value::Object(new)) = (from, to) else { return to.clone() };
        let removed = old.keys().filter(|name| !new.contains_key(*name));
        let removed = removed.map(|name| (name.clone(), Value::Null));
        let changed = new.iter().filter(|(name, value)| old.get(*name) != Some(value));
        let changed = changed.map(|(name, value)| {
            (name.clone(), old.get(name).map_or_else(|| value.clone(), |old| diff(old, value)))
        });
        removed.chain(changed).collect()
    }

    fn any_object() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![any::<bool>().prop_map(Value::from), (0..3).prop_map(Value::from)];
        let value = leaf.prop_recursive(3, 16, 3, |value| {
            prop_oneof![
                prop::collection::vec(value.clone(), 0..3).prop_map(Value::from),
                prop::collection::btree_map("[a-c]", value, 0..3)
                    .prop_map(|fields| fields.into_iter().collect()),
            ]
        });
        prop::collection::btree_map("[a-c]", value, 0..4)
            .prop_map(|fields| fields.into_iter().collect())
    }

    proptest! {
        #[test]
        fn merging_a_difference_gives_the_other_object(from in any_object(), to in any_object()) {
            let mut merged = from.clone();
            merge(&mut merged, &diff(&from, &to));
            prop_assert_eq!(merged, to);
        }

        #[test]
        fn added_value_is_found_and_removed_again(object in any_object(), value in any_object()) {
            let mut target = object.clone();
            let patch = json!([
                {"op": "add", "path": "/x~1y", "value": value},
                {"op": "test", "path": "/x~1y", "value": value},
                {"op": "remove", "path": "/x~1y"},
            ]);
            prop_assert_eq!(apply_operations(&mut target, &patch), Some(()));
            prop_assert_eq!(target, object);
        }

        #[test]
        fn any_path_is_applied_without_panic(
            object in any_object(),
            op in "add|remove|replace|move|copy|test",
            from in "(/([a-c]|-?[0-3]|-)){0,3}",
            path in "(/([a-c]|-?[0-3]|-)){0,3}",
        ) {
            let mut target = object;
            let patch = json!([{"op": op, "path": path, "from": from, "value": {}}]);
            let _ = apply_operations(&mut target, &patch);
        }
    }
}
