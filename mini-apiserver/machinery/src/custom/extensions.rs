//! Checks what Kubernetes adds to OpenAPI schemas, and what it does not support.

use serde_json::Value;

use super::rule_check;
use crate::bounds::is_full;
use crate::decode::At;
use crate::{Cause, items};

/// The types of values.
const TYPES: [&str; 6] = ["array", "boolean", "integer", "number", "object", "string"];
/// Keywords of JSON schema that Kubernetes refuses.
const UNSUPPORTED: [&str; 6] =
    ["id", "additionalItems", "patternProperties", "definitions", "dependencies", "$ref"];

/// Adds a cause for each fault of a schema and of all schemas in it.
pub fn check(schema: &Value, at: &At<'_>, causes: &mut Vec<Cause>) {
    if is_full(causes) {
        return;
    }
    let text = |name: &str| schema[name].as_str().unwrap_or_default();
    let path = |name| At::Field(at, name).to_string();
    let ty = text("type");
    if !ty.is_empty() && !TYPES.contains(&ty) {
        causes.push(Cause::not_supported(path("type"), &ty.into(), &TYPES));
    }
    for name in UNSUPPORTED {
        if !schema[name].is_null() {
            causes.push(Cause::forbidden(path(name), &format!("{name} is not supported")));
        }
    }
    if schema["items"].is_array() {
        let why = "items must be a schema object and not an array";
        causes.push(Cause::forbidden(path("items"), why));
    }
    if schema["uniqueItems"] == true {
        let why =
            "uniqueItems cannot be set to true since the runtime complexity becomes quadratic";
        causes.push(Cause::forbidden(path("uniqueItems"), why));
    }
    let has_properties = schema["properties"].as_object().is_some_and(|all| !all.is_empty());
    let additional = &schema["additionalProperties"];
    if has_properties && !additional.is_null() && *additional != true {
        let why = "additionalProperties and properties are mutual exclusive";
        causes.push(Cause::forbidden(path("additionalProperties"), why));
    }
    let keeps_unknown = "x-kubernetes-preserve-unknown-fields";
    if schema[keeps_unknown] == false {
        causes.push(Cause::invalid(
            path(keeps_unknown),
            &false.into(),
            "must be true or undefined",
        ));
    }
    for (name, of, kinds) in [
        ("x-kubernetes-map-type", "object", &["atomic", "granular"][..]),
        ("x-kubernetes-list-type", "array", &["atomic", "set", "map"]),
    ] {
        let kind = text(name);
        if kind.is_empty() {
            continue;
        }
        let why = format!("must be {of} if {name} is specified");
        if ty.is_empty() {
            causes.push(Cause::required(path("type"), &why));
        } else if ty != of {
            causes.push(Cause::invalid(path("type"), &ty.into(), &why));
        }
        if !kinds.contains(&kind) {
            causes.push(Cause::not_supported(path(name), &kind.into(), kinds));
        }
    }
    check_list(schema, at, causes);
    rule_check::check_fields(schema, at, causes);
    if schema["items"].is_object() {
        check(&schema["items"], &At::Field(at, "items"), causes);
    }
    if additional.is_object() {
        check(additional, &At::Field(at, "additionalProperties"), causes);
    }
    let at = At::Field(at, "properties");
    for (name, property) in schema["properties"].as_object().into_iter().flatten() {
        check(property, &At::Key(&at, name), causes);
    }
}

/// Checks the keys of a list that server-side apply merges.
fn check_list(schema: &Value, at: &At<'_>, causes: &mut Vec<Cause>) {
    let kind = schema["x-kubernetes-list-type"].as_str().unwrap_or_default();
    let path = |name| At::Field(at, name).to_string();
    let keys: Vec<&str> =
        items(&schema["x-kubernetes-list-map-keys"]).filter_map(Value::as_str).collect();
    if !keys.is_empty() && kind != "map" {
        let why = "must be map if x-kubernetes-list-map-keys is non-empty";
        causes.push(match kind {
            "" => Cause::required(path("x-kubernetes-list-type"), why),
            kind => Cause::invalid(path("x-kubernetes-list-type"), &kind.into(), why),
        });
    }
    if kind != "map" {
        return;
    }
    if keys.is_empty() {
        let why = "must not be empty if x-kubernetes-list-type is map";
        causes.push(Cause::required(path("x-kubernetes-list-map-keys"), why));
    }
    let of = &schema["items"];
    let at = At::Field(at, "items");
    if of["type"] != "object" {
        let why = "must be object if parent array's x-kubernetes-list-type is map";
        causes.push(Cause::invalid(At::Field(&at, "type").to_string(), &of["type"], why));
        return;
    }
    let at = At::Field(&at, "properties");
    for key in keys {
        if is_full(causes) {
            return;
        }
        let Some(property) = of["properties"].get(key) else {
            let why = "entries must all be names of item properties";
            let keys = &schema["x-kubernetes-list-map-keys"];
            causes.push(Cause::invalid(path("x-kubernetes-list-map-keys"), keys, why));
            continue;
        };
        if !items(&of["required"]).any(|name| name == key) && property["default"].is_null() {
            let why = "this property is in x-kubernetes-list-map-keys, so it must have a default or be \
                       a required property";
            let at = At::Key(&at, key);
            causes.push(Cause::required(At::Field(&at, "default").to_string(), why));
        }
    }
}
