//! Jobs: pods that run to completion.
//!
//! Pods carry a finalizer until the status has counted them, so that a deleted pod is not lost. A
//! pod is counted in three steps: its uid enters `uncountedTerminatedPods`, its finalizer is
//! removed, and then the count replaces the uid. A crash between two steps counts no pod twice.
//! Follows pkg/controller/job of Kubernetes 1.35.

mod backoff;
mod indexes;
mod plan;
mod pod;
mod policy;
mod progress;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use harness_env::Lock;
use mini_apiserver_common::controller::pod_limits;
use mini_apiserver_common::controller::queue::Queue;
use mini_apiserver_common::rest_client::informer::Change;
use mini_apiserver_common::rest_client::{Error, accessors, ignore_not_found};
use serde_json::Value;

use super::context::{Context, enqueue_owner_within, path, version};
use super::pods::Owner;
use crate::finalizers;
use plan::Memory;
use pod::{FINALIZER, has_finalizer};

/// `--concurrent-job-syncs`.
const WORKERS: usize = 5;
/// How long the controller collects changes of pods and status before it processes them
/// (`SyncJobBatchPeriod`).
const BATCH: Duration = Duration::from_secs(1);
/// The first and the longest delay after a failed request (`DefaultJobApiBackOff`, `MaxJobApiBackOff`).
const RETRY: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(60);
/// The value of `managedBy` that means this controller.
const MANAGER: &str = "kubernetes.io/job-controller";

/// Starts the controller.
pub(super) fn start(context: &Arc<Context>) {
    let queue = Arc::new(Queue::with_backoff(RETRY, RETRY_MAX));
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
    let memories = Arc::new(Lock::new(BTreeMap::<String, Memory>::new()));
    context.work("job", &queue, WORKERS, move |context, key| {
        let memories = memories.clone();
        async move {
            let known = memories.lock().remove(&key);
            let job = context.jobs.store.get(&key);
            let Some(job) = job.filter(|job| is_managed_here(job)) else {
                return release_orphans(&context, &key).await.map(|()| None);
            };
            let uid = accessors::uid(&job).to_string();
            let known = known.filter(|memory| memory.uid == uid);
            let mut memory = known.unwrap_or_else(|| Memory { uid, ..Memory::default() });
            let result = sync(&context, &job, &mut memory).await;
            memories.lock().insert(key, memory);
            result
        }
    });
}

fn is_managed_here(job: &Value) -> bool {
    job["spec"]["managedBy"].as_str().is_none_or(|manager| manager == MANAGER)
}

async fn sync(
    context: &Context,
    job: &Value,
    memory: &mut Memory,
) -> Result<Option<Duration>, Error> {
    release_orphans(context, &accessors::key(job)).await?;
    if memory.replaced.contains(&version(job)) {
        // An older status would miss the pods that are released. The informer queues the newer one.
        return Ok(None);
    }
    memory.replaced.clear();
    let owner = Owner { api_version: "batch/v1", kind: "Job", object: job };
    let is_settled = context.expectations.is_satisfied(accessors::uid(job));
    let candidates = context.owned_pods.claimable_by(job);
    let pods = owner.claim(&context.client, "v1/pods", candidates).await?;
    let all: Vec<&Value> = pods.iter().map(|pod| &**pod).collect();
    let tracked = all.iter().filter(|pod| has_finalizer(pod));
    let tracked: BTreeSet<&str> = tracked.map(|pod| accessors::uid(pod)).collect();
    memory.released.retain(|uid| tracked.contains(uid.as_str()));
    let plan = plan::plan(job, &all, memory, is_settled, context.now());
    let mut progress = plan.progress;
    collect_finished(context, job, &all).await?;
    let admitted = owner.admit(context, plan.create.len(), progress.active);
    let create = plan.create.iter().take(*admitted.as_ref().unwrap_or(&0));
    let create: Vec<Value> = create.map(|new| new.build(&owner)).collect();
    for pod in &plan.discard {
        release(context, pod).await?;
        memory.released.insert(accessors::uid(pod).to_string());
    }
    let (created, delete) = (create.len(), [plan.stop, plan.discard].concat());
    let done = owner.execute(context, create, delete).await;
    if done.is_ok() {
        progress.active += created;
    }
    let job = write_status(context, job, progress.status(), memory).await?;
    memory.backoff = plan.backoff;
    for pod in plan.release {
        release(context, pod).await?;
        memory.released.insert(accessors::uid(pod).to_string());
    }
    progress.count_released(|uid| tracked.contains(uid) && !memory.released.contains(uid));
    if done.is_ok() {
        progress.finish();
    }
    write_status(context, &job, progress.status(), memory).await?;
    done.and(admitted).map(|_| plan.wait)
}

