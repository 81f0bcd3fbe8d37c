//! Checks of configuration, claims and events.

use serde_json::Value;

use super::Errors;
use super::scope::{Function, Scope};
use crate::Cause;

/// The largest sum of the sizes of all values of a ConfigMap or a Secret, in bytes.
const DATA_MAX: usize = 1 << 20;

pub const FUNCTIONS: &[(&str, Function)] = &[
    ("config_map_size", config_map_size),
    ("event", event),
    ("secret_data", secret_data),
    ("secret_size", secret_size),
    ("storage", storage),
];

fn sizes(map: &Value) -> usize {
    let texts = map.as_object().into_iter().flatten().filter_map(|(_, value)| value.as_str());
    texts.map(str::len).sum()
}

fn config_map_size(scope: &Scope<'_>, errors: &mut Errors) {
    // Base64 needs four characters for three bytes.
    let size = sizes(&scope.value["data"]) + sizes(&scope.value["binaryData"]) / 4 * 3;
    if size > DATA_MAX {
        errors.push(Cause::too_long("[]", DATA_MAX));
    }
}

fn secret_size(scope: &Scope<'_>, errors: &mut Errors) {
    if sizes(&scope.value["data"]) / 4 * 3 > DATA_MAX {
        errors.push(Cause::too_long("data", DATA_MAX));
    }
}

/// Some types of Secrets require certain keys.
fn secret_data(scope: &Scope<'_>, errors: &mut Errors) {
    let keys: &[&str] = match scope.value.as_str().unwrap_or_default() {
        "kubernetes.io/dockercfg" => &[".dockercfg"],
        "kubernetes.io/dockerconfigjson" => &[".dockerconfigjson"],
        "kubernetes.io/ssh-auth" => &["ssh-privatekey"],
        "kubernetes.io/tls" => &["tls.crt", "tls.key"],
        "kubernetes.io/basic-auth" => {
            let data = &scope.parent["data"];
            if data["username"].is_null() && data["password"].is_null() {
                errors.push(Cause::required("data[username]", ""));
                errors.push(Cause::required("data[password]", ""));
            }
            &[]
        }
        "kubernetes.io/service-account-token" => {
            let name = "kubernetes.io/service-account.name";
            if scope.parent["metadata"]["annotations"][name].is_null() {
                errors.push(Cause::required(format!("metadata.annotations[{name}]"), ""));
            }
            &[]
        }
        _ => &[],
    };
    for key in keys.iter().filter(|key| scope.parent["data"][**key].is_null()) {
        errors.push(Cause::required(format!("data[{key}]"), ""));
    }
}

fn storage(scope: &Scope<'_>, errors: &mut Errors) {
    if scope.value["requests"]["storage"].is_null() {
        errors.push(Cause::required(format!("{}[storage]", scope.at), ""));
    }
}

/// Events with a time in microseconds come from newer clients, which have to fill more fields.
fn event(scope: &Scope<'_>, errors: &mut Errors) {
    let event = scope.value;
    let text = |value: &Value| value.as_str().unwrap_or_default().to_string();
    let (about, own) =
        (text(&event["involvedObject"]["namespace"]), text(&event["metadata"]["namespace"]));
    let is_valid = match (about.is_empty(), event["eventTime"].is_null()) {
        (true, true) => own == "default",
        (true, false) => matches!(own.as_str(), "default" | "kube-system"),
        (false, is_old) => !is_old || about == own,
    };
    if !is_valid {
        let value = &event["involvedObject"]["namespace"];
        let value = if value.is_null() { &Value::String(String::new()) } else { value };
        let why = "does not match event.namespace";
        errors.push(Cause::invalid("involvedObject.namespace", value, why));
    }
    if event["eventTime"].is_null() {
        return;
    }
    for (field, name) in [
        ("reportingComponent", "reportingController"),
        ("reportingInstance", "reportingInstance"),
        ("action", "action"),
        ("reason", "reason"),
    ] {
        if text(&event[field]).is_empty() {
            errors.push(Cause::required(name, ""));
        }
    }
    if !matches!(event["type"].as_str(), Some("Normal" | "Warning")) {
        errors.push(Cause::invalid("type", &"".into(), "has invalid value: "));
    }
}
