//! Recognises traces of history: what a cluster that went through earlier inputs may have, and a fresh one lacks.
//!
//! A trace is inert. A leftover Service, a running workload or a stale setting is not one.

use std::collections::BTreeMap;

use apimachinery::items;
use mini_apiserver::rest_client::accessors::text;
use serde_json::Value;

use super::end_state::{Difference, EndState, Kind};
use super::renaming::collection;
use super::tolerance::Tolerance;
use crate::operator::state::conditions::is_bad;
use crate::operator::state::fields::{integer, mentions};
use crate::operator::state::objects::without_group;
use crate::operator::state::times::TIME;

/// Words in the names of fields that describe the past.
const PAST: [&str; 7] = ["last", "previous", "prior", "history", "initial", "original", "first"];
/// Words with which such a field still has to follow the input, as in `lastAppliedSpec`.
const PRESENT: [&str; 6] = ["applied", "handled", "observed", "known", "reconciled", "synced"];
const FINISHED: [&str; 4] = ["Succeeded", "Successful", "Complete", "Completed"];
/// Phrases that mark a message as an error. Single words would also match "0 errors" or "timeout set to 5s".
const ERROR_PHRASES: [&str; 12] = [
    "error:",
    "failed:",
    "failed to ",
    "unable to ",
    "could not ",
    "connection refused",
    "connection reset",
    "no such host",
    "i/o timeout",
    "timed out",
    "deadline exceeded",
    "is forbidden",
];

/// Returns how a cluster that was changed differs from a fresh one with the same input, apart from traces.
pub(crate) fn differences(
    changed: &EndState,
    fresh: &EndState,
    tolerance: &Tolerance,
) -> Vec<Difference> {
    let (traces, mut all) =
        (Traces::new([changed, fresh], tolerance), changed.differences(fresh, tolerance));
    all.retain(|it| !traces.is_history(it));
    all
}

/// Returns whether the status of a custom resource has an error message where the expected status has none.
pub(crate) fn is_new_error(difference: &Difference) -> bool {
    let Kind::Field { place, actual, expected } = &difference.kind else { return false };
    let is_custom = difference.group != without_group(&difference.group);
    // Several messages in one place are a log, which keeps errors that have ended.
    is_custom
        && place.starts_with("/status/")
        && matches!(&actual[..], [message] if is_error_message(message))
        && !expected.iter().any(is_error_message)
}

fn is_error_message(value: &Value) -> bool {
    let message = value.as_str().unwrap_or_default().to_lowercase();
    ERROR_PHRASES.iter().any(|phrase| message.contains(phrase))
}

/// Returns whether a field records an earlier event or decision. A lost write can look the same.
pub(crate) fn is_record(difference: &Difference) -> bool {
    let Kind::Field { place, actual, expected } = &difference.kind else { return false };
    let is_past = place.split('/').any(|it| mentions(it, &PAST) && !mentions(it, &PRESENT));
    let is_time = actual.iter().chain(expected).all(|it| it == TIME);
    let is_zone = difference.group.starts_with("persistentvolumes/")
        && place.starts_with("/spec/nodeAffinity/");
    // These hash the pod template, which is compared itself.
    let is_hash = ["/controller-revision-hash", "/status/updateRevision"]
        .iter()
        .any(|it| place.ends_with(it));
    // A copied resource version counts the cluster's earlier writes.
    let is_version = mentions(place, &["resource"])
        && mentions(place, &["version"])
        && actual.len() == expected.len()
        && actual.iter().chain(expected).all(|it| integer(it).is_some());
    is_zone
        || is_version
        || is_hash
        || (difference.is_of_notes() && (is_past || is_time) && !difference.is_unhealthy())
}

fn condition<'a>(object: &'a Value, kind: &str) -> Option<&'a str> {
    items(&object["status"]["conditions"]).find(|it| it["type"] == kind)?["status"].as_str()
}

/// Returns the type and the field of the condition at a place.
fn condition_at(place: &str) -> Option<(String, &str)> {
    let (kind, field) = place.strip_prefix("/status/conditions/")?.split_once('/')?;
    Some((kind.replace("~1", "/"), field))
}

/// Two states: one with the longer history, and one with the shorter.
pub(crate) struct Traces<'a> {
    objects: [BTreeMap<String, Vec<&'a Value>>; 2],
    tolerance: &'a Tolerance,
}

