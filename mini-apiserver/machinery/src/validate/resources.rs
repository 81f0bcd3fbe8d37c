//! Checks of amounts of resources in containers, LimitRanges and quotas.

use std::collections::BTreeSet;

use serde_json::Value;

use super::formats::qualified_name;
use super::scope::{Function, Scope};
use crate::quantity::{self, ONE, amount};
use crate::{Cause, entries, items, quota, text_of};

pub const FUNCTIONS: &[(&str, Function)] = &[
    ("amounts", amounts),
    ("container_amounts", container_amounts),
    ("container_resource", |scope| {
        if let Some(why) = name_fault(scope.text(), Use::Container) {
            scope.invalid("", scope.value, &why);
        }
    }),
    ("limit", limit),
    ("pod_resources", pod_resources),
    ("quota_amounts", |scope| {
        names(scope, "", scope.value, Use::Quota);
        amounts(scope);
    }),
    ("quota_scopes", quota_scopes),
    ("requests", requests),
];

const COMPUTE: [&str; 3] = ["cpu", "memory", "ephemeral-storage"];

/// Where the name of a resource stands.
#[derive(Clone, Copy, PartialEq)]
enum Use {
    Container,
    Quota,
    Any,
}

fn is_huge(name: &str) -> bool {
    name.starts_with("hugepages-")
}

fn is_native(name: &str) -> bool {
    !name.contains('/') || name.contains("kubernetes.io/")
}

fn is_extended(name: &str) -> bool {
    !is_native(name)
        && !name.starts_with("requests.")
        && qualified_name(&format!("requests.{name}")).is_empty()
}

/// Whether a request can be below its limit.
fn is_elastic(name: &str) -> bool {
    is_native(name) && !is_huge(name)
}

/// Whether a quota counts this without `count/`.
fn is_counted(name: &str) -> bool {
    quota::COUNTED.contains(&name)
        || matches!(name, "services.loadbalancers" | "services.nodeports")
}

fn is_of_quota(name: &str) -> bool {
    let (kind, rest) = name.split_once('.').unwrap_or(("", name));
    is_counted(name)
        || name == "requests.storage"
        || is_huge(name)
        || kind == "requests" && is_huge(rest)
        || matches!(kind, "" | "requests" | "limits") && COMPUTE.contains(&rest)
}

fn name_fault(name: &str, place: Use) -> Option<String> {
    let is_short = !name.contains('/');
    let why = match place {
        _ if COMPUTE.contains(&name) => return None,
        _ if !qualified_name(name).is_empty() => return qualified_name(name).pop(),
        _ if is_short && !is_of_quota(name) && name != "storage" => {
            "must be a standard resource type or fully qualified"
        }
        Use::Container if is_short && !is_huge(name) => {
            "must be a standard resource for containers"
        }
        Use::Container if !is_native(name) && !is_extended(name) => {
            "doesn't follow extended resource name standard"
        }
        Use::Quota if name == "storage" => "must be a standard resource for quota",
        _ => return None,
    };
    Some(why.to_string())
}

fn names(scope: &mut Scope<'_>, field: &str, amounts: &Value, place: Use) {
    for (name, _) in entries(amounts) {
        if let Some(why) = name_fault(name, place) {
            scope.invalid(format_args!("{field}[{name}]"), &name.as_str().into(), &why);
        }
    }
}

fn amounts(scope: &mut Scope<'_>) {
    for (name, value) in entries(scope.value) {
        if amount(value) < 0 {
            scope.invalid(format_args!("[{name}]"), value, "must be greater than or equal to 0");
        }
        if amount(value) % ONE != 0 && (is_counted(name) || is_extended(name)) {
            scope.invalid(format_args!("[{name}]"), value, "must be an integer");
        }
    }
}

