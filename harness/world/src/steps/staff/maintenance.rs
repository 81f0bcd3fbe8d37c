//! Work on machines, one after the other: drains, upgrades, and the defragmentation of etcd.

use std::time::Duration;

use anatomy_proto::etcdserverpb as pb;
use harness_scenario::Target;
use harness_scenario::outcome::event_kind::MACHINE_UPGRADED;
use mini_apiserver::Version;
use mini_apiserver::common::controller::pod_status;
use mini_apiserver::rest_client::accessors;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::change::Changed;
use super::{ClusterStaff, KUBECTL_TIMEOUT};
use crate::base::retry::{RETRY_LIMIT, retry};
use crate::base::topology::port;
use crate::cluster::cloud::{heartbeat, pods_on};
use crate::services::generated_objects::MESH;

/// The pause before the next machine, in which the load balancer finds the last one healthy.
pub(super) const MACHINE_PAUSE: Duration = Duration::from_secs(15);
/// How long an upgrade waits for a drained node's volumes to detach, as Cluster API does. A DaemonSet keeps its own.
const DETACH_WAIT_MAX: Duration = Duration::from_secs(30);

fn release(name: Option<&str>) -> Option<Version> {
    name.map(|name| name.parse().expect("the file was checked"))
}

impl ClusterStaff {
    /// Returns the workers among the machines of a target.
    pub(super) fn workers(&self, target: &Target) -> Vec<String> {
        let (all, mut selected) =
            (self.context.workers.names(), self.context.faults.machines(target));
        selected.retain(|name| all.contains(name));
        selected
    }

    pub(super) async fn drain_all(&self, nodes: &[String]) -> Changed {
        let mut has_effect = self.cordon(nodes, true).await?;
        for node in nodes {
            has_effect |= self.evict(node).await?;
        }
        Ok((!has_effect).then(|| "its target has no worker that takes pods".to_owned()))
    }

    pub(super) async fn uncordon_all(&self, nodes: &[String]) -> Changed {
        Ok((!self.cordon(nodes, false).await?)
            .then(|| "its target has no cordoned worker".to_owned()))
    }

    /// Sets `unschedulable`, and returns whether that changed a node.
    async fn cordon(&self, nodes: &[String], is_on: bool) -> Result<bool, String> {
        self.context.edge_balancer.watch_nodes();
        let (patch, mut has_changed) = (json!({ "spec": { "unschedulable": is_on } }), false);
        for path in nodes.iter().map(|node| format!("/api/v1/nodes/{node}")) {
            let node = retry(RETRY_LIMIT, || self.api.get(&path)).await?;
            has_changed |= (node["spec"]["unschedulable"] == true) != is_on;
            self.note_write(&path, false);
            retry(RETRY_LIMIT, || self.api.patch_merge(&path, &patch)).await?;
        }
        Ok(has_changed)
    }

    /// Deletes the pods of a node except those of DaemonSets, and waits for their end. Returns whether there were any.
    async fn evict(&self, node: &str) -> Result<bool, String> {
        if !self.context.scenario.has_mesh() {
            return Box::pin(self.evict_within_budgets(node)).await;
        }
        let can_move = |pod: &&Value| {
            let app = accessors::text(pod, "/metadata/labels/app");
            app != MESH && self.application(app).is_none_or(|app| app.replicas.is_some())
        };
        let remaining = || async {
            let pods = self.api.list(&pods_on(node)).await.map_err(|error| error.to_string())?;
            Ok::<Vec<_>, String>(
                accessors::items(&pods, "/items")
                    .iter()
                    .filter(can_move)
                    .map(pod_status::path)
                    .collect(),
            )
        };
        let pods = retry(RETRY_LIMIT, remaining).await?;
        for pod in &pods {
            self.delete(pod).await?;
        }
        retry(RETRY_LIMIT, || async {
            let is_done = !remaining().await?.iter().any(|pod| pods.contains(pod));
            is_done
                .then_some(!pods.is_empty())
                .ok_or_else(|| format!("the pods of {node} do not end"))
        })
        .await
    }

    pub(super) async fn upgrade_nodes(
        &self,
        to: Option<&str>,
        away: Duration,
    ) -> Result<(), String> {
        let (world, workers) = (self.context.world, &self.context.workers);
        for (n, node) in workers.names().iter().enumerate() {
            self.drain_all(std::slice::from_ref(node)).await?;
            self.context.edge_balancer.drain(n, self.context.scenario.workload.patience).await;
            let _ =
                timeout(DETACH_WAIT_MAX, self.context.images.attachments.detached_from(node)).await;
            world.power_off(node);
            if let Some(to) = release(to) {
                workers.set_version(n, to);
            }
            sleep(away).await;
            world.power_on(node);
            let report = || async {
                let object = self.api.get(&format!("/api/v1/nodes/{node}")).await;
                object.ok().and_then(|object| heartbeat(&object).map(str::to_owned))
            };
            let old = report().await;
            retry(RETRY_LIMIT, || async {
                let new = report().await.filter(|new| Some(new) != old.as_ref());
                new.ok_or_else(|| format!("{node} does not become ready"))
            })
            .await?;
            self.cordon(std::slice::from_ref(node), false).await?;
            tracing::info!(kind = MACHINE_UPGRADED, "{node} is upgraded");
            sleep(MACHINE_PAUSE).await;
        }
        Ok(())
    }

    pub(super) async fn upgrade_masters(
        &self,
        to: Option<&str>,
        away: Duration,
    ) -> Result<(), String> {
        for (n, master) in self.context.topology.masters.iter().enumerate() {
            self.context.machines.control_plane.replace(n, release(to), away).await?;
            retry(RETRY_LIMIT, || async {
                let answer =
                    self.page(master.port(port::APISERVER), "/api/v1/namespaces/default").await;
                answer.ok_or_else(|| {
                    format!("the apiserver of {} does not become healthy", master.name)
                })
            })
            .await?;
            tracing::info!(kind = MACHINE_UPGRADED, "{} is upgraded", master.name);
            sleep(MACHINE_PAUSE).await;
        }
        Ok(())
    }

    pub(super) async fn defragment_etcd(&self) -> Result<(), String> {
        retry(RETRY_LIMIT, || async {
            let result = timeout(KUBECTL_TIMEOUT, self.try_to_defragment()).await;
            result
                .map_err(|_| "etcd does not answer".to_owned())?
                .map_err(|error| error.to_string())
        })
        .await
    }

    async fn try_to_defragment(&self) -> Result<(), mini_etcd::client::Error> {
        let etcd = &self.context.machines.etcd;
        let client = etcd.client(&self.env);
        let latest =
            client.range(pb::RangeRequest { key: "health".into(), ..Default::default() }).await?;
        let revision = latest.header.unwrap_or_default().revision;
        match client.compact(pb::CompactionRequest { revision, physical: true }).await {
            Err(error) if !error.to_string().contains("has been compacted") => return Err(error),
            // The other members apply it a moment later.
            _ => sleep(Duration::from_secs(1)).await,
        }
        for n in etcd.members() {
            client.defragment(self.context.topology.etcd_client(n)).await?;
        }
        for pb::AlarmMember { member_id, alarm } in
            client.alarm(pb::AlarmRequest::default()).await?.alarms
        {
            let action = pb::alarm_request::AlarmAction::Deactivate.into();
            client.alarm(pb::AlarmRequest { action, member_id, alarm }).await?;
        }
        Ok(())
    }
}
