//! Restarts the mesh proxy by proxy, optionally with a canary first.

use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::ClusterStaff;
use super::execute::{DEPLOY_MAX, POLL};
use super::pods::Pod;
use crate::base::retry::{RETRY_LIMIT, retry};
use crate::base::wording::{info_with_detail, log_no_effect};
use crate::services::generated_objects::MESH;
use harness_scenario::{RolloutMode, Symptom};

/// How long a canary may take to start, and how long it is watched. Both are assumptions: several
/// times the usual start time, and longer than a proxy needs to report a failing service discovery
/// (10 s or less).
const CANARY_START_MAX: Duration = Duration::from_mins(3);
const CANARY_WATCH: Duration = Duration::from_mins(2);

impl ClusterStaff {
    /// Restarts the proxies in the order of `kubectl get pods`: by name, which ends randomly.
    ///
    /// # Errors
    /// No apiserver answers, or a new proxy does not run in time.
    pub(super) async fn restart_mesh(
        &self,
        within: Duration,
        mode: RolloutMode,
        because: &str,
    ) -> Result<(), String> {
        let pods = retry(RETRY_LIMIT, || self.list_pods()).await?;
        let proxies: Vec<&Pod> = pods.iter().filter(is_proxy).collect();
        let count = proxies.len();
        if count == 0 {
            log_no_effect("restart-mesh", "no node has a proxy");
            return Ok(());
        }
        tracing::info!(
            kind = "step.restart-mesh",
            because,
            "begins to restart all {count} proxies of the mesh"
        );
        let mut others = &proxies[..];
        if mode == RolloutMode::Canary
            && let [canary, rest @ ..] = &proxies[..]
        {
            if let Err(why) = self.try_canary(canary).await {
                info_with_detail!(
                    "restarts no further proxy",
                    "the first one failed",
                    kind = "mesh.canary.failed",
                    because = why
                );
                return Ok(());
            }
            others = rest;
        }
        let pace = within / (count as u32).saturating_sub(1).max(1);
        let mut first = Instant::now();
        for (n, old) in others.iter().enumerate() {
            // The schedule is fixed: a slow proxy does not delay the ones after it.
            sleep_until(first + pace * n as u32).await;
            self.restart_proxy(old).await?;
            if n == 0 {
                first = Instant::now();
                tracing::info!(kind = "mesh.restart.first", "the first new proxy runs");
            }
        }
        tracing::info!(kind = "mesh.restarted", "all proxies have been restarted");
        Ok(())
    }

    /// Restarts one proxy and watches whether it runs and what it logs.
    async fn try_canary(&self, canary: &Pod) -> Result<(), String> {
        let late = |_| format!("it does not run after {} s", CANARY_START_MAX.as_secs());
        timeout(CANARY_START_MAX, self.restart_proxy(canary)).await.map_err(late)??;
        tracing::info!(kind = "mesh.restart.first", "the first new proxy runs");
        let until = Instant::now() + CANARY_WATCH;
        while Instant::now() < until {
            let evidence = self.evidence_of(Symptom::DiscoveryFailing).await;
            if let Some(found) =
                evidence.into_iter().find(|one| one.subjects.iter().any(|it| it == canary.node()))
            {
                return Err(found.text);
            }
            sleep(POLL).await;
        }
        Ok(())
    }

    /// Deletes a proxy and waits until another one runs on its node.
    async fn restart_proxy(&self, old: &Pod) -> Result<(), String> {
        let (name, node) = (&old.metadata.name, old.node());
        self.delete(&format!("{}/{name}", self.path("pods"))).await?;
        let began = Instant::now();
        loop {
            let pods = self.list_pods().await.unwrap_or_default();
            let mut on_node = pods.iter().filter(is_proxy).filter(|it| it.node() == node);
            if on_node.any(|it| it.metadata.name != *name && it.is_running()) {
                return Ok(());
            }
            if began.elapsed() > DEPLOY_MAX {
                let minutes = DEPLOY_MAX.as_secs() / 60;
                return Err(format!("no new proxy runs on {node} after {minutes} min"));
            }
            sleep(POLL).await;
        }
    }
}

/// Whether a pod is a proxy of the mesh that has a node.
fn is_proxy(pod: &&Pod) -> bool {
    pod.metadata.labels.get("app").is_some_and(|app| app == MESH) && pod.spec.node_name.is_some()
}