impl<'a> Traces<'a> {
    pub fn new(states: [&'a EndState; 2], tolerance: &'a Tolerance) -> Self {
        Traces { objects: states.map(|it| it.by_group(tolerance)), tolerance }
    }

    /// Returns whether a difference of the first state from the second is a trace.
    pub fn has(&self, difference: &Difference) -> bool {
        let group = &difference.group;
        let Kind::Field { place, actual, expected } = &difference.kind else {
            let [own, other] =
                self.objects.each_ref().map(|it| it.get(group).map_or(&[][..], Vec::as_slice));
            let active =
                |all: &[&Value]| all.iter().filter(|it| !self.is_retired(group, it)).count();
            return matches!(difference.kind, Kind::Extra)
                && !own.is_empty()
                && active(own) <= active(other);
        };
        if let Some((kind, field)) = condition_at(place) {
            return match self.conditions(group, &kind) {
                [Some("False"), None] | [None, Some("False")] => !is_bad(&kind, "False"),
                [Some(one), Some(two)] => {
                    one == two && !is_bad(&kind, one) && ["reason", "message"].contains(&field)
                }
                _ => false,
            };
        }
        let is_revision = (difference.is_of_notes() || place.contains("/labels/"))
            && mentions(place, &["revision", "generation"])
            && actual.iter().chain(expected).all(|it| integer(it).is_some());
        // With the strategy OnDelete, a StatefulSet never advances its current revision.
        is_revision || (group.starts_with("statefulsets/") && place.starts_with("/status/current"))
    }

    /// Returns whether a difference only shows that the first state had earlier inputs.
    pub fn is_history(&self, difference: &Difference) -> bool {
        is_record(difference) || (self.has(difference) && !is_new_error(difference))
    }

    /// Returns whether a condition is equally healthy in both states, and only gives another reason or message.
    pub fn is_reworded(&self, difference: &Difference) -> bool {
        let Some((kind, _)) = difference.place().and_then(condition_at) else { return false };
        self.conditions(&difference.group, &kind).iter().all(Option::is_some)
            && self.has(difference)
    }

    /// Returns whether only the first state has a condition, which was true in one of `versions` and is false again.
    pub fn is_cleared<'v>(
        &self,
        difference: &Difference,
        mut versions: impl Iterator<Item = &'v Value>,
    ) -> bool {
        let Some((kind, _)) = difference.place().and_then(condition_at) else { return false };
        let is_own = |it: &Value| {
            it["metadata"]["uid"] == self.objects[0][&difference.group][0]["metadata"]["uid"]
        };
        self.conditions(&difference.group, &kind) == [Some("False"), None]
            && !is_bad(&kind, "False")
            && versions.any(|it| is_own(it) && condition(it, &kind) == Some("True"))
    }

    fn conditions(&self, group: &str, kind: &str) -> [Option<&'a str>; 2] {
        self.objects.each_ref().map(|it| match it.get(group)?[..] {
            [only] => condition(only, kind),
            _ => None,
        })
    }

    fn is_retired(&self, group: &str, object: &Value) -> bool {
        let is_idle = object["spec"]["replicas"] == 0;
        match group.split('/').next().unwrap_or_default() {
            _ if FINISHED.contains(&text(object, "/status/phase")) => true,
            "jobs" => condition(object, "Complete") == Some("True"),
            "replicasets" => is_idle,
            // Kubernetes keeps the claims of removed pods on purpose. A pod that uses one is compared itself.
            "persistentvolumeclaims" | "persistentvolumes" => true,
            "configmaps" | "secrets" => self.is_superseded(group, object),
            _ => (is_idle || group != without_group(group)) && self.is_superseded(group, object),
        }
    }