fn container_amounts(scope: &mut Scope<'_>) {
    names(scope, "", scope.value, Use::Container);
    amounts(scope);
    for (name, value) in entries(scope.value) {
        let Some(page) = name.strip_prefix("hugepages-") else { continue };
        let page = quantity::nanos(page).ok().filter(|page| *page > 0 && page % ONE == 0);
        if page.is_none_or(|page| amount(value) % page != 0) {
            let why = format!("{} is not positive integer multiple of {name}", text(value));
            scope.invalid(format_args!("[{name}]"), value, &why);
        }
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Compares the requests of a container with its limits.
fn requests(scope: &mut Scope<'_>) {
    let (requests, limits) = (&scope.value["requests"], &scope.value["limits"]);
    for (name, request) in entries(requests) {
        let Some(limit) = limits.get(name) else {
            if !is_elastic(name) {
                scope.required(".limits", "Limit must be set for non overcommitable resources");
            }
            continue;
        };
        let relation = match is_elastic(name) {
            true if amount(request) > amount(limit) => "less than or equal to",
            false if amount(request) != amount(limit) => "equal to",
            _ => continue,
        };
        let why = format!("must be {relation} {name} limit of {}", text(limit));
        scope.invalid(".requests", request, &why);
    }
    let names = || entries(requests).chain(entries(limits)).map(|(name, _)| name.as_str());
    if names().any(is_huge) && !names().any(|name| matches!(name, "cpu" | "memory")) {
        scope.forbidden("", "HugePages require cpu or memory");
    }
}

/// The resources of a whole pod have to cover those of its containers.
fn pod_resources(scope: &mut Scope<'_>) {
    let (spec, resources) = (scope.parent, scope.value);
    for kind in ["limits", "requests"] {
        let sums = crate::pod_resources::container_sums(spec, kind);
        for (name, value) in entries(&resources[kind]) {
            let suffix = format_args!(".{kind}[{name}]");
            if !matches!(name.as_str(), "cpu" | "memory") && !is_huge(name) {
                let (name, known) = (name.as_str().into(), ["cpu", "hugepages-", "memory"]);
                scope.add(suffix, |at| Cause::not_supported(at, &name, &known));
            }
            let sum = sums.get(name).filter(|sum| **sum > amount(value));
            if let Some(sum) = sum.filter(|_| kind == "requests" || is_huge(name)) {
                let sum = quantity::write_like(*sum, text(value));
                let why =
                    format!("must be greater than or equal to aggregate container {kind} of {sum}");
                scope.invalid(suffix, value, &why);
            }
        }
    }
    for (index, container) in items(&spec["containers"]).enumerate() {
        for (name, value) in entries(&container["resources"]["limits"]) {
            let limit = resources["limits"].get(name);
            if let Some(limit) = limit.filter(|limit| amount(value) > amount(limit)) {
                let why = format!("must be less than or equal to pod limits of {}", text(limit));
                scope.invalid(format_args!(".containers[{index}][{name}].limits"), value, &why);
            }
        }
    }
}

/// The amounts in an item of a LimitRange have to be in order.
fn limit(scope: &mut Scope<'_>) {
    let item = scope.value;
    let is_of_pods = matches!(text_of(item, "type"), "Pod" | "Container");
    for field in ["max", "min", "default", "defaultRequest", "maxLimitRequestRatio"] {
        let place = if is_of_pods { Use::Container } else { Use::Any };
        names(scope, &format!(".{field}"), &item[field], place);
    }
    for (low, high, blamed, words) in [
        ("min", "max", "min", ["min", "max"]),
        ("min", "defaultRequest", "defaultRequest", ["min", "default request"]),
        ("defaultRequest", "max", "defaultRequest", ["default request", "max"]),
        ("defaultRequest", "default", "defaultRequest", ["default request", "default limit"]),
        ("min", "default", "default", ["min", "default"]),
        ("default", "max", "default", ["default", "max"]),
    ] {
        for (name, value) in entries(&item[low]) {
            let Some(bound) = item[high].get(name) else { continue };
            let (values, [first, second]) = ((text(value), text(bound)), words);
            let why = if amount(value) > amount(bound) {
                format!("{first} value {} is greater than {second} value {}", values.0, values.1)
            } else if second == "default limit"
                && !is_elastic(name)
                && amount(value) < amount(bound)
            {
                let (request, limit) = values;
                format!(
                    "default value {limit} must equal to defaultRequest value {request} in {name}"
                )
            } else {
                continue;
            };
            scope.invalid(format_args!(".{blamed}[{name}]"), &item[blamed][name], &why);
        }
    }
    for (name, ratio) in entries(&item["maxLimitRequestRatio"]) {
        let [min, max] = ["min", "max"].map(|field| item[field].get(name).map(amount));
        let widest = min.zip(max).map(|(min, max)| max as f64 / min as f64);
        let why = match widest {
            _ if amount(ratio) < ONE => "less than 1".to_string(),
            Some(widest) if amount(ratio) as f64 / ONE as f64 > widest => {
                format!("greater than max/min = {widest:.6}")
            }
            _ => continue,
        };
        let why = format!("ratio {} is {why}", text(ratio));
        scope.invalid(format_args!(".maxLimitRequestRatio[{name}]"), ratio, &why);
    }
}

/// The scopes of a quota, or the expressions of its selector, have to fit its resources.
fn quota_scopes(scope: &mut Scope<'_>) {
    let names = items(scope.value).map(|item| item.as_str().unwrap_or(text_of(item, "scopeName")));
    let names: BTreeSet<&str> = names.collect();
    let fits = |name: &str, resource: &str| {
        let compute = resource.rsplit('.').next().is_some_and(|it| matches!(it, "cpu" | "memory"));
        match name {
            "BestEffort" => resource == "pods",
            "VolumeAttributesClass" => {
                matches!(resource, "persistentvolumeclaims" | "requests.storage")
            }
            _ => resource == "pods" || compute,
        }
    };
    for name in names.iter().filter(|name| quota::SCOPES.contains(name)) {
        let mut hard = entries(&scope.parent["hard"]);
        if hard.any(|(resource, _)| is_of_quota(resource) && !fits(name, resource)) {
            scope.invalid("", scope.value, "unsupported scope applied to resource");
        }
    }
    let has_both = |name: &str| names.contains(name) && names.contains(&*format!("Not{name}"));
    if has_both("BestEffort") || has_both("Terminating") {
        scope.invalid("", scope.value, "conflicting scopes");
    }
}
