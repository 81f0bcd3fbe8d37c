//! Decides what a Job needs next.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Map, Value, json};

use super::indexes::Indexes;
use super::{FINALIZER, INDEX};
use crate::common::controller::pod_limits::BURST;
use crate::common::rest_client::accessors;
use crate::current::workloads::pods::{self, seconds};

/// The first pause before a failed pod is replaced, doubled up to the longest
/// (pkg/controller/job/backoff_utils.go).
const BACKOFF: i64 = 10;
const BACKOFF_MAX: i64 = 600;

/// The next actions for a Job.
#[derive(Debug, Default)]
pub(super) struct Plan<'a> {
    /// New pods with their completion indexes.
    pub(super) create: Vec<Option<i64>>,
    /// Pods to delete that count as failed.
    pub(super) fail: Vec<&'a Value>,
    /// Pods to delete that do not count.
    pub(super) discard: Vec<&'a Value>,
    /// Pods that are counted and lose their finalizer.
    pub(super) release: Vec<&'a Value>,
    pub(super) status: Value,
    /// When the plan can change by itself.
    pub(super) wait: Option<Duration>,
}

impl Plan<'_> {
    /// Creates only the first `count` pods.
    pub(super) fn limit(&mut self, count: usize) {
        let omitted = self.create.drain(count..).len() as u64;
        let Some(status) = self.status.as_object_mut() else { return };
        let planned = status.remove("active").and_then(|active| active.as_u64()).unwrap_or(0);
        if planned > omitted {
            status.insert("active".to_string(), (planned - omitted).into());
        }
    }
}

/// The progress of a Job, which its status stores.
struct Progress {
    succeeded: i64,
    failed: i64,
    /// Uids of pods that are not counted yet.
    uncounted: [Vec<String>; 2],
    completed: Indexes,
    conditions: Vec<Value>,
    now: i64,
}

fn index(pod: &Value) -> Option<i64> {
    pod["metadata"]["annotations"][INDEX].as_str()?.parse().ok()
}

/// Whether the Job has still to count a pod.
pub(super) fn has_finalizer(pod: &Value) -> bool {
    accessors::items(pod, "/metadata/finalizers").iter().any(|name| name == FINALIZER)
}

impl Progress {
    fn read(job: &Value, now: i64) -> Self {
        let status = &job["status"];
        let uids = |name: &str| -> Vec<String> {
            let uids = status["uncountedTerminatedPods"][name].as_array().into_iter().flatten();
            uids.filter_map(Value::as_str).map(str::to_string).collect()
        };
        Progress {
            succeeded: status["succeeded"].as_i64().unwrap_or(0),
            failed: status["failed"].as_i64().unwrap_or(0),
            uncounted: [uids("succeeded"), uids("failed")],
            completed: Indexes::parse(status["completedIndexes"].as_str().unwrap_or_default()),
            conditions: status["conditions"].as_array().cloned().unwrap_or_default(),
            now,
        }
    }

    /// Counts finished pods, and returns those that lose their finalizer.
    fn count<'a>(&mut self, all: &[&'a Value]) -> Vec<&'a Value> {
        let tracked = all.iter().filter(|pod| has_finalizer(pod));
        let tracked: BTreeSet<&str> = tracked.map(|pod| accessors::uid(pod)).collect();
        let counts = [&mut self.succeeded, &mut self.failed];
        for (uids, count) in self.uncounted.iter_mut().zip(counts) {
            uids.retain(|uid| {
                let is_released = !tracked.contains(uid.as_str());
                *count += i64::from(is_released);
                !is_released
            });
        }
        let listed = self.uncounted.clone().map(BTreeSet::from_iter);
        let mut released = Vec::new();
        for pod in all.iter().filter(|pod| has_finalizer(pod)) {
            let has_succeeded = accessors::text(pod, "/status/phase") == "Succeeded";
            if !has_succeeded && !accessors::is_finished(pod) && !accessors::is_terminating(pod) {
                continue;
            }
            let uid = accessors::uid(pod).to_string();
            let list = usize::from(!has_succeeded);
            if !listed[list].contains(&uid) {
                self.uncounted[list].push(uid);
            }
            released.push(*pod);
            if let (true, Some(index)) = (has_succeeded, index(pod)) {
                self.completed.insert(index, index);
            }
        }
        released
    }

    fn total(&self, failed: usize) -> i64 {
        let counted = if failed == 0 { self.succeeded } else { self.failed };
        counted + self.uncounted[failed].len() as i64
    }

    fn has(&self, kind: &str, status: &str) -> bool {
        self.conditions.iter().any(|known| known["type"] == kind && known["status"] == status)
    }

    fn set(&mut self, kind: &str, status: &str, reason: &str, message: &str) {
        if self.has(kind, status) {
            return;
        }
        let now = timestamp(self.now);
        self.conditions.retain(|known| known["type"] != kind);
        self.conditions.push(json!({
            "type": kind,
            "status": status,
            "lastProbeTime": now,
            "lastTransitionTime": now,
            "reason": reason,
            "message": message,
        }));
    }

    fn is_finished(&self) -> bool {
        self.has("Complete", "True") || self.has("Failed", "True")
    }

    /// Ends the Job once all its pods are counted. The first condition tells the result before.
    fn end(&mut self, first: &str, last: &str, reason: &str, message: &str, is_counted: bool) {
        self.set(first, "True", reason, message);
        if is_counted {
            self.set(last, "True", reason, message);
        }
    }
}

