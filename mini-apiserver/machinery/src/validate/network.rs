//! Checks of services, addresses and webhook rules that `data/rules` cannot express.

use std::collections::BTreeSet;

use serde_json::Value;

use super::addresses::{self, Cidr, parse_ip};
use super::check_text;
use super::scope::{Function, Scope};
use crate::decode::At;
use crate::{Cause, items, text_of};

pub const FUNCTIONS: &[(&str, Function)] = &[
    ("cluster_ips", cluster_ips),
    ("exceptions", exceptions),
    ("families", families),
    ("padded_ranges", |scope| {
        for (index, range) in items(scope.value).filter_map(Value::as_str).enumerate() {
            check_text(range.trim(), addresses::cidr, &At::Index(scope.at, index), scope.errors);
        }
    }),
    ("port_numbers", port_numbers),
    ("source_ranges", |scope| {
        let text = scope.value.as_str().unwrap_or_default().trim();
        for range in text.split(',').filter(|_| !text.is_empty()) {
            check_text(range.trim(), addresses::cidr, scope.at, scope.errors);
        }
    }),
    ("wildcards", wildcards),
];

fn port_numbers(scope: &mut Scope<'_>) {
    let mut seen = BTreeSet::new();
    for (index, port) in items(scope.value).enumerate() {
        if !seen.insert((port["port"].as_i64(), text_of(port, "protocol"))) {
            // Clients see the fields of Go's internal type.
            let message = format!(
                "Duplicate value: {{\"Name\":\"\",\"Protocol\":{},\"AppProtocol\":null,\"Port\":{},\
                 \"TargetPort\":0,\"NodePort\":0}}",
                port["protocol"], port["port"]
            );
            scope.add(format_args!("[{index}]"), |at| {
                Cause::new("FieldValueDuplicate", at, message)
            });
        }
    }
}

/// A list of addresses or ranges has at most one of each family.
fn families(scope: &mut Scope<'_>) {
    let texts = items(scope.value).map(|item| item.as_str().unwrap_or(text_of(item, "ip")));
    let mut seen = BTreeSet::new();
    if !texts.into_iter().all(|text| seen.insert(text.contains(':'))) {
        scope.invalid("", scope.value, "may specify no more than one IP for each IP family");
    }
}

/// The addresses of a Service belong to its families, of which this cluster has only IPv4.
fn cluster_ips(scope: &mut Scope<'_>) {
    for (index, text) in items(scope.value).enumerate() {
        let Some(address) = text.as_str().and_then(parse_ip) else { continue };
        let suffix = format_args!("[{index}]");
        match scope.parent["ipFamilies"][index].as_str() {
            Some(family @ ("IPv4" | "IPv6")) if address.is_ipv4() != (family == "IPv4") => {
                let why =
                    format!("expected an {family} value as indicated by `ipFamilies[{index}]`");
                scope.invalid(suffix, text, &why);
            }
            None if address.is_ipv6() => {
                scope.invalid(suffix, scope.value, "IPv6 is not configured on this cluster");
            }
            _ => {}
        }
    }
}

fn exceptions(scope: &mut Scope<'_>) {
    let Some(whole) = Cidr::parse(text_of(scope.parent, "cidr")) else { return };
    for (index, text) in items(scope.value).enumerate() {
        let part = text.as_str().and_then(Cidr::parse);
        if part.is_some_and(|part| !whole.contains(part.address) || part.prefix <= whole.prefix) {
            scope.invalid(format_args!("[{index}]"), text, "must be a strict subset of `cidr`");
        }
    }
}

/// In the rule of a webhook, no resource follows a wildcard that covers it.
fn wildcards(scope: &mut Scope<'_>) {
    let names = || items(scope.value).filter_map(Value::as_str);
    let mut seen = BTreeSet::new();
    for (index, name) in names().enumerate() {
        let Some((resource, part)) = name.split_once('/') else { continue };
        for (a, b) in [(resource, "*"), ("*", part)].into_iter().filter(|it| seen.contains(it)) {
            let why = format!("if '{a}/{b}' is present, must not specify {name}");
            scope.invalid(format_args!("[{index}]"), &name.into(), &why);
        }
        seen.insert((resource, part));
    }
    if seen.contains(&("*", "*")) && names().count() > 1 {
        scope.invalid("", scope.value, "if '*/*' is present, must not specify other resources");
    }
    // Kubernetes looks only at the last one.
    let last = names().rfind(|name| !name.is_empty() && !name.contains('/'));
    if names().any(|name| name == "*") && last != Some("*") {
        let why = "if '*' is present, must not specify other resources without subresources";
        scope.invalid("", scope.value, why);
    }
}
