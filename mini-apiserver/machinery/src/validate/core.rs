//! Checks of configuration, events and other kinds that `data/rules` cannot express.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value};

use super::scope::{Function, Scope};
use super::{Errors, check_text, formats};
use crate::decode::At;
use crate::prepare::differs;
use crate::{Cause, entries, items, text_of};

/// The largest sum of the sizes of all values of a ConfigMap or a Secret, in bytes.
const DATA_MAX: usize = 1 << 20;
/// The largest sum of the sizes of the parameters of a class, in bytes.
const PARAMETERS_MAX: usize = 256 << 10;

pub const FUNCTIONS: &[(&str, Function)] = &[
    ("api_service_name", |scope| {
        let spec = &scope.parent["spec"];
        let name = format!("{}.{}", text_of(spec, "version"), text_of(spec, "group"));
        if scope.text() != name {
            let why = format!("must be `spec.version+\".\"+spec.group`: {name:?}");
            scope.invalid("", scope.value, &why);
        }
    }),
    ("audit_key", |scope| {
        // The name is the prefix of the key. A longer one is refused anyway.
        let name =
            Some(text_of(&scope.object["metadata"], "name")).filter(|name| name.len() <= 253);
        let key = format!("{}/{}", name.unwrap_or("a"), scope.text());
        check_text(&key, formats::qualified_name, scope.at, scope.errors);
    }),
    ("config_map_size", |scope| {
        let texts: usize = entries(&scope.value["data"]).map(|(_, value)| length(value)).sum();
        if texts + decoded_size(&scope.value["binaryData"]) > DATA_MAX {
            scope.add("[]", |at| Cause::too_long(at, DATA_MAX));
        }
    }),
    ("docker_config", docker_config),
    ("event_namespace", event_namespace),
    ("hand_size", hand_size),
    ("kept_affinity", kept_affinity),
    ("kept_drivers", kept_drivers),
    ("kept_role", kept_role),
    ("kept_scopes", |scope| {
        let set = |list| items(list).filter_map(Value::as_str).collect::<BTreeSet<_>>();
        if set(scope.old) != set(scope.value) {
            scope.invalid("", scope.value, "field is immutable");
        }
    }),
    ("parameters", |scope| {
        let size: usize = entries(scope.value).map(|(key, value)| key.len() + length(value)).sum();
        if size > PARAMETERS_MAX {
            scope.add("", |at| Cause::too_long(at, PARAMETERS_MAX));
        }
    }),
    ("same_source", |scope| {
        if differs(scope.value, &scope.parent["dataSource"], &["namespace"]) {
            scope.invalid("", &"spec.dataSource".into(), "must match dataSourceRef");
        }
    }),
    ("secret_keys", secret_keys),
    ("secret_size", |scope| {
        if decoded_size(scope.value) > DATA_MAX {
            scope.add("", |at| Cause::too_long(at, DATA_MAX));
        }
    }),
];

fn length(text: &Value) -> usize {
    text.as_str().map_or(0, str::len)
}

/// Base64 needs four characters for three bytes.
fn decoded_size(map: &Value) -> usize {
    let texts = entries(map).filter_map(|(_, value)| value.as_str());
    texts.map(|text| text.trim_end_matches('=').len() * 3 / 4).sum()
}

/// Some types of Secrets require certain keys.
fn secret_keys(scope: &mut Scope<'_>) {
    let (secret, data) = (scope.value, &scope.value["data"]);
    let keys: &[&str] = match text_of(secret, "type") {
        "kubernetes.io/dockercfg" => &[".dockercfg"],
        "kubernetes.io/dockerconfigjson" => &[".dockerconfigjson"],
        "kubernetes.io/tls" => &["tls.crt", "tls.key"],
        "kubernetes.io/basic-auth" if data["username"].is_null() && data["password"].is_null() => {
            &["username", "password"]
        }
        "kubernetes.io/ssh-auth" if text_of(data, "ssh-privatekey").is_empty() => {
            return scope.required("data[ssh-privatekey]", "");
        }
        "kubernetes.io/service-account-token" => {
            let name = "kubernetes.io/service-account.name";
            if text_of(&secret["metadata"]["annotations"], name).is_empty() {
                scope.required(format_args!("metadata.annotations[{name}]"), "");
            }
            &[]
        }
        _ => &[],
    };
    for key in keys.iter().filter(|key| data[**key].is_null()) {
        scope.required(format_args!("data[{key}]"), "");
    }
}

fn docker_config(scope: &mut Scope<'_>) {
    let bytes = STANDARD.decode(scope.text()).unwrap_or_default();
    // The message of the parser could quote the secret.
    if serde_json::from_slice::<Option<Map<String, Value>>>(&bytes).is_err() {
        let why =
            if bytes.is_empty() { "unexpected end of JSON input" } else { "not a JSON object" };
        scope.invalid("", &"<secret contents redacted>".into(), why);
    }
}

