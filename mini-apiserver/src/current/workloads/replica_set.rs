//! ReplicaSets: a number of equal pods.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use super::context::{Context, enqueue, enqueue_owner};
use super::pods::{self, Owner};
use crate::common::controller::queue::Queue;
use crate::common::rest_client::{Error, accessors};

/// `--concurrent-replicaset-syncs`.
const WORKERS: usize = 5;
/// The condition of a ReplicaSet, and of its Deployment, whose pods cannot be created or deleted.
pub(super) const FAILURE: &str = "ReplicaFailure";

/// Starts the controller.
pub(super) fn start(context: &Arc<Context>) {
    let queue = Arc::new(Queue::default());
    enqueue(&context.replica_sets, &queue);
    enqueue_owner(&context.pods, "ReplicaSet", &queue);
    context.work("replicaset", &queue, WORKERS, sync);
}

async fn sync(context: Arc<Context>, key: String) -> Result<Option<Duration>, Error> {
    let Some(object) = context.replica_sets.store.get(&key) else { return Ok(None) };
    let owner = Owner { api_version: "apps/v1", kind: "ReplicaSet", object: &object };
    let in_namespace = context.pods.store.namespace(accessors::namespace(&object));
    let claimed = owner.claim(&context.client, "v1/pods", in_namespace).await?;
    let all: Vec<&Value> = claimed.iter().map(|pod| &**pod).collect();
    let active: Vec<&Value> = all.iter().copied().filter(|pod| pods::is_active(pod)).collect();
    let wanted = object["spec"]["replicas"].as_i64().unwrap_or(1).max(0) as usize;
    let mut done = Ok(());
    if context.expectations.is_satisfied(accessors::uid(&object))
        && !accessors::is_terminating(&object)
    {
        let admitted = owner.admit(&context, wanted.saturating_sub(active.len()), active.len());
        let template = &object["spec"]["template"];
        let create = (0..*admitted.as_ref().unwrap_or(&0)).map(|_| owner.pod(&context, template));
        let delete = pods::surplus(&active, active.len().saturating_sub(wanted));
        done = owner.execute(&context, create.collect(), delete).await.and(admitted.map(drop));
    }
    let mut status = status(&object, &all, &active, context.now());
    if let Err(error) = &done {
        let reason = if active.len() > wanted { "FailedDelete" } else { "FailedCreate" };
        let new = || {
            json!({
                "type": FAILURE,
                "status": "True",
                "lastTransitionTime": context.timestamp(),
                "reason": reason,
                "message": error.message(),
            })
        };
        status["conditions"] = json!([failure(&object).cloned().unwrap_or_else(new)]);
    }
    let least = object["spec"]["minReadySeconds"].as_i64().unwrap_or(0);
    let is_waiting = status["readyReplicas"] != status["availableReplicas"];
    context.set_status("apps/v1/replicasets", &object, status).await?;
    done?;
    Ok(is_waiting.then(|| Duration::from_secs(least.max(1) as u64)))
}

/// Returns the condition that the pods of a ReplicaSet cannot be created or deleted.
pub(super) fn failure(set: &Value) -> Option<&Value> {
    let mut conditions = accessors::items(set, "/status/conditions").iter();
    conditions.find(|condition| condition["type"] == FAILURE)
}

/// Returns the status. Counts of 0 are absent, as Go omits them, except for `replicas`.
fn status(object: &Value, all: &[&Value], active: &[&Value], now: i64) -> Value {
    let least = object["spec"]["minReadySeconds"].as_i64().unwrap_or(0);
    let labels = &object["spec"]["template"]["metadata"]["labels"];
    let has_labels = |pod: &&&Value| {
        labels
            .as_object()
            .into_iter()
            .flatten()
            .all(|(key, value)| pod["metadata"]["labels"].get(key) == Some(value))
    };
    let count = |counts: &dyn Fn(&&&Value) -> bool| active.iter().filter(|pod| counts(pod)).count();
    let terminating =
        all.iter().filter(|pod| accessors::is_terminating(pod) && !accessors::is_finished(pod));
    let mut status = json!({
        "replicas": active.len(),
        "terminatingReplicas": terminating.count(),
        "observedGeneration": object["metadata"]["generation"],
    });
    for (field, value) in [
        ("fullyLabeledReplicas", count(&has_labels)),
        ("readyReplicas", count(&|pod| accessors::is_ready(pod))),
        ("availableReplicas", count(&|pod| pods::is_available(pod, least, now))),
    ] {
        if value > 0 {
            status[field] = value.into();
        }
    }
    status
}
