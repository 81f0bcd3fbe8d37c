//! Computes the status of a PodDisruptionBudget.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use mini_apiserver_common::rest_client::accessors;
use serde_json::{Map, Value, json};

use crate::workloads::template::share;

/// How long an evicted pod counts as disrupted if it is not deleted (`DeletionTimeout`).
const DELETION_TIMEOUT: i64 = 120;

/// Whether the budget refers to the number of pods that their controllers want.
pub fn needs_scale(budget: &Value) -> bool {
    let spec = &budget["spec"];
    !spec["maxUnavailable"].is_null() || spec["minAvailable"].is_string()
}

/// Returns the new status, and when it changes without a change of the pods.
pub fn compute(
    budget: &Value,
    pods: &[Arc<Value>],
    scale: i64,
    now: Timestamp,
) -> (Value, Option<Duration>) {
    let (spec, old) = (&budget["spec"], &budget["status"]);
    let expected = if needs_scale(budget) { scale } else { pods.len() as i64 };
    let desired = match (&spec["maxUnavailable"], &spec["minAvailable"]) {
        (Value::Null, Value::Null) => 0,
        (Value::Null, least) => share(least, expected, true),
        (most, _) => (expected - share(most, expected, true)).max(0),
    };
    let (disrupted, wait) = still_disrupted(&old["disruptedPods"], pods, now);
    let is_healthy = |pod: &&Arc<Value>| {
        !accessors::is_terminating(pod)
            && !disrupted.contains_key(accessors::name(pod))
            && accessors::is_ready(pod)
    };
    let healthy = pods.iter().filter(is_healthy).count() as i64;
    let allowed = if expected <= 0 { 0 } else { (healthy - desired).max(0) };
    let generation = budget["metadata"]["generation"].clone();
    let condition = match allowed {
        0 => condition("False", "InsufficientPods", "", &generation),
        _ => condition("True", "SufficientPods", "", &generation),
    };
    let mut status = json!({
        "currentHealthy": healthy,
        "desiredHealthy": desired,
        "disruptionsAllowed": allowed,
        "expectedPods": expected,
        "observedGeneration": generation,
        "conditions": conditions(&old["conditions"], condition, now),
    });
    if !disrupted.is_empty() {
        status["disruptedPods"] = disrupted.into();
    }
    (status, wait)
}

/// Returns the status of a budget that cannot be computed for `reason`. It allows no eviction.
pub fn fail(budget: &Value, reason: &str, now: Timestamp) -> Value {
    let mut status = budget["status"].clone();
    status["disruptionsAllowed"] = 0.into();
    let observed = &budget["status"]["observedGeneration"];
    let condition = condition("False", "SyncFailed", reason, observed);
    status["conditions"] = conditions(&budget["status"]["conditions"], condition, now);
    status
}

/// Returns the evicted pods whose deletion is still to come.
fn still_disrupted(
    before: &Value,
    pods: &[Arc<Value>],
    now: Timestamp,
) -> (Map<String, Value>, Option<Duration>) {
    let live = pods.iter().filter(|pod| !accessors::is_terminating(pod));
    let live: BTreeSet<&str> = live.map(|pod| accessors::name(pod)).collect();
    let (mut rest, mut wait) = (Map::new(), None::<Duration>);
    for (name, time) in before.as_object().into_iter().flatten() {
        let exists = live.contains(name.as_str());
        let evicted = time.as_str().and_then(|text| text.parse::<Timestamp>().ok());
        let left = evicted.map_or(0, |at| at.as_second() + DELETION_TIMEOUT - now.as_second());
        if exists && left > 0 {
            rest.insert(name.clone(), time.clone());
            let left = Duration::from_secs(left.unsigned_abs());
            wait = Some(wait.map_or(left, |wait| wait.min(left)));
        }
    }
    (rest, wait)
}

fn condition(status: &str, reason: &str, message: &str, generation: &Value) -> Value {
    let mut condition = json!({
        "type": "DisruptionAllowed",
        "status": status,
        "reason": reason,
        "message": message,
    });
    if !generation.is_null() {
        condition["observedGeneration"] = generation.clone();
    }
    condition
}

/// Returns the conditions with a new one, which keeps the time of its last transition.
fn conditions(before: &Value, mut new: Value, now: Timestamp) -> Value {
    let before = before.as_array().map_or_default(Vec::as_slice);
    let old = before.iter().find(|condition| condition["type"] == new["type"]);
    new["lastTransitionTime"] = match old.filter(|old| old["status"] == new["status"]) {
        Some(old) => old["lastTransitionTime"].clone(),
        None => now.to_string().into(),
    };
    let others = before.iter().filter(|condition| condition["type"] != new["type"]).cloned();
    others.chain([new.clone()]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp::UNIX_EPOCH;

    fn pods(ready: usize, unready: usize) -> Vec<Arc<Value>> {
        let pod = |at: usize| {
            let state = if at < ready { "True" } else { "False" };
            let conditions = json!([{ "type": "Ready", "status": state }]);
            let metadata = json!({ "name": format!("pod-{at}") });
            Arc::new(json!({ "metadata": metadata, "status": { "conditions": conditions } }))
        };
        (0..ready + unready).map(pod).collect()
    }

    #[test]
    fn budget_allows_what_exceeds_the_desired_number_of_healthy_pods() {
        for (spec, scale, ready, unready, desired, allowed) in [
            (json!({ "minAvailable": 2 }), 0, 3, 0, 2, 1),
            (json!({ "minAvailable": 2 }), 0, 1, 2, 2, 0),
            (json!({ "minAvailable": "50%" }), 5, 5, 0, 3, 2),
            (json!({ "maxUnavailable": 1 }), 4, 4, 0, 3, 1),
            (json!({ "maxUnavailable": "30%" }), 4, 3, 1, 2, 1),
            (json!({ "maxUnavailable": 1 }), 0, 1, 0, 0, 0),
        ] {
            let budget = json!({ "spec": spec });
            let (status, _) = compute(&budget, &pods(ready, unready), scale, NOW);
            assert_eq!(status["desiredHealthy"], desired, "{budget}");
            assert_eq!(status["disruptionsAllowed"], allowed, "{budget}");
        }
    }

    #[test]
    fn evicted_pod_counts_as_unhealthy_until_it_is_gone() {
        let disrupted = json!({ "pod-0": "1970-01-01T00:00:00Z", "pod-9": "1970-01-01T00:00:00Z" });
        let budget = json!({
            "spec": { "minAvailable": 1 },
            "status": { "disruptedPods": disrupted },
        });
        let (status, wait) = compute(&budget, &pods(2, 0), 0, NOW);
        assert_eq!(
            (&status["currentHealthy"], &status["disruptionsAllowed"]),
            (&json!(1), &json!(0))
        );
        assert_eq!(status["disruptedPods"], json!({ "pod-0": "1970-01-01T00:00:00Z" }));
        assert_eq!(wait, Some(Duration::from_mins(2)));
        let later = Timestamp::from_second(121).expect("a time");
        assert_eq!(compute(&budget, &pods(2, 0), 0, later).0["disruptionsAllowed"], 1);
    }
}
