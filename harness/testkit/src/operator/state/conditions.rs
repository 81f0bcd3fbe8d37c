//! Reads an object's health from its conditions and its phase.

use apimachinery::items;
use mini_apiserver::rest_client::accessors::text;
use serde_json::Value;

use crate::text::abridge;

/// The ends of the names of conditions that should be true, and of those that should be false.
const GOOD: [&str; 7] =
    ["Ready", "Available", "Synced", "Reconciled", "Success", "Succeeded", "Healthy"];
const BAD: [&str; 5] = ["Degraded", "Failed", "Failure", "Error", "Stalled"];
/// The fields of a status that have a state, and the beginnings of the states that are unfinished or broken.
const STATES: [&str; 4] = ["phase", "state", "status", "health"];
const UNHEALTHY: [&str; 13] = [
    "pending",
    "creating",
    "initializing",
    "provisioning",
    "progressing",
    "waiting",
    "unknown",
    "notready",
    "unready",
    "unhealthy",
    "degraded",
    "fail",
    "error",
];

/// Returns whether a condition with this status is bad.
pub(crate) fn is_bad(kind: &str, status: &str) -> bool {
    let has = |ends: &[&str]| !kind.contains("Not") && ends.iter().any(|it| kind.ends_with(it));
    (has(&GOOD) && status == "False") || (has(&BAD) && status == "True")
}

/// Returns whether a compared value says by the conventions of Kubernetes that its object is unfinished or broken.
pub(crate) fn is_unhealthy(place: &str, value: &Value) -> bool {
    let Some(below) = place.strip_prefix("/status/") else { return false };
    let mut steps = below.rsplit('/');
    let (name, parent) = (steps.next().unwrap_or_default(), steps.next().unwrap_or_default());
    match value {
        Value::Bool(is_ready) => name == "ready" && !is_ready,
        Value::String(status) if steps.next() == Some("conditions") => {
            name == "status"
                && (is_bad(parent, status) || (status == "Unknown" && is_bad(parent, "False")))
        }
        Value::String(state) if STATES.contains(&name) => {
            UNHEALTHY.iter().any(|it| state.to_lowercase().starts_with(it))
        }
        _ => false,
    }
}

/// Returns the first bad condition of an object. With `waits_for_pods`, it need not be ready.
pub(crate) fn bad_condition(object: &Value, waits_for_pods: bool) -> Option<&Value> {
    items(&object["status"]["conditions"]).find(|condition| {
        let kind = text(condition, "/type");
        is_bad(kind, text(condition, "/status"))
            && !(waits_for_pods && GOOD[..2].iter().any(|it| kind.ends_with(it)))
    })
}

/// Returns `TYPE=STATUS` with the reason and the message.
pub(crate) fn describe_condition(condition: &Value) -> String {
    format!("{}={}{}", text(condition, "/type"), text(condition, "/status"), reason(condition))
}

/// Returns a condition's reason and message, each after a colon.
pub(crate) fn reason(condition: &Value) -> String {
    let parts = ["/reason", "/message"].into_iter().map(|it| text(condition, it));
    parts.filter(|it| !it.is_empty()).map(|it| format!(": {}", abridge(it, 160))).collect()
}
