//! Recognises a broken installation, and a change that the operator has explicitly refused.

use std::collections::BTreeMap;

use apimachinery::items;
use mini_apiserver::rest_client::accessors::text;
use serde_json::Value;

use super::input::Sample;
use crate::operator::compare::end_state::EndState;
use crate::operator::state::conditions::{bad_condition, describe_condition, is_unhealthy};
use crate::text::{abridge, without_random};

const MESSAGE_MAX: usize = 200;
/// The ends of the condition types with which operators accept a spec, and with which they reject one.
const ACCEPTING: [&str; 5] = ["Valid", "Validated", "Accepted", "Applied", "Supported"];
const REJECTING: [&str; 5] = ["Invalid", "Rejected", "Refused", "Unsupported", "Blocked"];
/// Phrases that make a complaint a refusal, and phrases that show an internal error in spite of them.
const REFUSING: [&str; 22] = [
    "valid",
    "accept",
    "applied",
    "support",
    "reject",
    "refus",
    "block",
    "allow",
    "permit",
    "forbid",
    "denied",
    "immutable",
    "cannot",
    "can not",
    "can't",
    "possible",
    "must",
    "require",
    "ignor",
    "shrink",
    "downgrad",
    "spec.",
];
const INTERNAL: [&str; 5] =
    ["panic", "runtime error", "nil pointer", "already exists", "cannot be fulfilled"];

/// Returns the workloads and pods that do not run.
pub(crate) fn unready(state: &EndState) -> Vec<String> {
    let has_nodes = state.objects.list("nodes").next().is_some();
    let is_unready = |key: &str, object: &Value| {
        let status = &object["status"];
        let count = |it: &Value| it.as_u64().unwrap_or(0);
        match key.split('/').next() {
            Some("deployments" | "statefulsets") => {
                count(&status["replicas"]) < count(&object["spec"]["replicas"])
            }
            Some("pods") => {
                status["phase"] != "Succeeded"
                    && !items(&status["conditions"])
                        .any(|it| it["type"] == "Ready" && it["status"] == "True")
            }
            _ => false,
        }
    };
    let found = state.written().filter(|(key, it)| has_nodes && is_unready(key, it.value()));
    found.map(|(key, _)| without_random(key)).collect()
}

/// Returns what the operator holds against a custom resource, in its status or in warning Events. The keys are the
/// texts without generated names.
fn complaints(sample: &Sample, state: &EndState) -> BTreeMap<String, String> {
    let Some(object) = state.objects.get(&sample.key) else { return BTreeMap::new() };
    let rejects = |it: &&Value| {
        let is = |ends: &[&str], status: &str| {
            it["status"] == status && ends.iter().any(|end| text(it, "/type").ends_with(end))
        };
        is(&ACCEPTING, "False") || is(&REJECTING, "True")
    };
    let conditions =
        items(&object["status"]["conditions"]).filter(rejects).chain(bad_condition(object, false));
    let fields = object["status"].as_object().into_iter().flatten().filter(|(name, value)| {
        let is_error = name.to_lowercase().contains("error")
            && value.as_str().is_some_and(|it| !it.is_empty());
        is_error
            || REJECTING.iter().any(|it| **value == *it)
            || is_unhealthy(&format!("/status/{name}"), value)
    });
    let events = state.objects.list("events").filter(|it| it["type"] == "Warning");
    let events = events.filter(|it| it["involvedObject"]["uid"] == object["metadata"]["uid"]);
    // A write conflict says nothing about the spec.
    let events = events.filter(|it| !text(it, "/message").contains("the object has been modified"));
    (conditions.map(describe_condition))
        .chain(fields.map(|(name, value)| format!(".status.{name} is {value}")))
        .chain(events.map(|it| format!("{}: {}", text(it, "/reason"), text(it, "/message").trim())))
        .map(|it| (without_random(&it), abridge(&it, MESSAGE_MAX)))
        .collect()
}

