//! Checks an applied object against its schema, with the messages of `structured-merge-diff`.

use std::collections::BTreeSet;

use serde_json::Value;

use super::fields::show;
use super::shape::{Parts, Shape};
use crate::bounds::{FAULTS_MAX, NAME_BYTES_MAX, abridge, is_full};
use crate::go;
use crate::schema::Type;

/// A fault: the path of a value and what is wrong with it.
type Fault = (String, String);

/// Returns the message about all faults of an object; `None` if there are none.
pub fn check(shape: Shape<'_>, object: &Value) -> Option<String> {
    let faults = faults(shape, object);
    let text = |(path, why): &Fault| match path.as_str() {
        "" => why.clone(),
        path => format!("{path}: {why}"),
    };
    match &faults[..] {
        [] => None,
        [fault] => Some(text(fault)),
        faults => {
            let lines: Vec<String> =
                faults.iter().take(FAULTS_MAX).map(|fault| format!("  {}", text(fault))).collect();
            Some(format!("errors:\n{}", lines.join("\n")))
        }
    }
}

fn faults(shape: Shape<'_>, value: &Value) -> Vec<Fault> {
    let Some(ty) = shape.ty().filter(|_| !value.is_null()) else { return Vec::new() };
    let fault = |expected: &str, found: String| {
        vec![(String::new(), format!("expected {expected}, got {found}"))]
    };
    let plain = || format!("&{{{}}}", go::plain(value));
    match (ty, value) {
        (Type::Any | Type::Deduced | Type::Object, _)
        | (Type::String | Type::Bytes, Value::String(_))
        | (Type::Int32 | Type::Int64 | Type::Double, Value::Number(_))
        | (Type::Bool, Value::Bool(_)) => Vec::new(),
        (Type::String | Type::Bytes, _) => {
            fault("string", format!("&value.valueUnstructured{{Value:{}}}", go::syntax(value)))
        }
        (Type::Int32 | Type::Int64 | Type::Double, _) => {
            fault("numeric (int or float)", go::type_name(value).to_string())
        }
        (Type::Bool, _) => fault("boolean", plain()),
        (Type::Time | Type::MicroTime | Type::Quantity | Type::IntOrString, value) => match value {
            Value::Array(_) | Value::Object(_) => fault("any scalar", plain()),
            _ => Vec::new(),
        },
        (Type::List(_), Value::Array(items)) => item_faults(shape, value, items),
        (Type::List(_), _) => fault("list", plain()),
        (Type::Map(_) | Type::Struct(_), Value::Object(fields)) => {
            let mut faults = Vec::new();
            for (name, value) in fields {
                if is_full(&faults) {
                    break;
                }
                let Some(field) = shape.field(name) else {
                    // Kubernetes reports only one unknown field of each object.
                    faults.push((format!(".{name}"), "field not declared in schema".to_string()));
                    break;
                };
                faults.extend(below(&format!(".{name}"), self::faults(field, value)));
            }
            faults
        }
        (Type::Map(_) | Type::Struct(_), _) => fault("map", plain()),
    }
}

fn item_faults(shape: Shape<'_>, value: &Value, items: &[Value]) -> Vec<Fault> {
    let (mut faults, mut seen) = (Vec::new(), BTreeSet::new());
    let Some(Type::List(list)) = shape.ty() else { return faults };
    let has_keys = matches!(shape.parts(value), Parts::Items(_));
    for (index, item) in items.iter().enumerate() {
        if is_full(&faults) {
            break;
        }
        let key = if has_keys {
            match shape.item_key(list, item) {
                Ok(key) => key,
                Err(why) => {
                    faults.push((String::new(), format!("element {index}: {why}")));
                    return faults;
                }
            }
        } else {
            format!("i:{index}")
        };
        let path = show(&key);
        if !seen.insert(key) {
            faults.push((String::new(), format!("duplicate entries for key {path}")));
        }
        faults.extend(below(&path, self::faults(shape.item(list), item)));
    }
    faults
}

fn below(path: &str, faults: Vec<Fault>) -> impl Iterator<Item = Fault> {
    let path = abridge(path, NAME_BYTES_MAX);
    faults.into_iter().map(move |(rest, why)| (format!("{path}{rest}"), why))
}
