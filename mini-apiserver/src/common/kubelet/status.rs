//! Reports the status of pods, one pod at a time.
//!
//! Follows `pkg/kubelet/status/status_manager.go`. A single loop reads each pod, checks its uid and
//! writes its status, so a slow apiserver delays all reports of the node. Failed reports are
//! retried in the next batch, within 10 s. The loop also removes the object of a deleted pod after
//! its containers have stopped.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use harness_env::Lock;
use serde_json::{Value, json};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::common::rest_client::throttle::Throttle;
use crate::common::rest_client::{Client, Error, accessors};

/// `syncPeriod`.
const BATCH: Duration = Duration::from_secs(10);

/// The pending reports and the last status of each pod.
#[derive(Default)]
pub(super) struct Statuses {
    state: Lock<State>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    sequence: u64,
    /// In the order of creation.
    waiting: BTreeMap<u64, Report>,
    /// The last status of each pod, by uid.
    last: BTreeMap<String, Value>,
}

#[derive(Clone, Debug)]
struct Report {
    uid: String,
    namespace: String,
    name: String,
    status: Value,
    /// Whether to remove the object, because the deleted pod has stopped.
    delete: bool,
    not_before: Instant,
}

impl Statuses {
    /// Queues a report. `stopped` means that a deleted pod has stopped.
    pub(super) fn set(&self, pod: &Value, status: Value, stopped: bool) {
        let mut state = self.state.lock();
        let uid = accessors::uid(pod).to_string();
        state.last.insert(uid.clone(), status.clone());
        state.waiting.retain(|_, report| report.uid != uid);
        state.push(Report {
            uid,
            namespace: accessors::namespace(pod).to_string(),
            name: accessors::name(pod).to_string(),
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
    pub(super) fn reconcile(&self, pod: &Value) {
        let last = {
            let state = self.state.lock();
            if state.waiting.values().any(|report| report.uid == accessors::uid(pod)) {
                return;
            }
            state.last.get(accessors::uid(pod)).cloned()
        };
        if let Some(last) = last
            && accessors::is_ready(&json!({ "status": last })) != accessors::is_ready(pod)
        {
            self.set(pod, last, false);
        }
    }

    /// Writes reports forever.
    pub(super) async fn run(&self, client: &Client) {
        let throttle = Throttle::default();
        loop {
            let report = self.next().await;
            match write(client, &report).await {
                Ok(()) => throttle.clear("status"),
                Err(error) => {
                    if let Some(times) = throttle.admit("status") {
                        let pod = accessors::join(&report.namespace, &report.name);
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

async fn write(client: &Client, report: &Report) -> Result<(), Error> {
    let path = format!("/api/v1/namespaces/{}/pods/{}", report.namespace, report.name);
    let mut pod = match client.get(&path).await {
        Ok(pod) => pod,
        Err(error) if error.is_not_found() => return Ok(()),
        Err(error) => return Err(error),
    };
    if accessors::uid(&pod) != report.uid {
        return Ok(());
    }
    let mut status = report.status.clone();
    keep_conditions(&pod, &mut status);
    pod["status"] = status;
    client.update(&format!("{path}/status"), &pod).await?;
    if report.delete {
        let options = json!({
            "gracePeriodSeconds": 0,
            "preconditions": { "uid": report.uid },
        });
        match client.delete_with(&path, &options).await {
            Err(error) if !error.is_not_found() && !error.is_conflict() => return Err(error),
            _ => {}
        }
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
