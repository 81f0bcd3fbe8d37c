//! Strategic merge patch: a merge patch that merges lists by a key of their items.

mod lists;
mod three_way;

use std::cell::Cell;
use std::collections::BTreeSet;

use serde_json::{Map, Value};

pub use self::three_way::{Versions, three_way};
use crate::go;
use crate::patch::without_nulls;
use crate::schema::{Schema, Type};
use crate::status::Status;

const DIRECTIVE: &str = "$patch";
const RETAIN_KEYS: &str = "$retainKeys";
const SET_ORDER: &str = "$setElementOrder";
const DELETE_ITEMS: &str = "$deleteFromPrimitiveList";

/// Merges `patch` into `target`, which has the type `ty`.
///
/// # Errors
/// 400, 422 or 500 for a malformed directive, as Kubernetes answers it; 413 if the patch merges
/// the same long lists too often.
pub fn merge(
    schema: &Schema,
    ty: &Type,
    target: &mut Value,
    patch: &Map<String, Value>,
) -> Result<(), Status> {
    let Value::Object(fields) = target else { return Ok(()) };
    *fields =
        Merger { schema, steps: Cell::new(0) }.merge_map(ty, std::mem::take(fields), patch)?;
    Ok(())
}

struct Merger<'a> {
    schema: &'a Schema,
    /// The number of list items that the merge has read.
    steps: Cell<usize>,
}

fn failed(message: String) -> Status {
    Status::new(500, "", message)
}

fn without_merge_key(item: &Value, key: &str) -> Status {
    failed(format!("map: {} does not contain declared merge key: {key}", go::plain(item)))
}

fn unknown_directive(directive: &Value, item: &Value) -> Status {
    failed(format!("unknown patch type: {} in map: {}", go::plain(directive), go::plain(item)))
}

impl<'a> Merger<'a> {
    fn merge_map(
        &self,
        ty: &'a Type,
        mut target: Map<String, Value>,
        patch: &Map<String, Value>,
    ) -> Result<Map<String, Value>, Status> {
        if let Some(directive) = patch.get(DIRECTIVE) {
            return match directive.as_str() {
                Some("replace") => {
                    let mut patch = patch.clone();
                    patch.remove(DIRECTIVE);
                    Ok(patch)
                }
                Some("delete") => Ok(Map::new()),
                _ => Err(unknown_directive(directive, &Value::Object(patch.clone()))),
            };
        }
        if let Some(names) = patch.get(RETAIN_KEYS) {
            retain_keys(&mut target, patch, names)?;
        }
        for (name, order) in patch {
            if let Some(list) = directive_target(name, SET_ORDER)? {
                self.merge_ordered(ty, &mut target, list, patch.get(list), order)?;
            }
        }
        for (name, change) in patch {
            let is_ordered = || patch.contains_key(&format!("{SET_ORDER}/{name}"));
            if name == RETAIN_KEYS || name.starts_with(SET_ORDER) || is_ordered() {
                continue;
            }
            if let Some(list) = directive_target(name, DELETE_ITEMS)? {
                if let (Some(Value::Array(items)), Value::Array(gone)) =
                    (target.get_mut(list), change)
                {
                    let gone = self.positions(gone, "")?;
                    self.remove(items, "", |identity| gone.contains_key(identity))?;
                }
                continue;
            }
            self.merge_field(ty, &mut target, name, change)?;
        }
        Ok(target)
    }

    fn merge_field(
        &self,
        ty: &'a Type,
        target: &mut Map<String, Value>,
        name: &str,
        change: &Value,
    ) -> Result<(), Status> {
        let merged = match (target.remove(name), change) {
            (_, Value::Null) => None,
            (Some(Value::Object(fields)), Value::Object(patch)) => {
                let (ty, _) = self.field(ty, name)?;
                Some(Value::Object(self.merge_map(ty, fields, patch)?))
            }
            (Some(Value::Array(items)), Value::Array(patch)) => match self.field(ty, name)? {
                (Type::List(list), Some(key)) => {
                    Some(self.merge_list(&list.item, key, items, patch)?.into())
                }
                _ => Some(change.clone()),
            },
            (_, change) => without_directives(&without_nulls(change)),
        };
        if let Some(merged) = merged {
            target.insert(name.to_string(), merged);
        }
        Ok(())
    }

