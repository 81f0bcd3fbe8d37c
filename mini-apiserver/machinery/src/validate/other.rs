//! Checks of the groups without a module of their own.

use serde_json::Value;

use super::Errors;
use super::scope::{Function, Scope};
use crate::Cause;

/// The highest priority of a class that a user can create.
const PRIORITY_MAX: i64 = 1_000_000_000;

pub const FUNCTIONS: &[(&str, Function)] = &[
    ("budget", budget),
    ("policy_rule", policy_rule),
    ("priority", priority),
    ("share", share),
    ("subject_namespace", subject_namespace),
];

fn budget(scope: &Scope<'_>, errors: &mut Errors) {
    if !scope.value["minAvailable"].is_null() && !scope.value["maxUnavailable"].is_null() {
        let why = "minAvailable and maxUnavailable cannot be both set";
        errors.push(Cause::invalid(scope.at.to_string(), scope.value, why));
    }
}

/// A number of pods, or a percentage.
fn share(scope: &Scope<'_>, errors: &mut Errors) {
    let why = match scope.value {
        Value::Number(number) if number.as_i64().is_some_and(|number| number < 0) => {
            "must be greater than or equal to 0"
        }
        Value::String(text) => match text.strip_suffix('%').map(str::parse::<u32>) {
            Some(Ok(0..=100)) => return,
            Some(Ok(_)) => "must not be greater than 100%",
            _ => {
                "a valid percent string must be a numeric string followed by an ending '%' (e.g. \
                 '1%',  or '93%', regex used for validation is '[0-9]+%')"
            }
        },
        _ => return,
    };
    errors.push(Cause::invalid(scope.at.to_string(), scope.value, why));
}

fn policy_rule(scope: &Scope<'_>, errors: &mut Errors) {
    let rule = scope.value;
    let at = |field: &str| format!("{}.{field}", scope.at);
    if !rule["nonResourceURLs"].is_null() {
        if !(rule["apiGroups"].is_null() && rule["resources"].is_null()) {
            let why = "rules cannot apply to both regular resources and non-resource URLs";
            errors.push(Cause::invalid(at("nonResourceURLs"), &rule["nonResourceURLs"], why));
        }
        return;
    }
    if rule["apiGroups"].is_null() {
        let why = "resource rules must supply at least one api group";
        errors.push(Cause::required(at("apiGroups"), why));
    }
    if rule["resources"].is_null() {
        let why = "resource rules must supply at least one resource";
        errors.push(Cause::required(at("resources"), why));
    }
}

fn subject_namespace(scope: &Scope<'_>, errors: &mut Errors) {
    if scope.parent["kind"] == "ServiceAccount" && scope.value.is_null() {
        errors.push(Cause::required(scope.at.to_string(), ""));
    }
}

fn priority(scope: &Scope<'_>, errors: &mut Errors) {
    let name = scope.parent["metadata"]["name"].as_str().unwrap_or_default();
    let is_system = matches!(name, "system-node-critical" | "system-cluster-critical");
    if name.starts_with("system-") && !is_system {
        let why = "priority class names with 'system-' prefix are reserved for system use only";
        errors.push(Cause::forbidden("metadata.name", why));
    }
    if !is_system && scope.value.as_i64().unwrap_or(0) > PRIORITY_MAX {
        let why = format!("maximum allowed value of a user defined priority is {PRIORITY_MAX}");
        errors.push(Cause::forbidden("value", &why));
    }
}
