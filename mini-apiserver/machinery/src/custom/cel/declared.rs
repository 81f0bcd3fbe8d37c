//! The types and sizes that a schema declares (apiserver 1.35 `pkg/cel/common/schemas.go`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;

use super::names::escape;
use super::types::{Declared, Object, Ty};
use crate::items;

/// The size of the largest request, which bounds every value without a limit of its own.
pub const REQUEST_BYTES_MAX: u64 = 3 << 20;
/// The room for the contents of a string, a list or a map.
const CONTENT_BYTES_MAX: u64 = REQUEST_BYTES_MAX - 2;

impl Declared {
    /// Reads a schema; `name` is that of its type. Returns `None` if expressions cannot see its values.
    pub fn read(schema: &Value, name: &str, is_root: bool) -> Option<Self> {
        let limit = |name: &str| schema[name].as_i64().map(|limit| limit.max(0).unsigned_abs());
        // A character has up to four bytes.
        let text_max = limit("maxLength").map(|length| length.saturating_mul(4));
        let simple = |ty, size_max, bytes_min| {
            Some(Declared { ty: Ty::of(ty), size_max, bytes_min, element: None })
        };
        if schema["x-kubernetes-int-or-string"] == true {
            return simple("dyn", text_max.unwrap_or(CONTENT_BYTES_MAX), 1);
        }
        let collection = |of: &Value, suffix, limit: Option<u64>, overhead: u64| {
            let element = Declared::read(of, &format!("{name}.{suffix}"), false)?;
            let size_max = limit.unwrap_or(CONTENT_BYTES_MAX / (element.bytes_min + overhead));
            let ty = match suffix {
                "@idx" => Ty::Named("list", vec![element.ty.clone()]),
                _ => Ty::Named("map", vec![Ty::of("string"), element.ty.clone()]),
            };
            Some(Declared { ty, size_max, bytes_min: 2, element: Some(Box::new(element)) })
        };
        let additional = &schema["additionalProperties"];
        match (schema["type"].as_str()?, schema["format"].as_str().unwrap_or_default()) {
            ("array", _) => collection(&schema["items"], "@idx", limit("maxItems"), 1),
            ("object", _) if additional.is_object() => {
                collection(additional, "@elem", limit("maxProperties"), 6)
            }
            ("object", _) => Some(read_object(schema, name, is_root)),
            ("string", "byte") => {
                simple("bytes", limit("maxLength").unwrap_or(CONTENT_BYTES_MAX), 2)
            }
            ("string", "duration") => simple("duration", 32, 3),
            ("string", "date") => simple("timestamp", 12, 12),
            ("string", "date-time") => simple("timestamp", 32, 21),
            ("string", _) => {
                let lengths = items(&schema["enum"]).map(|text| text.as_str().map_or(0, str::len));
                let longest = lengths.max().map(|length| length as u64);
                simple("string", text_max.or(longest).unwrap_or(CONTENT_BYTES_MAX), 2)
            }
            ("boolean", _) => simple("bool", 0, 4),
            ("number", _) => simple("double", 0, 1),
            ("integer", _) => simple("int", 0, 1),
            _ => None,
        }
    }

    /// Returns a field of an object by the name that expressions use.
    pub fn field(&self, name: &str) -> Option<&Declared> {
        if let Ty::Object(object) = &self.ty { object.fields.get(name) } else { None }
    }
}

fn read_object(schema: &Value, name: &str, is_root: bool) -> Declared {
    let required: BTreeSet<&str> = items(&schema["required"]).filter_map(Value::as_str).collect();
    let (mut fields, mut bytes_min) = (BTreeMap::new(), 2);
    let is_resource = is_root || schema["x-kubernetes-embedded-resource"] == true;
    let implied = (is_resource && !has_meta_fields(schema)).then(meta_fields).unwrap_or_default();
    let own = schema["properties"].as_object().into_iter().flatten();
    let own = own.filter(|(field, _)| implied.get(field).is_none());
    for (field, schema) in own.chain(implied.as_object().into_iter().flatten()) {
        let Some(declared) = Declared::read(schema, &format!("{name}.{field}"), false) else {
            continue;
        };
        if required.contains(field.as_str()) && schema["default"].is_null() {
            bytes_min += field.len() as u64 + declared.bytes_min + 4;
        }
        fields.extend(escape(field).map(|field| (field, declared)));
    }
    let ty = Ty::Object(Arc::new(Object { name: name.to_string(), fields }));
    Declared { ty, size_max: 0, bytes_min, element: None }
}

/// Returns the schemas of the fields that every resource has.
fn meta_fields() -> Value {
    let text = serde_json::json!({ "type": "string" });
    let metadata = serde_json::json!({ "name": text, "generateName": text });
    let metadata = serde_json::json!({ "type": "object", "properties": metadata });
    serde_json::json!({ "apiVersion": text, "kind": text, "metadata": metadata })
}

fn has_meta_fields(schema: &Value) -> bool {
    let (own, metadata) = (&schema["properties"], &schema["properties"]["metadata"]["properties"]);
    [&own["apiVersion"], &own["kind"], &metadata["name"], &metadata["generateName"]]
        .iter()
        .all(|field| field["type"] == "string")
}