    /// Returns the type of a field, and the merge key if the field is a list that merges.
    fn field(&self, ty: &'a Type, name: &str) -> Result<(&'a Type, Option<&'a str>), Status> {
        let field = match ty {
            Type::Map(of) => return Ok((of, None)),
            Type::Struct(index) => {
                let ty = self.schema.get(*index);
                ty.field(name).ok_or_else(|| {
                    let ty = ty.name.rsplit('.').next().unwrap_or_default();
                    failed(format!(
                        "unable to find api field in struct {ty} for the json field {name:?}"
                    ))
                })?
            }
            ty => return Ok((ty, None)),
        };
        let key = match &field.ty {
            Type::List(list) => list.merge_key.as_deref(),
            _ => None,
        };
        Ok((&field.ty, key))
    }
}

/// Returns the field to which a directive such as `$setElementOrder/FIELD` belongs.
fn directive_target<'b>(name: &'b str, directive: &str) -> Result<Option<&'b str>, Status> {
    let Some(rest) = name.strip_prefix(directive) else { return Ok(None) };
    let list = if directive == SET_ORDER { "setElementOrder list" } else { "primitive list" };
    let malformed = || Status::bad_request(format!("invalid patch format of {list}"));
    rest.strip_prefix('/').map(Some).ok_or_else(malformed)
}

/// Keeps only the named fields of an object, such as the chosen member of a union.
fn retain_keys(
    target: &mut Map<String, Value>,
    patch: &Map<String, Value>,
    names: &Value,
) -> Result<(), Status> {
    let malformed = || Status::bad_request("invalid patch format of retainKeys");
    let names = names.as_array().ok_or_else(malformed)?;
    let names: BTreeSet<&str> = names.iter().filter_map(Value::as_str).collect();
    let is_named = |name: &str| names.contains(name);
    let is_allowed = |(name, value): (&String, &Value)| {
        value.is_null() || name.starts_with('$') || is_named(name)
    };
    if !patch.iter().all(is_allowed) {
        return Err(malformed());
    }
    target.retain(|name, _| is_named(name));
    Ok(())
}

/// Returns a new value without the objects that have a directive, because there is no old value
/// that a directive could delete or replace.
fn without_directives(value: &Value) -> Option<Value> {
    match value {
        Value::Object(fields) if fields.contains_key(DIRECTIVE) => None,
        Value::Object(fields) => {
            let fields = fields.iter().filter_map(|(name, value)| {
                without_directives(value).map(|value| (name.clone(), value))
            });
            Some(fields.collect())
        }
        Value::Array(items) => Some(items.iter().filter_map(without_directives).collect()),
        value => Some(value.clone()),
    }
}

/// Returns Go's message for the first value of a patched object that does not have its type.
pub fn conversion_error(schema: &Schema, ty: &Type, value: &Value) -> Option<String> {
    let found = match value {
        Value::Null => return None,
        Value::Bool(_) => "bool",
        Value::Number(number) if number.is_f64() => "float64",
        Value::Number(_) => "int64",
        Value::String(_) => "string",
        Value::Array(_) => "slice",
        Value::Object(_) => "map",
    };
    let unless = |is_valid: bool, expected: &str| {
        (!is_valid).then(|| format!("unrecognized type: {expected}"))
    };
    match (ty, value) {
        (Type::String, _) => unless(value.is_string(), "string"),
        (Type::Bool, _) => unless(value.is_boolean(), "bool"),
        (Type::Int32, _) => unless(value.is_number(), "int32"),
        (Type::Int64, _) => unless(value.is_number(), "int64"),
        (Type::Double, _) => unless(value.is_number(), "float64"),
        (Type::List(list), Value::Array(items)) => {
            items.iter().find_map(|item| conversion_error(schema, &list.item, item))
        }
        (Type::Map(of), Value::Object(fields)) => {
            fields.values().find_map(|value| conversion_error(schema, of, value))
        }
        (Type::Struct(index), Value::Object(fields)) => fields.iter().find_map(|(name, value)| {
            let field = schema.get(*index).field(name)?;
            conversion_error(schema, &field.ty, value)
        }),
        (Type::List(_), _) => Some(format!("cannot restore slice from {found}")),
        (Type::Map(_), _) => Some(format!("cannot restore map from {found}")),
        (Type::Struct(_), _) => Some(format!("cannot restore struct from: {found}")),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
