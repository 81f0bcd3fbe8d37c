//! Checks a custom resource when it is written.
//!
//! Follows `pkg/registry/customresource/{strategy,validator}.go` of apiextensions-apiserver 1.35.

use serde_json::Value;

use super::properties::{Custom, FieldPath};
use super::rules::{self, Checked};
use super::{check, embedded, lists};
use crate::decode::At;
use crate::prepare::Part;
use crate::{Cause, go};

/// Checks that a field of the scale is absent, or has the type of `zero`.
fn check_type(path: &FieldPath, object: &Value, zero: Value, causes: &mut Vec<Cause>) {
    let value = path.find(object);
    let [found, expected] = [value, &zero].map(go::type_name);
    if !value.is_null() && found != expected {
        let value = go::plain(value);
        let why =
            format!("{path} accessor error: {value} is of the type {found}, expected {expected}");
        causes.push(Cause::invalid(path.to_string(), &zero, &why));
    }
}

fn check_replicas(path: &FieldPath, object: &Value, causes: &mut Vec<Cause>) {
    check_type(path, object, 0.into(), causes);
    let why = match path.find(object).as_i64() {
        Some(..0) => "should be a non-negative integer".to_string(),
        Some(number) if number > i32::MAX.into() => {
            format!("should be less than or equal to {}", i32::MAX)
        }
        _ => return,
    };
    causes.push(Cause::invalid(path.to_string(), path.find(object), &why));
}

fn is_blocking(cause: &Cause) -> bool {
    matches!(
        cause.reason,
        "FieldValueNotSupported"
            | "FieldValueRequired"
            | "FieldValueTooLong"
            | "FieldValueTooMany"
            | "FieldValueTypeInvalid"
    )
}

impl Custom {
    /// Adds a cause for each invalid field of an object. `old` is the object that it replaces.
    pub fn validate(
        &self,
        object: &Value,
        old: Option<&Value>,
        part: Part,
        causes: &mut Vec<Cause>,
    ) {
        match (part, self.schema.properties.get("status")) {
            (Part::Status, Some(schema)) if object.get("status").is_some() => {
                let old = old.map(|old| &old["status"]);
                causes.extend(check::check(schema, "status", &object["status"], old));
            }
            (Part::Status, _) => {}
            _ => causes.extend(check::check(&self.schema, "", object, old)),
        }
        if let Some(scale) = &self.scale {
            if part != Part::Status {
                check_replicas(&scale.replicas, object, causes);
            }
            check_replicas(&scale.existing, object, causes);
            if let Some(selector) = &scale.selector {
                check_type(selector, object, "".into(), causes);
            }
        }
        if part != Part::Status {
            embedded::check(&self.schema, object, &At::Root, causes);
        }
        let mut repeated = Vec::new();
        if let Some(old) = old {
            lists::check(&self.schema, old, &At::Root, &mut repeated);
        }
        // An object that was invalid before may stay so.
        if repeated.is_empty() {
            lists::check(&self.schema, object, &At::Root, causes);
        }
        if !self.schema.has_rules {
            return;
        }
        // The types of a value must be right for its rules.
        if causes.iter().any(is_blocking) {
            let why = "some validation rules were not checked because the object was invalid; correct \
                       the existing errors to complete validation";
            causes.push(Cause::invalid(check::NO_FIELD, &Value::Null, why));
        } else {
            {
                let budget = super::cel::Budget::new(rules::BUDGET);
                let checked =
                    Checked { value: object, old, is_unchanged: false, is_resource: true };
                rules::check(&self.schema, checked, &At::Root, &budget, causes);
            }
        }
    }
}
