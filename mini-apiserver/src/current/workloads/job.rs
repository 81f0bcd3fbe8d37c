//! Jobs: pods that run to completion.
//!
//! Pods carry a finalizer until the status has counted them, so that a deleted pod is not lost. A
//! pod is counted in three steps: its uid enters `uncountedTerminatedPods`, its finalizer is
//! removed, and then the count replaces the uid. A crash between two steps counts no pod twice.
//! Follows pkg/controller/job of Kubernetes 1.35.

mod indexes;
mod plan;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use super::context::{Context, enqueue_owner_within, path};
use super::events::Subject;
use super::pods::{self, Owner};
use crate::common::controller::pod_limits;
use crate::common::controller::queue::Queue;
use crate::common::rest_client::informer::Change;
use crate::common::rest_client::{Error, accessors, ignore_not_found};

/// `--concurrent-job-syncs`.
const WORKERS: usize = 5;
const FINALIZER: &str = "batch.kubernetes.io/job-tracking";
const INDEX: &str = "batch.kubernetes.io/job-completion-index";

/// How long the controller collects changes of pods and status before it processes them
/// (`SyncJobBatchPeriod`).
const BATCH: Duration = Duration::from_secs(1);
const SOURCE: &str = "job-controller";

/// Starts the controller.
pub(super) fn start(context: &Arc<Context>) {
    let queue = Arc::new(Queue::default());
    context.jobs.subscribe({
        let queue = queue.clone();
        move |change| {
            let key = accessors::key(change.object());
            let generation = |job: &Value| job["metadata"]["generation"].clone();
            match change {
                Change::Updated(old, new) if generation(old) == generation(new) => {
                    queue.add_within(&key, BATCH);
                }
                _ => queue.add(&key),
            }
        }
    });
    enqueue_owner_within(&context.pods, "Job", &queue, BATCH);
    context.work("job", &queue, WORKERS, sync);
}

async fn sync(context: Arc<Context>, key: String) -> Result<Option<Duration>, Error> {
    release_orphans(&context, accessors::split(&key).0).await?;
    let Some(job) = context.jobs.store.get(&key) else { return Ok(None) };
    let owner = Owner { api_version: "batch/v1", kind: "Job", object: &job };
    let in_namespace = context.pods.store.namespace(accessors::namespace(&job));
    let mut pods = owner.claim(&context.client, "v1/pods", in_namespace).await?;
    let is_settled = context.expectations.is_satisfied(accessors::uid(&job));
    let all: Vec<&Value> = pods.iter().map(|pod| &**pod).collect();
    let mut plan = plan::plan(&job, &all, context.now());
    let active = all.iter().filter(|pod| pods::is_active(pod)).count();
    let admitted = owner.admit(&context, plan.create.len(), active);
    plan.limit(*admitted.as_ref().unwrap_or(&0));
    collect_finished(&context, &job, &all).await?;
    if is_settled && !accessors::is_terminating(&job) {
        let create = plan.create.iter().map(|index| new_pod(&owner, &context, *index)).collect();
        for pod in &plan.discard {
            release(&context, pod).await?;
        }
        let delete = plan.fail.into_iter().chain(plan.discard).collect();
        owner.execute(&context, create, delete).await?;
    }
    let updated = write_status(&context, &job, plan.status).await?;
    let mut released = BTreeMap::new();
    for pod in plan.release {
        released.insert(accessors::uid(pod).to_string(), release(&context, pod).await?);
    }
    if released.is_empty() {
        return admitted.map(|_| plan.wait);
    }
    // The released pods can be counted now.
    pods.retain(|known| !released.contains_key(accessors::uid(known)));
    pods.extend(released.into_values().flatten().map(Arc::new));
    let all: Vec<&Value> = pods.iter().map(|pod| &**pod).collect();
    let plan = plan::plan(&updated, &all, context.now());
    write_status(&context, &updated, plan.status).await?;
    Ok(plan.wait)
}

/// Deletes the oldest counted pods of a Job that has more of them than half of its limit. In Kubernetes the
/// pod garbage collector does so for the whole cluster (`--terminated-pod-gc-threshold`).
async fn collect_finished(context: &Context, job: &Value, all: &[&Value]) -> Result<(), Error> {
    let is_counted = |pod: &&Value| {
        accessors::is_finished(pod) && !plan::has_finalizer(pod) && !accessors::is_terminating(pod)
    };
    let mut counted: Vec<&Value> = all.iter().copied().filter(is_counted).collect();
    let surplus = counted.len().saturating_sub(pod_limits::pods_max(job).div_ceil(2));
    if surplus > 0 {
        counted.sort_by_cached_key(|pod| accessors::text(pod, "/metadata/creationTimestamp"));
    }
    for pod in &counted[..surplus] {
        ignore_not_found(context.client.delete(&path("v1/pods", pod)).await)?;
    }
    Ok(())
}

