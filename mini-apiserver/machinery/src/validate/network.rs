//! Checks of services and ingresses.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::scope::{Function, Scope};
use super::{Errors, check_text, formats, items};
use crate::bounds::is_full;
use crate::decode::At;
use crate::prepare::needs_node_ports;
use crate::{Cause, text_of};

pub const FUNCTIONS: &[(&str, Function)] = &[
    ("backend_port", backend_port),
    ("external_name", external_name),
    ("ingress", ingress),
    ("ingress_host", ingress_host),
    ("ingress_path", ingress_path),
    ("service_ports", service_ports),
];

fn service_ports(scope: &Scope<'_>, errors: &mut Errors) {
    let spec = scope.parent;
    let ports: Vec<&Value> = items(scope.value).collect();
    let needs_ports = spec["type"] != "ExternalName" && spec["clusterIP"] != "None";
    if ports.is_empty() && needs_ports {
        errors.push(Cause::required(scope.at.to_string(), ""));
    }
    let has_node_ports = needs_node_ports(spec);
    let (mut names, mut numbers) = (BTreeSet::new(), BTreeSet::new());
    for (index, port) in ports.iter().enumerate() {
        if is_full(errors) {
            return;
        }
        let at = At::Index(scope.at, index);
        let name_at = At::Field(&at, "name");
        match port["name"].as_str().unwrap_or_default() {
            "" if ports.len() > 1 => errors.push(Cause::required(name_at.to_string(), "")),
            "" => {}
            name => {
                check_text(name, formats::label, &name_at, errors);
                if !names.insert(name) {
                    errors.push(Cause::duplicate(name_at.to_string(), &port["name"]));
                }
            }
        }
        if !port["nodePort"].is_null() && !has_node_ports {
            let kind = spec["type"].as_str().unwrap_or_default();
            let why = format!("may not be used when `type` is '{kind}'");
            errors.push(Cause::forbidden(At::Field(&at, "nodePort").to_string(), &why));
        }
        if !numbers.insert((port["port"].as_i64(), text_of(port, "protocol"))) {
            // Clients see the fields of Go's internal type.
            let mut cause = Cause::duplicate(at.to_string(), &Value::Null);
            cause.message = format!(
                "Duplicate value: {{\"Name\":\"\",\"Protocol\":{},\"AppProtocol\":null,\"Port\":{},\
                 \"TargetPort\":0,\"NodePort\":0}}",
                port["protocol"], port["port"]
            );
            errors.push(cause);
        }
    }
}

fn external_name(scope: &Scope<'_>, errors: &mut Errors) {
    if scope.parent["type"] != "ExternalName" {
        return;
    }
    match scope.value.as_str().unwrap_or_default().trim_end_matches('.') {
        "" => errors.push(Cause::required(scope.at.to_string(), "")),
        name => check_text(name, formats::subdomain, scope.at, errors),
    }
}

fn ingress(scope: &Scope<'_>, errors: &mut Errors) {
    if scope.value["rules"].is_null() && scope.value["defaultBackend"].is_null() {
        let why = "either `defaultBackend` or `rules` must be specified";
        errors.push(Cause::invalid(scope.at.to_string(), &json!([]), why));
    }
}

fn ingress_host(scope: &Scope<'_>, errors: &mut Errors) {
    let host = scope.value.as_str().unwrap_or_default();
    if !host.is_empty() {
        check_text(host.strip_prefix("*.").unwrap_or(host), formats::subdomain, scope.at, errors);
    }
}

fn ingress_path(scope: &Scope<'_>, errors: &mut Errors) {
    let needs_path = matches!(scope.parent["pathType"].as_str(), Some("Exact" | "Prefix"));
    let path = scope.value.as_str().unwrap_or_default();
    if (needs_path || !path.is_empty()) && !path.starts_with('/') {
        errors.push(Cause::invalid(scope.at.to_string(), &path.into(), "must be an absolute path"));
    }
}

fn backend_port(scope: &Scope<'_>, errors: &mut Errors) {
    let (name, number) = (&scope.value["name"], &scope.value["number"]);
    let at = scope.at.to_string();
    match (name.is_null(), number.is_null()) {
        (true, true) => errors.push(Cause::required(at, "port name or number is required")),
        (false, false) => {
            errors.push(Cause::invalid(at, scope.value, "cannot set both port name & port number"));
        }
        _ => {}
    }
}
