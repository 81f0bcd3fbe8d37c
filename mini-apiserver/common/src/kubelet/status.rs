//! Reports the status of pods, one pod at a time.
//!
//! Follows `pkg/kubelet/status/status_manager.go`. A single loop reads each pod, checks its uid and
//! writes its status, so a slow apiserver delays all reports of the node. Failed reports are
//! retried in the next batch, within 10 s. The loop also removes the object of a deleted pod after
//! its containers have stopped. The kubelet of 1.35 reads a pod only after a conflict, and then writes
//! again at once, because the real one sends a patch.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use harness_env::Lock;
use serde_json::{Value, json};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::controller::pod_status;
use crate::rest_client::throttle::Throttle;
use crate::rest_client::{Client, Error, accessors, ignore_not_found};
use crate::version::Version;

/// `syncPeriod`.
const BATCH: Duration = Duration::from_secs(10);
/// The kubelet logs a backlog that delays a report for longer than this.
const NOTABLE_DELAY: Duration = Duration::from_secs(2);

/// The pending reports and the last status of each pod.
pub(super) struct Statuses {
    version: Version,
    state: Lock<State>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    sequence: u64,
    /// In the order of creation.
    waiting: BTreeMap<u64, Report>,
    /// The last status of each pod by uid, and whether its object is to be removed.
    last: BTreeMap<String, (Value, bool)>,
}

#[derive(Clone, Debug)]
struct Report {
    uid: String,
    pod: Arc<Value>,
    status: Value,
    /// Whether to remove the object, because the deleted pod has stopped.
    delete: bool,
    not_before: Instant,
}

impl Statuses {
    pub(super) fn new(version: Version) -> Self {
        Statuses { version, state: Lock::default(), changed: Notify::new() }
    }

    /// Queues a report. `stopped` means that a deleted pod has stopped.
    pub(super) fn set(&self, pod: &Arc<Value>, status: Value, stopped: bool) {
        let mut state = self.state.lock();
        let uid = accessors::uid(pod).to_string();
        state.last.insert(uid.clone(), (status.clone(), stopped));
        state.waiting.retain(|_, report| report.uid != uid);
        state.push(Report {
            uid,
            pod: pod.clone(),
            status,
            delete: stopped,
            not_before: Instant::now(),
        });
        drop(state);
        self.changed.notify_one();
    }

    /// Discards the reports of a deleted pod.
    pub(super) fn forget(&self, uid: &str) {
        let mut state = self.state.lock();
        state.last.remove(uid);
        state.waiting.retain(|_, report| report.uid != uid);
    }

    /// Reports the last status again if another client has changed the pod's readiness.
    pub(super) fn reconcile(&self, pod: &Arc<Value>) {
        let last = {
            let state = self.state.lock();
            if state.waiting.values().any(|report| report.uid == accessors::uid(pod)) {
                return;
            }
            state.last.get(accessors::uid(pod)).cloned()
        };
        if let Some((last, stopped)) = last
            && accessors::is_ready(&json!({ "status": last })) != accessors::is_ready(pod)
        {
            self.set(pod, last, stopped && self.version >= Version::V1_35);
        }
    }

    /// Writes reports forever.
    pub(super) async fn run(&self, client: &Client, has_custom_limit: bool) {
        let (throttle, mut is_behind) = (Throttle::default(), false);
        loop {
            if is_behind && self.state.lock().waiting.is_empty() {
                is_behind = false;
                tracing::info!(kind = "kubelet.caught-up", "has sent all delayed pod statuses");
            }
            let report = self.next().await;
            if has_custom_limit {
                let is_late = report.not_before.elapsed() > NOTABLE_DELAY;
                if !is_behind && is_late && client.is_throttled() {
                    is_behind = true;
                    tracing::info!(
                        kind = "kubelet.throttled",
                        "reports pod statuses late because of its API rate limit"
                    );
                }
                if self.version >= Version::V1_35 {
                    // The real kubelet reads the pod before each patch.
                    client.take_token().await;
                }
            }
            match write(client, &report, self.version).await {
                Ok(()) => throttle.clear("status"),
                Err(error) => {
                    if let Some(times) = throttle.admit("status") {
                        let pod = accessors::key(&report.pod);
                        tracing::info!(
                            kind = "pod.report-failed", %pod, times, %error,
                            "cannot report the status of {pod}: {error}"
                        );
                    }
                    self.retry(report);
                }
            }
        }
    }

    async fn next(&self) -> Report {
        loop {
            let earliest = {
                let mut state = self.state.lock();
                let now = Instant::now();
                let due = state.waiting.iter().find(|(_, report)| report.not_before <= now);
                if let Some(at) = due.map(|(at, _)| *at)
                    && let Some(report) = state.waiting.remove(&at)
                {
                    return report;
                }
                state.waiting.values().map(|report| report.not_before).min()
            };
            match earliest {
                Some(at) => tokio::select! {
                    biased;
                    () = self.changed.notified() => {}
                    () = tokio::time::sleep_until(at) => {}
                },
                None => self.changed.notified().await,
            }
        }
    }

    /// Queues a failed report for the next batch, unless there is a newer one or the pod is
    /// deleted.
    fn retry(&self, report: Report) {
        let mut state = self.state.lock();
        let newer = state.waiting.values().any(|other| other.uid == report.uid);
        if !newer && state.last.contains_key(&report.uid) {
            state.push(Report { not_before: Instant::now() + BATCH, ..report });
        }
    }
}

impl State {
    fn push(&mut self, report: Report) {
        self.sequence += 1;
        self.waiting.insert(self.sequence, report);
    }
}

async fn write(client: &Client, report: &Report, version: Version) -> Result<(), Error> {
    let change = |pod: &mut Value| {
        let mut status = report.status.clone();
        keep_conditions(pod, &mut status);
        pod["status"] = status;
    };
    if version >= Version::V1_35 {
        pod_status::update(client, &report.pod, change).await?;
    } else {
        let path = pod_status::path(&report.pod);
        let mut pod = match client.get(&path).await {
            Ok(pod) if accessors::uid(&pod) == report.uid => pod,
            result => return ignore_not_found(result),
        };
        change(&mut pod);
        client.update(&format!("{path}/status"), &pod).await?;
    }
    if report.delete {
        pod_status::delete(client, &report.pod, Some(0)).await?;
    }
    Ok(())
}

/// Keeps the conditions that other programs have set.
fn keep_conditions(pod: &Value, status: &mut Value) {
    let Some(own) = status["conditions"].as_array_mut() else { return };
    let mut types: BTreeSet<String> = own.iter().map(|own| own["type"].to_string()).collect();
    for condition in accessors::items(pod, "/status/conditions") {
        if types.insert(condition["type"].to_string()) {
            own.push(condition.clone());
        }
    }
}