/// Returns a complaint which says outright that a field cannot change, unless both `others` have it too.
pub(crate) fn immutability(
    sample: &Sample,
    state: &EndState,
    others: [&EndState; 2],
) -> Option<String> {
    let phrases = ["immutable", "cannot be changed", "cannot be modified", "cannot be updated"];
    let others = others.map(|it| complaints(sample, it));
    let found = complaints(sample, state).into_iter().find(|(key, _)| {
        let message = key.to_lowercase();
        phrases.iter().any(|it| message.contains(*it))
            && !others.iter().all(|it| it.contains_key(key))
    });
    found.map(|it| it.1)
}

/// Returns a complaint of the operator that `state` has and `usual` lacks.
pub(crate) fn new_complaint(sample: &Sample, state: &EndState, usual: &EndState) -> Option<String> {
    let usual = complaints(sample, usual);
    complaints(sample, state).into_iter().find(|(key, _)| !usual.contains_key(key)).map(|it| it.1)
}

/// Returns a complaint that refuses a change. A hang or an internal error also sets `Ready=False`, so the complaint
/// must be worded as a refusal, unless the operator objects to the value in a `fresh` installation too.
pub(crate) fn refusal(
    sample: &Sample,
    after: &EndState,
    before: &EndState,
    fresh: &EndState,
) -> Option<String> {
    let is_unusable = new_complaint(sample, fresh, before).is_some();
    let known = complaints(sample, before);
    let found = complaints(sample, after).into_iter().find(|(key, _)| {
        let message = key.to_lowercase();
        let has = |phrases: &[&str]| phrases.iter().any(|it| message.contains(*it));
        !known.contains_key(key) && (is_unusable || has(&REFUSING)) && !has(&INTERNAL)
    });
    found.map(|it| it.1)
}

#[test]
fn hang_or_internal_error_is_not_a_refusal() {
    use crate::operator::compare::end_state::tests::state;
    let (key, object) = ("example.com/as/d/a".to_owned(), Value::Null);
    let sample =
        Sample { object, key, name: String::new(), path: String::new(), schema: Value::Null };
    let with = |status: &str, message: &str| {
        let ready = serde_json::json!({ "type": "Ready", "status": status, "message": message });
        state([(sample.key.clone(), serde_json::json!({ "status": { "conditions": [ready] } }))])
    };
    let healthy = with("True", "");
    // The verdicts if a fresh installation is healthy, and if it has the same complaint.
    for (message, expected) in [
        ("volumes cannot get smaller", [true, true]),
        ("scaling down is not supported", [true, true]),
        ("no such bucket", [false, true]),
        ("upgrade in progress", [false, true]),
        ("runtime error: invalid memory address", [false, false]),
        ("cannot create the ConfigMap: it already exists", [false, false]),
    ] {
        let after = with("False", message);
        let found =
            [&healthy, &after].map(|fresh| refusal(&sample, &after, &healthy, fresh).is_some());
        assert_eq!(found, expected, "{message}");
    }
}

#[test]
fn only_a_new_warning_about_immutability_is_an_outright_refusal() {
    use serde_json::json;

    use crate::operator::compare::end_state::tests::state;
    let (key, object) = ("example.com/as/d/a".to_owned(), json!({ "metadata": { "uid": "1" } }));
    let sample =
        Sample { object, key, name: String::new(), path: String::new(), schema: Value::Null };
    let [fixed, slow] = ["ImmutableField", "SlowRollout"].map(|reason| {
        let event =
            json!({ "type": "Warning", "reason": reason, "involvedObject": { "uid": "1" } });
        state([(sample.key.clone(), sample.object.clone()), ("events/d/a.1".to_owned(), event)])
    });
    assert!(immutability(&sample, &fixed, [&fixed, &slow]).is_some());
    assert!(immutability(&sample, &fixed, [&fixed, &fixed]).is_none());
    assert!(immutability(&sample, &slow, [&fixed, &fixed]).is_none());
}
