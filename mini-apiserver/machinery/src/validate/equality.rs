//! Compares values as Kubernetes does for immutable fields: `1Gi` equals `1073741824`.

use std::cmp::Ordering;

use serde_json::{Map, Value};

use super::condition::compare;
use crate::schema::{Schema, Type};

/// Whether two values mean the same, apart from some fields if they are structs.
pub fn is_same_except(
    schema: &Schema,
    ty: &Type,
    old: &Value,
    new: &Value,
    except: &[&str],
) -> bool {
    let is_same = |ty, old, new| is_same_except(schema, ty, old, new, &[]);
    let mut keys = [old, new].into_iter().filter_map(Value::as_object).flat_map(Map::keys);
    match (ty, old, new) {
        _ if old == new => true,
        (Type::Quantity, Value::String(_), Value::String(_)) => {
            compare(old, new) == Some(Ordering::Equal)
        }
        (Type::List(list), Value::Array(old), Value::Array(new)) => {
            old.len() == new.len()
                && old.iter().zip(new).all(|(old, new)| is_same(&list.item, old, new))
        }
        (Type::Map(of), Value::Object(_), Value::Object(_)) => {
            keys.all(|key| is_same(of, &old[key], &new[key]))
        }
        (Type::Struct(index), ..) if old.is_null() == new.is_null() || !except.is_empty() => {
            let mut fields = schema.get(*index).fields.iter();
            fields.all(|field| {
                let name = field.name.as_str();
                except.contains(&name) || is_same(&field.ty, &old[name], &new[name])
            })
        }
        _ => false,
    }
}
