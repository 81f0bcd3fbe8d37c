//! The lifecycle of one pod before 1.35, and the steps that all releases share.
//!
//! As in the real kubelet, each pod has its own task: it mounts, starts, monitors and stops the
//! pod. A program that exits is restarted after 10 s, doubled up to 5 minutes while it keeps
//! exiting; it keeps its address and files. The task stops the sandbox even if the object is already
//! deleted.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::Instant;

use super::addresses::Address;
use super::{Node, PodState, Sandbox, pod_spec, volumes};
use crate::election::format_time;
use crate::rest_client::accessors;

/// `backOffPeriod` and `MaxContainerBackOff`. A program that ran for `RESTART_RESET` starts with
/// the first pause again.
pub(super) const RESTART_BACKOFF: Duration = Duration::from_secs(10);
pub(super) const RESTART_BACKOFF_MAX: Duration = Duration::from_mins(5);
pub(super) const RESTART_RESET: Duration = Duration::from_mins(10);
/// The pause before looking for a free address again.
const ADDRESS_RETRY: Duration = Duration::from_secs(10);
/// The grace period of a pod that does not specify one.
pub(super) const GRACE_SECONDS: i64 = 30;

/// Runs a pod until it has stopped.
pub(super) async fn run(node: Arc<Node>, mut desired: watch::Receiver<PodState>) {
    let pod = desired.borrow().pod.clone();
    let mut worker = Worker {
        restarts: accessors::items(&pod, "/status/containerStatuses")
            .first()
            .and_then(|status| accessors::number(status, "/restartCount"))
            .unwrap_or_default(),
        since: format_time(node.env.wall()),
        node,
        pod,
        address: None,
    };
    let stop_requested = {
        let mut desired = desired.clone();
        async move {
            let left = desired.wait_for(PodState::is_stopping).await.is_ok();
            // A closed channel means that the kubelet is stopping: its pods keep running.
            if !left {
                std::future::pending::<()>().await;
            }
        }
    };
    tokio::select! {
        biased;
        () = stop_requested => {}
        () = worker.keep_running() => {}
    }
    let last = desired.borrow_and_update().clone();
    worker.stop(&last).await;
}

/// Returns an address for a pod. While none is free, it calls `on_failure` and waits.
pub(super) async fn address(node: &Node, pod: &Value, on_failure: impl Fn()) -> Address {
    if pod_spec::has_host_network(pod) {
        return Address::of_the_node(node.env.ip());
    }
    loop {
        if let Some(address) = node.addresses.take() {
            return address;
        }
        let (node, pod) = (&node.name, accessors::key(pod));
        tracing::info!(kind = "pod.no-address", %node, %pod, "{node} has no address left for {pod}");
        on_failure();
        tokio::time::sleep(ADDRESS_RETRY).await;
    }
}

/// Starts the program of a pod.
pub(super) async fn start(node: &Node, pod: &Value, sandbox: Sandbox) -> Result<(), String> {
    let (key, ip) = (accessors::key(pod), sandbox.ip);
    node.runtime.start(sandbox).await.inspect_err(|why| {
        tracing::info!(
            kind = "pod.start-failed", node = %node.name, pod = %key, %why,
            "{key} does not start on {}: {why}", node.name
        );
    })?;
    tracing::info!(
        kind = "pod.started", node = %node.name, pod = %key, ip = %ip,
        "{key} runs on {} at {ip}", node.name
    );
    node.pleg.is_running(accessors::uid(pod));
    Ok(())
}

pub(super) fn log_exit(node: &Node, pod: &Value, restarts: i64) {
    let key = accessors::key(pod);
    tracing::info!(
        kind = "container.exited", node = %node.name, pod = %key, restarts,
        "{key} on {} exited", node.name
    );
}

pub(super) fn log_stop(node: &Node, pod: &Value) {
    let (node, key) = (&node.name, accessors::key(pod));
    tracing::info!(kind = "pod.stopped", %node, pod = %key, "{key} on {node} was stopped");
}

struct Worker {
    node: Arc<Node>,
    pod: Arc<Value>,
    address: Option<Address>,
    restarts: i64,
    /// When the container last changed its state.
    since: String,
}

/// The state of the container.
enum Container<'a> {
    Waiting(&'a str),
    Running,
    Ended,
}