/// Deletes the oldest counted pods of a Job that has more of them than half of its limit. In Kubernetes the
/// pod garbage collector does so for the whole cluster (`--terminated-pod-gc-threshold`).
async fn collect_finished(context: &Context, job: &Value, all: &[&Value]) -> Result<(), Error> {
    let is_counted = |pod: &&Value| {
        accessors::is_finished(pod) && !has_finalizer(pod) && !accessors::is_terminating(pod)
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
async fn write_status(
    context: &Context,
    job: &Value,
    status: Value,
    memory: &mut Memory,
) -> Result<Value, Error> {
    let mut updated = job.clone();
    if job["status"] == status {
        return Ok(updated);
    }
    updated["status"] = status;
    let stored = context.write_status("batch/v1/jobs", &updated).await?;
    if version(&stored) != version(job) {
        memory.replaced.push(version(job));
    }
    let owner = Owner { api_version: "batch/v1", kind: "Job", object: job };
    let before = accessors::items(job, "/status/conditions");
    for condition in accessors::items(&updated, "/status/conditions") {
        if before.contains(condition) {
            continue;
        }
        let text = |name: &str| accessors::text(condition, name).to_string();
        match (&*text("/type"), &*text("/status")) {
            ("Complete", _) => owner.record(context, "Completed", "Job completed".to_string()),
            ("Failed", _) => owner.warn(context, &text("/reason"), text("/message")),
            ("Suspended", "True") => owner.record(context, "Suspended", text("/message")),
            ("Suspended", _) => owner.record(context, "Resumed", text("/message")),
            _ => {}
        }
    }
    Ok(stored)
}

/// Removes the Job's finalizer from a pod.
async fn release(context: &Context, pod: &Value) -> Result<(), Error> {
    finalizers::set(&context.client, &path("v1/pods", pod), pod, FINALIZER, false).await
}

/// Returns the key of the Job that controls a pod with the finalizer; its name is empty if no Job does.
pub(super) fn tracker(pod: &Value) -> Option<String> {
    let job = accessors::controller(pod).filter(|owner| owner["kind"] == "Job");
    let name = job.map_or("", |job| accessors::text(job, "/name"));
    has_finalizer(pod).then(|| accessors::join(accessors::namespace(pod), name))
}

/// Releases the pods of a former Job with this key, and those in its namespace that have no Job.
async fn release_orphans(context: &Context, key: &str) -> Result<(), Error> {
    let (namespace, _) = accessors::split(key);
    let exists = |owner: &Value| {
        let key = accessors::join(namespace, accessors::text(owner, "/name"));
        context.jobs.store.get(&key).is_some_and(|job| job["metadata"]["uid"] == owner["uid"])
    };
    for pod in context.tracked_pods.find(&[key, &accessors::join(namespace, "")]) {
        let owners = accessors::items(&pod, "/metadata/ownerReferences").iter();
        let mut jobs = owners.filter(|owner| owner["kind"] == "Job");
        if !jobs.any(exists) {
            release(context, &pod).await?;
        }
    }
    Ok(())
}
