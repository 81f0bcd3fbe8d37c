//! Converts documents of OpenAPI v3 into one of v2, which older clients read.

use serde_json::{Map, Value, json};

use crate::entries;

/// Returns one document with all paths and types of `documents`.
pub fn convert<'a>(documents: impl Iterator<Item = &'a Value>) -> Value {
    let (mut paths, mut definitions) = (Map::new(), Map::new());
    for document in documents {
        for (path, item) in entries(&document["paths"]) {
            paths.insert(path.clone(), path_item(item));
        }
        for (name, found) in entries(&document["components"]["schemas"]) {
            if !definitions.contains_key(name) {
                definitions.insert(name.clone(), schema(found));
            }
        }
    }
    let token = json!({ "type": "apiKey", "name": "authorization", "in": "header" });
    json!({
        "swagger": "2.0",
        "info": { "title": "Kubernetes", "version": "1.35" },
        "paths": paths,
        "definitions": definitions,
        "securityDefinitions": { "BearerToken": token },
        "security": [{ "BearerToken": [] }],
    })
}

fn path_item(item: &Value) -> Value {
    let convert = |(name, value): (&String, &Value)| match name.as_str() {
        "parameters" => (name.clone(), parameters(value)),
        _ => (name.clone(), operation(value)),
    };
    Value::Object(entries(item).map(convert).collect())
}

/// The type of a parameter belongs to the parameter itself.
fn parameters(list: &Value) -> Value {
    let parameter = |parameter: &Value| {
        let mut flat = parameter.clone();
        let fields = flat.as_object_mut();
        if let Some((fields, Value::Object(schema))) =
            fields.and_then(|fields| fields.remove("schema").map(|schema| (fields, schema)))
        {
            fields.extend(schema);
        }
        flat
    };
    list.as_array().into_iter().flatten().map(parameter).collect()
}

/// The body is a parameter, and media types belong to the operation.
fn operation(operation: &Value) -> Value {
    let mut converted = operation.clone();
    let mut all = parameters(&operation["parameters"]);
    let types = |content: &Value| entries(content).map(|(name, _)| json!(name)).collect::<Value>();
    let first =
        |content: &Value| entries(content).next().map(|(_, media)| schema(&media["schema"]));
    let body = &operation["requestBody"];
    if let Some(schema) = first(&body["content"]) {
        let is_required = body["required"] == true;
        let body_parameter =
            json!({ "name": "body", "in": "body", "required": is_required, "schema": schema });
        all.as_array_mut().expect("a list").push(body_parameter);
        converted["consumes"] = types(&body["content"]);
    }
    converted["parameters"] = all;
    let answer = &operation["responses"]["200"];
    let mut response = json!({ "description": answer["description"] });
    if let Some(schema) = first(&answer["content"]) {
        response["schema"] = schema;
        converted["produces"] = types(&answer["content"]);
    }
    converted["responses"] = json!({ "200": response });
    if let Some(fields) = converted.as_object_mut() {
        fields.remove("requestBody");
    }
    converted
}

/// Leaves out defaults, as Kubernetes does, and keywords that v2 does not have. kubectl refuses valid
/// objects if a nullable value has a type, or if an object with unknown fields has properties
/// (apiextensions-apiserver 1.35 `pkg/controller/openapi/v2/conversion.go`).
fn schema(value: &Value) -> Value {
    let Some(fields) = value.as_object() else { return value.clone() };
    let is_nullable = value["nullable"] == true;
    let is_open = is_nullable || value["x-kubernetes-preserve-unknown-fields"] == true;
    let mut converted = Map::new();
    for (name, value) in fields {
        let value = match name.as_str() {
            "default" | "nullable" | "anyOf" | "not" => continue,
            "type" if is_nullable => continue,
            "items" | "properties" if is_open => continue,
            // Quantities, and numbers or names of ports. Others have conditions and no types here.
            "oneOf" if value[0].get("type").is_some() => {
                converted.insert("type".to_string(), "string".into());
                continue;
            }
            "oneOf" => continue,
            "$ref" => {
                let reference = value.as_str().unwrap_or_default();
                reference.replace("#/components/schemas/", "#/definitions/").into()
            }
            "allOf" => {
                let parts = value.as_array().into_iter().flatten();
                let types = parts.filter(|part| part.get("$ref").is_some()).map(schema);
                converted.extend(types.flat_map(|part| match part {
                    Value::Object(fields) => fields,
                    _ => Map::new(),
                }));
                continue;
            }
            "items" | "additionalProperties" => schema(value),
            "properties" => {
                let properties = entries(value).map(|(name, value)| (name.clone(), schema(value)));
                Value::Object(properties.collect())
            }
            _ => value.clone(),
        };
        converted.insert(name.clone(), value);
    }
    converted.into()
}

#[test]
fn type_of_a_custom_resource_refuses_no_valid_object() {
    let text = json!({ "type": "string" });
    let spec = json!({
        "type": "object",
        "properties": {
            "empty": { "type": "object", "nullable": true, "properties": { "a": text } },
            "open": {
                "type": "object",
                "x-kubernetes-preserve-unknown-fields": true,
                "properties": { "a": text },
            },
            "either": { "type": "object", "oneOf": [{ "required": ["a"] }, { "required": ["b"] }] },
            "small": { "type": "integer", "allOf": [{ "maximum": 5 }] },
        },
    });
    let expected = json!({
        "type": "object",
        "properties": {
            "empty": {},
            "open": { "type": "object", "x-kubernetes-preserve-unknown-fields": true },
            "either": { "type": "object" },
            "small": { "type": "integer" },
        },
    });
    assert_eq!(schema(&spec), expected);
}