/// Returns what to do next with the pods of a Job.
pub(super) fn plan<'a>(job: &Value, all: &[&'a Value], now: i64) -> Plan<'a> {
    let spec = &job["spec"];
    let number = |field: &str| spec[field].as_i64();
    let mut progress = Progress::read(job, now);
    let release = progress.count(all);
    let mut plan = Plan { release, ..Default::default() };
    let mut active: Vec<&Value> = all.iter().copied().filter(|pod| pods::is_active(pod)).collect();
    let start = seconds(&job["status"]["startTime"]);
    let (is_suspended, mut is_resumed) = (spec["suspend"] == true, false);
    let (succeeded, failed) = (progress.total(0), progress.total(1));
    let is_terminating =
        |pod: &&Value| accessors::is_terminating(pod) && !accessors::is_finished(pod);
    let terminating = all.iter().copied().filter(is_terminating).count();
    let is_counted =
        progress.uncounted.iter().all(Vec::is_empty) && terminating == 0 && active.is_empty();
    let deadline = number("activeDeadlineSeconds")
        .zip(start)
        .map(|(limit, start)| start.saturating_add(limit));
    let failure = if failed > number("backoffLimit").unwrap_or(6) {
        Some(("BackoffLimitExceeded", "Job has reached the specified backoff limit"))
    } else if deadline.is_some_and(|deadline| now >= deadline) && !is_suspended {
        Some(("DeadlineExceeded", "Job was active longer than specified deadline"))
    } else {
        None
    };
    let is_complete = match number("completions") {
        Some(wanted) => succeeded >= wanted,
        None => succeeded > 0 && active.is_empty(),
    };
    if progress.is_finished() {
        active.clear();
    } else if is_complete {
        let message = "Reached expected number of succeeded pods";
        plan.discard = std::mem::take(&mut active);
        let reason = "CompletionsReached";
        progress.end("SuccessCriteriaMet", "Complete", reason, message, is_counted);
    } else if let Some((reason, message)) = failure {
        plan.fail = std::mem::take(&mut active);
        progress.end("FailureTarget", "Failed", reason, message, is_counted);
    } else if is_suspended {
        plan.discard = std::mem::take(&mut active);
        progress.set("Suspended", "True", "JobSuspended", "Job suspended");
    } else {
        if progress.has("Suspended", "True") {
            progress.set("Suspended", "False", "JobResumed", "Job resumed");
            is_resumed = true;
        }
        let pause = pause(&progress, all, now);
        match pause {
            Some(pause) => plan.wait = Some(pause),
            None => add_pods(spec, &progress, &active, &mut plan),
        }
        if let Some(deadline) = deadline {
            let left = Duration::from_secs((deadline - now).max(1) as u64);
            plan.wait = Some(plan.wait.map_or(left, |wait| wait.min(left)));
        }
    }
    if accessors::is_terminating(job) {
        plan.release = all.iter().copied().filter(|pod| has_finalizer(pod)).collect();
    }
    let active = (active.len() + plan.create.len()).saturating_sub(plan.discard.len());
    plan.status = status(job, &progress, &plan, all, active);
    plan.status["terminating"] = (terminating + plan.fail.len() + plan.discard.len()).into();
    if is_resumed {
        // The deadline of a Job does not include its suspension.
        plan.status["startTime"] = timestamp(now);
    }
    plan
}

fn timestamp(now: i64) -> Value {
    jiff::Timestamp::from_second(now).unwrap_or_default().to_string().into()
}

/// Returns how long the Job waits after its last failure.
fn pause(progress: &Progress, all: &[&Value], now: i64) -> Option<Duration> {
    let failed = all.iter().filter(|pod| accessors::text(pod, "/status/phase") == "Failed");
    let ends = failed.filter_map(|pod| {
        let statuses = accessors::items(pod, "/status/containerStatuses").iter();
        statuses.filter_map(|status| seconds(&status["state"]["terminated"]["finishedAt"])).max()
    });
    let last = ends.max()?;
    let doublings = (progress.total(1) - 1).clamp(0, 10) as u32;
    let pause = (BACKOFF << doublings).min(BACKOFF_MAX);
    (last + pause > now).then(|| Duration::from_secs((last + pause - now) as u64))
}