/// Replaces the status of a Job if it differs, and reports new conditions. Returns the stored Job.
async fn write_status(context: &Context, job: &Value, status: Value) -> Result<Value, Error> {
    let mut updated = job.clone();
    if job["status"] == status {
        return Ok(updated);
    }
    updated["status"] = status;
    let stored = context.write_status("batch/v1/jobs", &updated).await?;
    let subject = Subject { api_version: "batch/v1", kind: "Job", object: job };
    let before = accessors::items(job, "/status/conditions");
    for condition in accessors::items(&updated, "/status/conditions") {
        if before.contains(condition) {
            continue;
        }
        let text = |name: &str| accessors::text(condition, name).to_string();
        match (&*text("/type"), &*text("/status")) {
            ("Complete", _) => {
                context.events.record(SOURCE, &subject, "Completed", "Job completed".to_string());
            }
            ("Failed", _) => {
                context.events.warn(SOURCE, &subject, &text("/reason"), text("/message"));
            }
            ("Suspended", "True") => {
                context.events.record(SOURCE, &subject, "Suspended", text("/message"));
            }
            ("Suspended", _) => {
                context.events.record(SOURCE, &subject, "Resumed", text("/message"));
            }
            _ => {}
        }
    }
    Ok(stored)
}

/// Removes the Job's finalizer from a pod. Returns the pod, or `None` if it is already deleted.
async fn release(context: &Context, pod: &Value) -> Result<Option<Value>, Error> {
    let finalizers = accessors::items(pod, "/metadata/finalizers").iter();
    let kept: Vec<&Value> = finalizers.filter(|name| **name != FINALIZER).collect();
    let patch = json!({ "metadata": { "uid": accessors::uid(pod), "finalizers": kept } });
    match context.client.patch_merge(&path("v1/pods", pod), &patch).await {
        Ok(pod) => Ok(Some(pod)),
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error),
    }
}

/// Releases the pods of a namespace whose Job is gone. Another one can have its name.
async fn release_orphans(context: &Context, namespace: &str) -> Result<(), Error> {
    let exists = |owner: &Value| {
        let key = accessors::join(namespace, accessors::text(owner, "/name"));
        context.jobs.store.get(&key).is_some_and(|job| job["metadata"]["uid"] == owner["uid"])
    };
    for pod in context.pods.store.namespace(namespace) {
        let owners = accessors::items(&pod, "/metadata/ownerReferences").iter();
        let mut jobs = owners.filter(|owner| owner["kind"] == "Job");
        if plan::has_finalizer(&pod) && !jobs.any(exists) {
            release(context, &pod).await?;
        }
    }
    Ok(())
}

fn new_pod(owner: &Owner<'_>, context: &Context, index: Option<i64>) -> Value {
    let job = owner.object;
    let mut pod = owner.pod(context, &job["spec"]["template"]);
    pod["metadata"]["finalizers"] = json!([FINALIZER]);
    let Some(index) = index else { return pod };
    let hostname = format!("{}-{index}", accessors::name(job));
    let prefix = format!("{hostname}-");
    let meta = &mut pod["metadata"];
    meta["name"] = context.random_name(&prefix).into();
    meta["generateName"] = prefix.into();
    meta["labels"][INDEX] = index.to_string().into();
    meta["annotations"][INDEX] = index.to_string().into();
    if pod["spec"]["hostname"].is_null() {
        pod["spec"]["hostname"] = hostname.into();
    }
    let field = json!({ "fieldPath": format!("metadata.labels['{INDEX}']") });
    let variable = json!({ "name": "JOB_COMPLETION_INDEX", "valueFrom": { "fieldRef": field } });
    for list in ["initContainers", "containers"] {
        for container in pod["spec"][list].as_array_mut().into_iter().flatten() {
            match container["env"].as_array_mut() {
                Some(env) => env.push(variable.clone()),
                None => container["env"] = json!([variable]),
            }
        }
    }
    pod
}