    /// Returns whether both states have a later revision of an object: a sibling whose name differs in one word.
    fn is_superseded(&self, group: &str, object: &Value) -> bool {
        let name = text(object, "/metadata/name");
        let is_successor = |other: &&Value| {
            let [old, new] = [object, other]
                .map(|it| Vec::from_iter(text(it, "/metadata/name").split(['-', '.'])));
            let [born, other_born] =
                [object, other].map(|it| text(it, "/metadata/creationTimestamp"));
            // After a rollback, the current revision is the older one.
            (born < other_born || mentions(name, &["revision", "rev"]))
                && object["metadata"]["ownerReferences"] == other["metadata"]["ownerReferences"]
                && (old.len(), old[0]) == (new.len(), new[0])
                && old.iter().zip(&new).filter(|(old, new)| old != new).count() == 1
        };
        let mut siblings = self.objects[0].iter().filter(|(it, _)| {
            collection(it) == collection(group) && self.objects[1].contains_key(*it)
        });
        !self.tolerance.given.has(name) && siblings.any(|(_, all)| all.iter().any(is_successor))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::operator::compare::end_state::tests::state;

    #[test]
    fn only_inert_objects_are_traces() {
        let object = |resource: &str, name: &str, second: u8, mut rest: Value| {
            let born = format!("2017-01-01T00:00:0{second}Z");
            rest["metadata"] = json!({ "name": name, "creationTimestamp": born });
            (format!("{resource}/d/{name}"), rest)
        };
        let mut tolerance = Tolerance::default();
        tolerance.given.add("secretName", &json!("db-mine"));
        for (resource, name, second, rest, is_trace) in [
            ("configmaps", "db-1", 1, json!({}), true),
            ("a.io/versions", "db-blue", 1, json!({}), true),
            ("replicasets", "old", 1, json!({ "spec": { "replicas": 0 } }), true),
            ("a.io/trials", "once", 9, json!({ "status": { "phase": "Successful" } }), true),
            ("configmaps", "db-3", 5, json!({}), false),
            ("configmaps", "other-2", 1, json!({}), false),
            ("secrets", "db-mine", 1, json!({}), false),
            ("services", "db-1", 1, json!({}), false),
            ("statefulsets", "db-1", 1, json!({ "spec": { "replicas": 1 } }), false),
        ] {
            let current = object(resource, "db-2", 5, json!({}));
            let (changed, fresh) =
                (state([object(resource, name, second, rest), current.clone()]), state([current]));
            assert_eq!(
                differences(&changed, &fresh, &tolerance).is_empty(),
                is_trace,
                "{resource}/{name}"
            );
            assert_eq!(
                differences(&fresh, &changed, &tolerance).len(),
                1,
                "a missing object is no trace"
            );
        }
    }

    fn with_condition(kind: &str, status: &str) -> Value {
        json!({ "status": { "conditions": [{ "type": kind, "status": status }] } })
    }

    fn only(object: &Value) -> EndState {
        state([("a.io/ts/t".to_owned(), object.clone())])
    }

    #[test]
    fn only_fields_about_the_past_are_traces() {
        for (object, is_trace) in [
            (with_condition("Paused", "False"), true),
            (json!({ "metadata": { "annotations": { "a.io/revision": "2" } } }), true),
            (json!({ "status": { "previousOperation": { "id": "resize" } } }), true),
            (with_condition("Paused", "True"), false),
            (with_condition("Ready", "False"), false),
            (json!({ "status": { "lastAppliedSize": 1 } }), false),
            (json!({ "metadata": { "labels": { "team": "a" } } }), false),
            (json!({ "spec": { "revisionHistoryLimit": 3 } }), false),
        ] {
            let found = differences(&only(&object), &only(&json!({})), &Tolerance::default());
            assert_eq!(found.is_empty(), is_trace, "{object}");
        }
    }

    #[test]
    fn condition_is_cleared_only_if_it_was_true() {
        let [raised, cleared] = ["True", "False"].map(|it| with_condition("Degraded", it));
        let (end, baseline, tolerance) = (only(&cleared), only(&json!({})), Tolerance::default());
        let (traces, all) =
            (Traces::new([&end, &baseline], &tolerance), end.differences(&baseline, &tolerance));
        assert_eq!(
            [raised, cleared].map(|it| traces.is_cleared(&all[0], [it].iter())),
            [true, false]
        );
    }

    #[test]
    fn copied_resource_version_is_history() {
        for (name, is_history) in [
            ("resourceVersion", true),
            ("secretResourceVersion", true),
            ("example.com/config-resource-version", true),
            ("version", false),
        ] {
            let [changed, fresh] = ["100", "84"].map(|it| {
                state([(
                    "persistentvolumes/a".to_owned(),
                    json!({ "spec": { "claimRef": { name: it } } }),
                )])
            });
            assert_eq!(
                differences(&changed, &fresh, &Tolerance::default()).is_empty(),
                is_history,
                "{name}"
            );
        }
    }

    #[test]
    fn only_a_healthy_condition_may_be_reworded() {
        let tolerance = Tolerance::default();
        for (new, old, is_reworded) in
            [("True", "True", true), ("False", "True", false), ("False", "False", false)]
        {
            let [end, baseline] = [(new, "Promoted"), (old, "Created")].map(|(status, reason)| {
                let ready = json!({ "type": "Ready", "status": status, "reason": reason });
                state([(
                    "a.io/dbs/d/db".to_owned(),
                    json!({ "status": { "conditions": [ready] } }),
                )])
            });
            let traces = Traces::new([&end, &baseline], &tolerance);
            let all = end.differences(&baseline, &tolerance);
            assert_eq!(all.iter().any(|it| traces.is_reworded(it)), is_reworded, "{new} {old}");
        }
    }
}
