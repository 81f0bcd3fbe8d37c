//! Converts objects to the values that CEL expressions read.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cel::Value as Cel;
use cel::objects::{Key, Map};
use serde_json::Value;

use super::cel::{escape, is_reserved, parse};
use super::structural::Structural;

/// Converts a value for an expression: with the types of its schema, and without fields that the
/// schema does not name.
pub fn convert(schema: &Structural, value: &Value, is_resource: bool) -> Cel {
    match value {
        Value::Null => Cel::Null,
        Value::Bool(value) => Cel::Bool(*value),
        Value::Number(number) => match number.as_i64() {
            Some(integer) if schema.ty != "number" => Cel::Int(integer),
            _ => Cel::Float(number.as_f64().unwrap_or_default()),
        },
        Value::String(text) => {
            match schema.constraints.format.as_ref().map(|format| format.name.as_str()) {
                Some("date") => parse("timestamp", &format!("{text}T00:00:00Z")),
                Some("date-time") => parse("timestamp", text),
                Some("duration") => parse("duration", text),
                Some("byte") => Cel::Bytes(Arc::new(STANDARD.decode(text).unwrap_or_default())),
                _ => Cel::String(Arc::new(text.clone())),
            }
        }
        Value::Array(items) => {
            let convert = |item: &Value| match &schema.items {
                Some(schema) => convert(schema, item, schema.is_embedded),
                None => Cel::Null,
            };
            Cel::List(Arc::new(items.iter().map(convert).collect()))
        }
        Value::Object(fields) => {
            let entry = |(name, value): (&String, &Value)| {
                if is_resource && let Some(meta) = convert_meta(name, value) {
                    return Some((name.clone(), meta));
                }
                let (name, schema) = match schema.properties.get(name) {
                    Some(schema) if is_reserved(name) => (name.clone(), schema),
                    Some(schema) => (escape(name)?, schema),
                    None => (name.clone(), schema.additional.as_deref()?),
                };
                Some((name, convert(schema, value, schema.is_embedded)))
            };
            map(fields.iter().filter_map(entry))
        }
    }
}

/// Returns a map. Expressions can see its entries in any order, which only matters for messages.
fn map(entries: impl Iterator<Item = (String, Cel)>) -> Cel {
    let entries = entries.map(|(name, value)| (Key::from(name), value));
    Cel::Map(Map { map: Arc::new(entries.collect()) })
}

/// Converts a field that every object has; expressions can read only some of them, whatever the schema
/// says (apiserver 1.35 `cel/model`, `WithTypeAndObjectMeta`).
fn convert_meta(name: &str, value: &Value) -> Option<Cel> {
    let text = |value: &Value| Some(Cel::from(value.as_str()?));
    match name {
        "apiVersion" | "kind" => text(value),
        "metadata" => {
            let names = ["name", "generateName"];
            let entry = |name: &str| Some((name.to_string(), text(&value[name])?));
            let entries = names.into_iter().filter_map(entry);
            Some(map(entries))
        }
        _ => None,
    }
}
