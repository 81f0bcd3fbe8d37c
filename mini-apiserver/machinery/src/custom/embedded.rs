//! Checks objects inside of custom resources (`x-kubernetes-embedded-resource`).
//!
//! Follows `pkg/apiserver/schema/objectmeta/validation.go` of apiextensions-apiserver 1.35.

use serde_json::Value;

use super::structural::Structural;
use crate::Cause;
use crate::bounds::is_full;
use crate::decode::At;
use crate::validate::{formats, metadata};

/// Adds a cause for each fault of the objects in a value.
pub fn check(schema: &Structural, value: &Value, at: &At<'_>, causes: &mut Vec<Cause>) {
    if is_full(causes) {
        return;
    }
    match value {
        Value::Object(fields) => {
            if schema.is_embedded {
                check_object(value, at, causes);
            }
            for (name, value) in fields {
                if let Some(of) = schema.field(name) {
                    check(of, value, &schema.path_of(at, name), causes);
                }
            }
        }
        Value::Array(items) => {
            let Some(schema) = &schema.items else { return };
            for (index, item) in items.iter().enumerate() {
                check(schema, item, &At::Index(at, index), causes);
            }
        }
        _ => {}
    }
}

fn check_object(object: &Value, at: &At<'_>, causes: &mut Vec<Cause>) {
    for name in ["apiVersion", "kind"] {
        let at = At::Field(at, name).to_string();
        match &object[name] {
            Value::Null => causes.push(Cause::required(at, "")),
            Value::String(text) if text.is_empty() => {
                causes.push(Cause::invalid(at, &object[name], "must not be empty"));
            }
            Value::String(text) if name == "kind" => {
                let faults = formats::service_name(&text.to_lowercase());
                if !faults.is_empty() {
                    let faults = faults.join(",");
                    let why = format!("may have mixed case, but should otherwise match: {faults}");
                    causes.push(Cause::invalid(at, &object[name], &why));
                }
            }
            Value::String(text) if text.matches('/').count() > 1 => {
                let why = format!("unexpected GroupVersion string: {text}");
                causes.push(Cause::invalid(at, &object[name], &why));
            }
            Value::String(_) => {}
            other => causes.push(Cause::invalid(at, other, "must be a string")),
        }
    }
    metadata::embedded(&object["metadata"], &At::Field(at, "metadata"), causes);
}
