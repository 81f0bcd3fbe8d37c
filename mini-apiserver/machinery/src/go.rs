//! Values in the notations of Go's `fmt`, which some error messages of Kubernetes contain.

use serde_json::Value;

use crate::schema::{Schema, Type};

/// Returns a value in the notation `%v`, for example `map[a:1 b:[x y]]`.
pub fn plain(value: &Value) -> String {
    match value {
        Value::Null => "<nil>".to_string(),
        Value::String(text) => text.clone(),
        Value::Array(items) => {
            format!("[{}]", items.iter().map(plain).collect::<Vec<_>>().join(" "))
        }
        Value::Object(fields) => {
            let entry = |(key, value): (&String, &Value)| format!("{key}:{}", plain(value));
            format!("map[{}]", fields.iter().map(entry).collect::<Vec<_>>().join(" "))
        }
        scalar => scalar.to_string(),
    }
}

/// Returns a value in the notation `%#v`, for example `map[string]interface {}{"a":1}`.
pub fn syntax(value: &Value) -> String {
    match value {
        Value::Null => "interface {}(nil)".to_string(),
        Value::Array(items) => {
            let items: Vec<String> = items.iter().map(syntax).collect();
            format!("[]interface {{}}{{{}}}", items.join(", "))
        }
        Value::Object(fields) => {
            let entry = |(key, value): (&String, &Value)| format!("{key:?}:{}", syntax(value));
            let fields: Vec<String> = fields.iter().map(entry).collect();
            format!("map[string]interface {{}}{{{}}}", fields.join(", "))
        }
        scalar => scalar.to_string(),
    }
}

/// Returns a value as JSON in Go's order: the fields of a struct as its schema lists them, and the
/// entries of a map by name. Objects that are also in `sorted` are written like maps.
pub fn json(schema: &Schema, ty: Option<&Type>, value: &Value, sorted: Option<&Value>) -> String {
    match value {
        Value::Array(items) => {
            let ty = if let Some(Type::List(list)) = ty { Some(&list.item) } else { None };
            let items = items.iter().map(|item| json(schema, ty, item, None));
            format!("[{}]", items.collect::<Vec<_>>().join(","))
        }
        Value::Object(fields) => {
            let ty_of = |name: &str| match ty {
                Some(Type::Struct(index)) => schema.get(*index).field(name).map(|field| &field.ty),
                Some(Type::Map(of)) => Some(&**of),
                _ => None,
            };
            let mut names: Vec<&String> = fields.keys().collect();
            if let (Some(Type::Struct(index)), false) = (ty, sorted.is_some_and(Value::is_object)) {
                names.sort_by_key(|name| schema.get(*index).position(name));
            }
            let entry = |name: &String| {
                let sorted = sorted.and_then(|sorted| sorted.get(name));
                let text = json(schema, ty_of(name), &fields[name], sorted);
                format!("{}:{text}", Value::from(name.as_str()))
            };
            format!("{{{}}}", names.into_iter().map(entry).collect::<Vec<_>>().join(","))
        }
        scalar => scalar.to_string(),
    }
}

/// Returns the type of a decoded value (`%T`).
pub fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "<nil>",
        Value::Bool(_) => "bool",
        Value::Number(number) if number.is_f64() => "float64",
        Value::Number(_) => "int64",
        Value::String(_) => "string",
        Value::Array(_) => "[]interface {}",
        Value::Object(_) => "map[string]interface {}",
    }
}

#[test]
fn nested_values_equal_those_of_go() {
    let value = serde_json::json!({"b": [1, "x"], "a": {"c": null}});
    assert_eq!(plain(&value), "map[a:map[c:<nil>] b:[1 x]]");
    let expected = "map[string]interface {}{\"a\":map[string]interface {}{\"c\":interface \
                    {}(nil)}, \"b\":[]interface {}{1, \"x\"}}";
    assert_eq!(syntax(&value), expected);
}
