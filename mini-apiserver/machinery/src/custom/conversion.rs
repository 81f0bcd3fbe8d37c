//! Checks `spec.conversion` of a definition. Messages name the fields of Kubernetes' internal type.

use serde_json::Value;

use crate::validate::formats;
use crate::{Cause, items, text_of};

const CLIENT: &str = "spec.conversion.webhookClientConfig";
const VERSIONS: &str = "spec.conversion.conversionReviewVersions";

/// Adds a cause for each fault of the conversion of a definition.
pub fn check(conversion: &Value, causes: &mut Vec<Cause>) {
    let (strategy, webhook) = (&conversion["strategy"], &conversion["webhook"]);
    let (client, versions) = (&webhook["clientConfig"], &webhook["conversionReviewVersions"]);
    if strategy != "Webhook" {
        let at = "spec.conversion.strategy";
        match text_of(conversion, "strategy") {
            "" if conversion.is_object() => causes.push(Cause::required(at, "")),
            "" | "None" => {}
            _ => causes.push(Cause::not_supported(at, strategy, &["None", "Webhook"])),
        }
        let set = [(CLIENT, client.is_object()), (VERSIONS, items(versions).next().is_some())];
        for (at, _) in set.into_iter().filter(|(_, is_set)| *is_set) {
            causes.push(Cause::forbidden(
                at,
                "should not be set when strategy is not set to Webhook",
            ));
        }
        return;
    }
    match (client["url"].as_str(), client.get("service")) {
        _ if client.is_null() => {
            causes.push(Cause::required(CLIENT, "required when strategy is set to Webhook"));
        }
        (Some(url), None) => check_url(url, causes),
        (None, Some(service)) => check_service(service, causes),
        _ => causes.push(Cause::required(CLIENT, "exactly one of url or service is required")),
    }
    if items(versions).next().is_none() {
        causes.push(Cause::required(VERSIONS, ""));
    } else if !items(versions).any(|version| version == "v1" || version == "v1beta1") {
        causes.push(Cause::invalid(VERSIONS, versions, "must include at least one of v1, v1beta1"));
    }
}

fn check_url(url: &str, causes: &mut Vec<Cause>) {
    let (url, fragment) = url.split_once('#').unwrap_or((url, ""));
    let (url, query) = url.split_once('?').unwrap_or((url, ""));
    let (scheme, rest) = url.split_once("://").unwrap_or(("", ""));
    let authority = rest.split('/').next().unwrap_or_default();
    let (user, host) = authority.rsplit_once('@').unwrap_or(("", authority));
    let form = "; desired format: https://host[/path]";
    let faults = [
        (
            !scheme.eq_ignore_ascii_case("https"),
            scheme,
            "'https' is the only allowed URL scheme",
            form,
        ),
        (host.is_empty(), host, "host must be specified", form),
        (!user.is_empty(), user, "user information is not permitted in the URL", ""),
        (!fragment.is_empty(), fragment, "fragments are not permitted in the URL", ""),
        (!query.is_empty(), query, "query parameters are not permitted in the URL", ""),
    ];
    for (_, part, why, form) in faults.into_iter().filter(|(is_wrong, ..)| *is_wrong) {
        causes.push(Cause::invalid(format!("{CLIENT}.url"), &part.into(), &format!("{why}{form}")));
    }
}

fn check_service(service: &Value, causes: &mut Vec<Cause>) {
    let at = |name: &str| format!("{CLIENT}.service.{name}");
    for name in ["name", "namespace"].into_iter().filter(|name| text_of(service, name).is_empty()) {
        causes.push(Cause::required(at(name), ""));
    }
    if service["port"].as_i64().is_some_and(|port| !(1..=65_535).contains(&port)) {
        let why = "port is not valid: must be between 1 and 65535, inclusive";
        causes.push(Cause::invalid(at("port"), &service["port"], why));
    }
    let path = text_of(service, "path");
    let fault = match path.strip_prefix('/') {
        _ if matches!(path, "" | "/") => None,
        None => Some("must start with a '/'".to_string()),
        Some(path) => {
            let mut segments = path.trim_suffix('/').split('/').enumerate();
            segments.find_map(|(index, segment)| match segment {
                "" => Some(format!("segment[{index}] may not be empty")),
                _ => Some(format!("segment[{index}]: {}", formats::subdomain(segment).first()?)),
            })
        }
    };
    causes.extend(fault.map(|why| Cause::invalid(at("path"), &service["path"], &why)));
}