fn add_pods<'a>(spec: &Value, progress: &Progress, active: &[&'a Value], plan: &mut Plan<'a>) {
    let parallel = spec["parallelism"].as_i64().unwrap_or(1).max(0);
    let completions = spec["completions"].as_i64();
    let left = completions.map_or(parallel, |wanted| wanted - progress.total(0));
    let wanted = match completions {
        // A work queue: once a pod has succeeded, no new ones start.
        None if progress.total(0) > 0 => active.len() as i64,
        _ => parallel.min(left),
    };
    let missing = ((wanted - active.len() as i64).max(0) as usize).min(BURST);
    plan.create = if spec["completionMode"] == "Indexed" {
        let taken: BTreeSet<i64> = active.iter().filter_map(|pod| index(pod)).collect();
        let free = progress.completed.missing(completions.unwrap_or(0));
        let free = free.filter(|index| !taken.contains(index));
        free.take(missing).map(Some).collect()
    } else {
        vec![None; missing]
    };
    plan.discard = pods::surplus(active, (active.len() as i64 - wanted).max(0) as usize);
}

/// Returns the status. Counts of 0 are absent, as Go omits them, except for two pointers.
fn status(
    job: &Value,
    progress: &Progress,
    plan: &Plan<'_>,
    all: &[&Value],
    active: usize,
) -> Value {
    let deleted = plan.fail.iter().chain(&plan.discard);
    let deleted: BTreeSet<&str> = deleted.map(|pod| accessors::uid(pod)).collect();
    let is_ready = |pod: &&&Value| {
        pods::is_active(pod) && accessors::is_ready(pod) && !deleted.contains(accessors::uid(pod))
    };
    let mut uncounted = Map::new();
    for (name, uids) in ["succeeded", "failed"].into_iter().zip(&progress.uncounted) {
        if !uids.is_empty() {
            uncounted.insert(name.to_string(), json!(uids));
        }
    }
    let mut status = json!({
        "ready": all.iter().filter(is_ready).count(),
        "uncountedTerminatedPods": uncounted,
    });
    match &job["status"]["startTime"] {
        Value::Null if job["spec"]["suspend"] == true => {}
        Value::Null => status["startTime"] = timestamp(progress.now),
        start => status["startTime"] = start.clone(),
    }
    if progress.has("Complete", "True") {
        let known = job["status"].get("completionTime").cloned();
        status["completionTime"] = known.unwrap_or_else(|| timestamp(progress.now));
    }
    for (field, value) in
        [("active", active as i64), ("succeeded", progress.succeeded), ("failed", progress.failed)]
    {
        if value > 0 {
            status[field] = value.into();
        }
    }
    if job["spec"]["completionMode"] == "Indexed" && !progress.completed.is_empty() {
        status["completedIndexes"] = progress.completed.to_string().into();
    }
    if !progress.conditions.is_empty() {
        status["conditions"] = progress.conditions.clone().into();
    }
    status
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(name: &str, phase: &str) -> Value {
        json!({
            "metadata": {"name": name, "uid": name, "finalizers": [FINALIZER]},
            "status": {"phase": phase},
        })
    }

    /// Runs the plan of `spec` until nothing changes. Every new pod ends with `phase`.
    fn run(spec: Value, phase: &str) -> Value {
        let mut job = json!({"spec": spec, "status": {}});
        let mut pods: Vec<Value> = Vec::new();
        for _ in 0..50 {
            let all: Vec<&Value> = pods.iter().collect();
            let plan = plan(&job, &all, 0);
            let released: Vec<String> =
                plan.release.iter().map(|pod| accessors::uid(pod).to_string()).collect();
            let created = plan.create.len();
            job["status"] = plan.status;
            for pod in pods.iter_mut().filter(|pod| released.contains(&accessors::uid(pod).into()))
            {
                pod["metadata"]["finalizers"] = json!([]);
            }
            for _ in 0..created {
                pods.push(pod(&format!("p{}", pods.len()), phase));
            }
        }
        job["status"].clone()
    }

    #[test]
    fn job_is_complete_after_its_completions_and_counts_each_pod_once() {
        let status = run(json!({"completions": 5, "parallelism": 2}), "Succeeded");
        assert_eq!(status["succeeded"], 5);
        assert_eq!(status["conditions"][1]["type"], "Complete");
        assert_eq!(status["uncountedTerminatedPods"], json!({}));
    }

    #[test]
    fn job_fails_after_its_backoff_limit() {
        let status = run(json!({"completions": 1, "backoffLimit": 2}), "Failed");
        assert_eq!(status["failed"], 3);
        assert_eq!(status["conditions"][1]["reason"], "BackoffLimitExceeded");
    }

    #[test]
    fn suspended_job_deletes_its_active_pods() {
        let (job, running) =
            (json!({"spec": {"suspend": true}, "status": {}}), pod("p", "Running"));
        let plan = plan(&job, &[&running], 0);
        assert_eq!(plan.discard, [&running]);
        assert_eq!(plan.status["conditions"][0]["type"], "Suspended");
    }
}
