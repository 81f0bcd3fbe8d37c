//! The schemas of custom resources.

use serde_json::{Value, json};

use super::names::full_name;
use super::reference;
use crate::Resource;
use crate::custom::Custom;

/// Returns the schema of a custom resource: the schema in its definition, and the fields of every
/// object.
pub fn schema(resource: &Resource, custom: &Custom) -> Value {
    let mut schema = custom.open_api.clone();
    complete(&mut schema);
    schema["properties"]["apiVersion"] = json!({ "type": "string" });
    schema["properties"]["kind"] = json!({ "type": "string" });
    schema["properties"]["metadata"] =
        json!({ "allOf": [reference(&full_name("meta.v1.ObjectMeta"))] });
    let (group, kind, version) = (&resource.group, &resource.kind, &resource.version);
    schema["x-kubernetes-group-version-kind"] =
        json!([{ "group": group, "kind": kind, "version": version }]);
    add_selectable_fields(resource, &mut schema);
    schema
}

/// Adds the fields that selectors can use to the schema of an object or of a list.
pub fn add_selectable_fields(resource: &Resource, schema: &mut Value) {
    if resource.is_custom() && !resource.selectable_fields.is_empty() {
        let fields = resource.selectable_fields.iter();
        schema["x-kubernetes-selectable-fields"] =
            fields.map(|(name, _)| json!({ "fieldPath": name })).collect();
    }
}

/// Adds `anyOf` with both types to fields with `x-kubernetes-int-or-string`.
fn complete(schema: &mut Value) {
    if schema["x-kubernetes-int-or-string"] == true && schema.get("anyOf").is_none() {
        schema["anyOf"] = json!([{ "type": "integer" }, { "type": "string" }]);
    }
    for part in ["items", "additionalProperties"] {
        if let Some(part) = schema.get_mut(part) {
            complete(part);
        }
    }
    let properties = schema.get_mut("properties").and_then(Value::as_object_mut);
    properties.into_iter().flatten().for_each(|(_, property)| complete(property));
}