impl Worker {
    /// Starts the pod and restarts it forever.
    async fn keep_running(&mut self) {
        let node = self.node.clone();
        let uid = accessors::uid(&self.pod).to_string();
        let mut files = None;
        let mut pause = RESTART_BACKOFF;
        if node.pleg.is_running(&uid) {
            self.adopt();
        }
        loop {
            if !node.pleg.is_running(&uid) {
                if files.is_none() {
                    self.report(&Container::Waiting("ContainerCreating"));
                    files = Some(volumes::mount_all(&node, &self.pod).await);
                }
                let ip = self.address().await;
                let sandbox = pod_spec::sandbox(&self.pod, ip, files.clone().unwrap_or_default());
                if start(&node, &self.pod, sandbox).await.is_err() {
                    self.report(&Container::Waiting("CrashLoopBackOff"));
                    tokio::time::sleep(pause).await;
                    pause = (pause * 2).min(RESTART_BACKOFF_MAX);
                    continue;
                }
                self.since = format_time(node.env.wall());
            }
            self.report(&Container::Running);
            let begun = Instant::now();
            tokio::select! {
                biased;
                () = node.pleg.exited(&uid) => {}
                () = volumes::refresh(&node, &self.pod) => {}
            }
            self.since = format_time(node.env.wall());
            self.restarts += 1;
            log_exit(&node, &self.pod, self.restarts);
            self.report(&Container::Waiting("CrashLoopBackOff"));
            if begun.elapsed() >= RESTART_RESET {
                pause = RESTART_BACKOFF;
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(RESTART_BACKOFF_MAX);
        }
    }

    /// Adopts a sandbox that a previous kubelet started.
    fn adopt(&mut self) {
        let ip = accessors::text(&self.pod, "/status/podIP").parse().ok();
        self.address = match ip {
            Some(ip) if !pod_spec::has_host_network(&self.pod) => self.node.addresses.claim(ip),
            _ => None,
        };
        let since = accessors::items(&self.pod, "/status/containerStatuses").first();
        if let Some(since) = since.map(|status| accessors::text(status, "/state/running/startedAt"))
            && !since.is_empty()
        {
            self.since = since.to_string();
        }
    }

    /// Returns the pod's address; waits until one is free.
    async fn address(&mut self) -> std::net::IpAddr {
        if let Some(address) = &self.address {
            return address.ip();
        }
        self.address.insert(address(&self.node, &self.pod, || {}).await).ip()
    }

    async fn stop(&mut self, desired: &PodState) {
        let pod = &desired.pod;
        let uid = accessors::uid(pod);
        let grace = accessors::number(pod, "/metadata/deletionGracePeriodSeconds")
            .or_else(|| accessors::number(pod, "/spec/terminationGracePeriodSeconds"))
            .unwrap_or(GRACE_SECONDS);
        let ran = self.node.pleg.is_running(uid);
        if ran {
            self.node
                .runtime
                .stop(uid, Duration::from_secs(grace.clamp(0, u32::MAX.into()) as u64))
                .await;
            log_stop(&self.node, pod);
        }
        self.since = format_time(self.node.env.wall());
        if !desired.gone {
            self.pod = pod.clone();
            let status = self.status(&Container::Ended);
            self.node.statuses.set(pod, status, true);
        }
        self.address = None;
    }

    fn report(&mut self, container: &Container<'_>) {
        let status = self.status(container);
        self.node.statuses.set(&self.pod, status, false);
    }

    fn status(&self, container: &Container<'_>) -> Value {
        let wall = format_time(self.node.env.wall());
        let ready = matches!(container, Container::Running);
        let started = match accessors::text(&self.pod, "/status/startTime") {
            "" => accessors::text(&self.pod, "/metadata/creationTimestamp"),
            started => started,
        };
        let first = accessors::items(&self.pod, "/spec/containers").first();
        let state = match container {
            Container::Waiting(reason) => json!({ "waiting": { "reason": reason } }),
            Container::Running => json!({ "running": { "startedAt": self.since } }),
            Container::Ended => json!({ "terminated": {
                "exitCode": 0, "reason": "Completed", "finishedAt": self.since,
                "startedAt": self.since,
            } }),
        };
        let phase = match container {
            Container::Waiting("ContainerCreating") => "Pending",
            _ => "Running",
        };
        let condition = |kind: &str, holds: bool| {
            let status = if holds { "True" } else { "False" };
            json!({ "type": kind, "status": status, "lastTransitionTime": wall })
        };
        let mut status = json!({
            "phase": phase,
            "hostIP": self.node.env.ip().to_string(),
            "startTime": (!started.is_empty()).then_some(started),
            "conditions": [
                condition("Initialized", true),
                condition("Ready", ready),
                condition("PodScheduled", true),
            ],
            "containerStatuses": [{
                "name": first.map_or_default(|first| accessors::text(first, "/name")),
                "image": first.map_or_default(|first| accessors::text(first, "/image")),
                "imageID": "",
                "ready": ready,
                "restartCount": self.restarts,
                "state": state,
            }],
        });
        let known = match &self.address {
            Some(address) => address.ip().to_string(),
            None => accessors::text(&self.pod, "/status/podIP").to_string(),
        };
        if !known.is_empty() {
            status["podIP"] = known.into();
        }
        status
    }
}
