//! Recognises the differences that only record that a change has happened.

use serde_json::Value;

use crate::operator::compare::end_state::{Difference, Kind};
use crate::operator::compare::history::is_new_error;
use crate::operator::state::fields::{mentions, text, words};
use crate::operator::state::objects::without_group;

/// The prefixes of the annotations in which Kubernetes' controllers keep their own state.
const CONTROLLERS: [&str; 5] = [
    "deployment.kubernetes.io~1",
    "batch.kubernetes.io~1",
    "endpoints.kubernetes.io~1",
    "pv.kubernetes.io~1",
    "volume.kubernetes.io~1",
];
/// The status fields that say whether the operator has finished.
const PROGRESS: [&str; 4] = ["phase", "state", "status", "observedGeneration"];
/// Words in the names of status fields that should be zero, false or empty.
const TROUBLE: [&str; 20] = [
    "not",
    "unavailable",
    "unready",
    "unhealthy",
    "unreachable",
    "degraded",
    "failed",
    "failing",
    "failure",
    "broken",
    "lost",
    "stalled",
    "error",
    "pending",
    "missing",
    "stuck",
    "stale",
    "lag",
    "updating",
    "upgrading",
];
/// Words in the names of status fields that describe the present, so that no other value is right.
const PRESENT: [&str; 10] = [
    "replica",
    "ready",
    "available",
    "healthy",
    "member",
    "size",
    "endpoint",
    "address",
    "url",
    "port",
];
/// Words in the names of status fields that describe or identify the latest operation.
const NARRATIVE: [&str; 11] = [
    "message",
    "reason",
    "note",
    "description",
    "action",
    "operation",
    "event",
    "change",
    "id",
    "hash",
    "revision",
];

/// Stems of the words with which a counter or a flag records past work.
const WORK: [&str; 20] = [
    "last",
    "previous",
    "appl",
    "chang",
    "complet",
    "config",
    "edit",
    "finish",
    "generation",
    "migrat",
    "reconcil",
    "resiz",
    "restart",
    "roll",
    "scal",
    "succe",
    "sync",
    "updat",
    "upgrad",
    "version",
];

/// Returns whether a Kubernetes controller, and not the operator, is responsible for a difference.
pub(super) fn is_by_controller(difference: &Difference, objects: &[&Value]) -> bool {
    let annotation = difference.place().and_then(|it| it.strip_prefix("/metadata/annotations/"));
    // The controller copies a Deployment's annotations to its ReplicaSet, and never removes one.
    let is_copy = difference.group.starts_with("replicasets/")
        && objects.iter().any(|it| it["metadata"]["ownerReferences"][0]["kind"] == "Deployment");
    annotation.is_some_and(|name| is_copy || CONTROLLERS.iter().any(|it| name.starts_with(it)))
}

/// Returns whether a difference is an annotation or a status that reports nothing lost, unfinished or worse.
pub(super) fn is_note(difference: &Difference) -> bool {
    let Kind::Field { place, actual, expected } = &difference.kind else { return false };
    if actual.is_empty() || difference.is_unhealthy() || is_new_error(difference) {
        return false;
    }
    if !place.starts_with("/status/") {
        return place.contains("/metadata/annotations/");
    }
    let name = place.rsplit('/').next().unwrap_or_default();
    let is_progress = PROGRESS.contains(&name) && !expected.is_empty();
    let is_builtin = difference.group == without_group(&difference.group);
    // A condition's status has the name of its type.
    !is_progress && (is_builtin || is_no_worse(place.trim_end_matches("/status"), actual, expected))
}

fn is_no_worse(place: &str, actual: &[Value], expected: &[Value]) -> bool {
    if mentions(place, &TROUBLE) {
        return actual.iter().all(is_zero);
    }
    match (actual, expected) {
        // No list has every name for trouble, so an unknown counter or flag must stay at zero.
        ([new], _) if is_raised(new) && expected.iter().all(is_zero) && !records_work(place) => {
            false
        }
        (_, []) => true,
        _ if mentions(place, &PRESENT) => false,
        ([new], [_]) if is_zero(new) => false,
        ([new], [old]) => {
            is_zero(old) || mentions(place, &NARRATIVE) || has_grown(&text(new), &text(old))
        }
        _ => actual.len() > expected.len() && expected.iter().all(|it| actual.contains(it)),
    }
}

fn is_raised(value: &Value) -> bool {
    !is_zero(value) && (value.is_number() || value == true || value == "True")
}

fn records_work(place: &str) -> bool {
    mentions(place, &NARRATIVE)
        || words(place).iter().any(|word| WORK.iter().any(|stem| word.starts_with(stem)))
}

fn is_zero(value: &Value) -> bool {
    ["", "0", "false", "False"].contains(&text(value).as_str())
}

/// Returns whether two texts differ only in a counter at their end, which is higher in `new`.
fn has_grown(new: &str, old: &str) -> bool {
    let prefix = old.trim_end_matches(|it: char| it.is_ascii_digit());
    let [new, old] = [new, old].map(|it| it.strip_prefix(prefix)?.parse::<u64>().ok());
    old.is_some() && new > old
}

#[test]
fn status_that_got_worse_is_not_a_note() {
    use serde_json::json;
    for (name, expected, actual, is_history) in [
        ("readyReplicas", json!([3]), json!([0]), false),
        ("shards", json!([3]), json!([2]), false),
        ("shards", json!(["3/3"]), json!(["2/3"]), false),
        ("endpoint", json!(["db:1"]), json!([""]), false),
        ("color", json!(["green"]), json!(["red"]), false),
        ("serving", json!([true]), json!([false]), false),
        ("peers", json!(["a", "b"]), json!(["a"]), false),
        ("unavailableShards", json!([0]), json!([1]), false),
        ("disconnectedNodes", json!([0]), json!([2]), false),
        ("syncFailures", json!([]), json!([5]), false),
        ("offline", json!([false]), json!([true]), false),
        ("conditions/SplitBrain/status", json!([]), json!(["True"]), false),
        ("updateCount", json!([]), json!([1]), true),
        ("error", json!([]), json!(["no route"]), false),
        ("conditions/Upgrading/status", json!([]), json!(["True"]), false),
        ("conditions/Resized/status", json!([]), json!(["True"]), true),
        ("rollouts", json!([1]), json!([2]), true),
        ("job", json!(["sync-9"]), json!(["sync-10"]), true),
        ("resized", json!([false]), json!([true]), true),
        ("message", json!(["created"]), json!(["updated"]), true),
        ("steps", json!(["create"]), json!(["create", "resize"]), true),
    ] {
        let [actual, expected] =
            [actual, expected].map(|it| it.as_array().cloned().expect("a list"));
        let kind = Kind::Field { place: format!("/status/{name}"), actual, expected };
        let difference = Difference::new("example.com/as/d/a", kind);
        assert_eq!(is_note(&difference), is_history, "{difference}");
    }
}