fn event_namespace(scope: &mut Scope<'_>) {
    let (about, own) = (scope.text(), text_of(&scope.parent["metadata"], "namespace"));
    // Events with a time in microseconds come from newer clients.
    let is_valid = match (about.is_empty(), scope.parent["eventTime"].is_null()) {
        (true, true) => own == "default",
        (true, false) => matches!(own, "default" | "kube-system"),
        (false, is_old) => !is_old || about == own,
    };
    if !is_valid {
        let about = about.into();
        scope.invalid("", &about, "does not match event.namespace");
    }
}

/// Checks what `events.k8s.io` demands of an Event beyond the rules of the core group. The events have
/// the form of that group.
pub fn newer_event(old: Option<&Value>, event: &Value) -> Errors {
    let mut errors = Errors::new();
    let invalid = |field: &str, why: &str| Cause::invalid(field, &"".into(), why);
    let series = &event["series"];
    if series.is_object() && old.is_none_or(|old| old["series"] != *series) {
        if series["count"].as_i64().unwrap_or(0) < 2 {
            errors.push(invalid("series.count", "should be at least 2"));
        }
        if series["lastObservedTime"].is_null() {
            errors.push(Cause::required("series.lastObservedTime", ""));
        }
    }
    let older = ["firstTimestamp", "lastTimestamp", "count", "source"];
    if let Some(old) = old {
        let others =
            ["involvedObject", "reason", "message", "type", "eventTime", "action", "related"];
        let fields =
            others.into_iter().chain(older).chain(["reportingComponent", "reportingInstance"]);
        for field in fields.filter(|field| old[field] != event[field]) {
            let name = field.replace("Component", "Controller");
            errors.push(Cause::invalid(name, &event[field], "field is immutable"));
        }
        return errors;
    }
    if event["eventTime"].is_null() {
        errors.push(Cause::required("eventTime", ""));
    } else if text_of(event, "reportingComponent").is_empty() {
        errors.push(Cause::required("reportingController", ""));
    } else {
        let at = At::Field(&At::Root, "reportingController");
        check_text(text_of(event, "reportingComponent"), formats::qualified_name, &at, &mut errors);
    }
    if let Some(name) = event["metadata"]["name"].as_str() {
        check_text(name, formats::subdomain, &At::Field(&At::Root, "metadata.name"), &mut errors);
    }
    if !matches!(text_of(event, "type"), "Normal" | "Warning") {
        errors.push(invalid("type", &format!("has invalid value: {}", text_of(event, "type"))));
    }
    let is_set = |value: &Value| value.as_object().map_or(!value.is_null(), |it| !it.is_empty());
    let set = older.into_iter().filter(|field| is_set(&event[field]));
    errors.extend(set.map(|field| invalid(field, "needs to be unset")));
    errors
}

/// The queues that a flow can use are chosen by a hash of 60 bits.
fn hand_size(scope: &mut Scope<'_>) {
    let [queues, size] = [&scope.parent["queues"], scope.value].map(|it| it.as_i64().unwrap_or(0));
    if size > queues {
        scope.invalid("", scope.value, &format!("should not be greater than queues ({queues})"));
    } else if ((queues as f64).log2() * size as f64).ceil() > 60.0 {
        let why = format!(
            "required entropy bits of deckSize {queues} and handSize {size} should not be greater than 60"
        );
        scope.invalid("", scope.value, &why);
    }
}

/// The node affinity of a volume can only move from the older labels to their successors.
fn kept_affinity(scope: &mut Scope<'_>) {
    let successors = [
        ("failure-domain.beta.kubernetes.io/", "topology.kubernetes.io/"),
        ("beta.kubernetes.io/instance-type", "node.kubernetes.io/instance-type"),
        ("beta.kubernetes.io/", "kubernetes.io/"),
    ];
    let [old, new] = [scope.old, scope.value].map(|affinity| {
        successors.iter().fold(affinity.to_string(), |text, (old, new)| text.replace(old, new))
    });
    if old != new {
        let why = "field is immutable, except for updating from beta label to GA";
        scope.invalid("", scope.value, why);
    }
}

fn kept_drivers(scope: &mut Scope<'_>) {
    let old: BTreeMap<_, _> = items(scope.old).map(|it| (text_of(it, "name"), it)).collect();
    for new in items(scope.value) {
        if old.get(text_of(new, "name")).is_some_and(|old| differs(old, new, &["allocatable"])) {
            scope.invalid("", new, "field is immutable");
        }
    }
}

fn kept_role(scope: &mut Scope<'_>) {
    let role = scope.value;
    if scope.old != role {
        // Clients see the fields of Go's internal type.
        let message = format!(
            "Invalid value: {{\"APIGroup\":{},\"Kind\":{},\"Name\":{}}}: cannot change roleRef",
            role["apiGroup"], role["kind"], role["name"]
        );
        scope.add("", |at| Cause::new("FieldValueInvalid", at, message));
    }
}
