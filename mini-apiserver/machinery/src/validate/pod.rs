//! Checks of pods and their containers.

use std::collections::BTreeSet;

use serde_json::Value;

use super::scope::{Function, Scope};
use super::{Errors, check_text, formats, items, metadata};
use crate::bounds::is_full;
use crate::decode::At;
use crate::{Cause, quantity, text_of};

pub const FUNCTIONS: &[(&str, Function)] = &[
    ("labels", |scope, errors| metadata::labels(scope.value, scope.at, errors)),
    ("mounts", mounts),
    ("port_reference", port_reference),
    ("probe", probe),
    ("requests", requests),
    ("succeeds_once", succeeds_once),
    ("variable_source", variable_source),
];

/// A container can only mount volumes of its pod, each path once.
fn mounts(scope: &Scope<'_>, errors: &mut Errors) {
    let at = At::Field(scope.at, "volumeMounts");
    let volumes = scope.names.get_or_init(|| {
        items(&scope.parent["volumes"]).map(|volume| text_of(volume, "name").to_string()).collect()
    });
    let mut paths = BTreeSet::new();
    for (index, mount) in items(&scope.value["volumeMounts"]).enumerate() {
        let at = At::Index(&at, index);
        if is_full(errors) {
            return;
        }
        if mount["name"] != "" && !volumes.contains(text_of(mount, "name")) {
            errors.push(Cause::not_found(At::Field(&at, "name").to_string(), &mount["name"]));
        }
        if !paths.insert(mount["mountPath"].as_str().unwrap_or_default()) {
            let at = At::Field(&at, "mountPath").to_string();
            errors.push(Cause::invalid(at, &mount["mountPath"], "must be unique"));
        }
    }
}

fn requests(scope: &Scope<'_>, errors: &mut Errors) {
    let amount = |value: &Value| quantity::nanos(value.as_str().unwrap_or_default()).unwrap_or(0);
    let limits = &scope.value["limits"];
    for kind in ["limits", "requests"] {
        let at = At::Field(scope.at, kind);
        for (name, value) in scope.value[kind].as_object().into_iter().flatten() {
            let limit = &limits[name];
            if amount(value) < 0 {
                let at = At::Key(&at, name).to_string();
                errors.push(Cause::invalid(at, value, "must be greater than or equal to 0"));
            }
            if kind == "requests" && limit.is_string() && amount(value) > amount(limit) {
                let limit = limit.as_str().unwrap_or_default();
                let why = format!("must be less than or equal to {name} limit of {limit}");
                errors.push(Cause::invalid(at.to_string(), value, &why));
            }
        }
    }
}

const HANDLERS: [&str; 4] = ["exec", "httpGet", "tcpSocket", "grpc"];

fn probe(scope: &Scope<'_>, errors: &mut Errors) {
    if scope.value.is_null() {
        return;
    }
    let mut handlers = HANDLERS.iter().filter(|name| !scope.value[**name].is_null());
    if handlers.next().is_none() {
        errors.push(Cause::required(scope.at.to_string(), "must specify a handler type"));
    }
    for second in handlers {
        let at = At::Field(scope.at, second).to_string();
        errors.push(Cause::forbidden(at, "may not specify more than 1 handler type"));
    }
}

/// A container that runs once is alive until a probe fails.
fn succeeds_once(scope: &Scope<'_>, errors: &mut Errors) {
    let threshold = &scope.value["successThreshold"];
    if threshold.as_i64().is_some_and(|threshold| threshold != 1) {
        let at = At::Field(scope.at, "successThreshold").to_string();
        errors.push(Cause::invalid(at, threshold, "must be 1"));
    }
}

/// A port is a number, or the name of a container port.
fn port_reference(scope: &Scope<'_>, errors: &mut Errors) {
    match scope.value {
        Value::Number(port) if port.as_i64().is_none_or(|port| !(1..=65_535).contains(&port)) => {
            let why = "must be between 1 and 65535, inclusive";
            errors.push(Cause::invalid(scope.at.to_string(), scope.value, why));
        }
        Value::String(name) => check_text(name, formats::port_name, scope.at, errors),
        _ => {}
    }
}

fn variable_source(scope: &Scope<'_>, errors: &mut Errors) {
    let Some(sources) = scope.value.as_object() else { return };
    let at = scope.at.to_string();
    if sources.is_empty() {
        let why = "must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef`, \
                   `secretKeyRef` or `fileKeyRef`";
        errors.push(Cause::invalid(at, &"".into(), why));
    } else if scope.parent["value"].as_str().is_some_and(|value| !value.is_empty()) {
        errors.push(Cause::invalid(
            at,
            &"".into(),
            "may not be specified when `value` is not empty",
        ));
    } else if sources.len() > 1 {
        let why = "may not have more than one field specified at a time";
        errors.push(Cause::invalid(at, &"".into(), why));
    }
}
