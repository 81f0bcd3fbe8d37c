//! Marks nodes without heartbeats as lost and evicts their pods.
//!
//! Follows `pkg/controller/node/nodecontroller.go` of 1.7. After 40 s without a heartbeat, a node
//! becomes `Unknown` and its pods become not ready, so that Services stop routing to them. After 5
//! minutes without one its pods are deleted, as fast as [`Evictions`] allows, and their owners create
//! others. Left out: taints.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use harness_env::{Env, WallTime};
use mini_apiserver_common::controller::evictions::Evictions;
use mini_apiserver_common::election::format_time;
use mini_apiserver_common::rest_client::{Client, Error, accessors};
use mini_apiserver_common::version::Version;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::informers::Informers;

/// `--node-monitor-period`, `--node-monitor-grace-period`, `--pod-eviction-timeout`.
const PERIOD: Duration = Duration::from_secs(5);
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(40);
const EVICTION_TIMEOUT: Duration = Duration::from_mins(5);

/// The last heartbeat of a node, and when it arrived.
#[derive(Debug)]
struct Heartbeat {
    text: String,
    at: Instant,
    is_lost: bool,
}

/// The action that a node needs.
#[derive(Debug, PartialEq, Eq)]
enum NodeAction {
    None,
    /// Mark the node as `Unknown` and its pods as not ready.
    MarkLost,
    /// Delete its pods.
    Evict,
    /// Note that a lost node sends heartbeats again.
    Return,
}

/// Runs the controller forever.
pub(super) async fn run((env, informers): (Env, Informers), client: Client, version: Version) {
    let Informers { nodes, pods, .. } = informers;
    nodes.synced().await;
    pods.synced().await;
    let mut heartbeats = BTreeMap::new();
    let mut evictions = Evictions::new(version);
    loop {
        tokio::time::sleep(PERIOD).await;
        let nodes = nodes.store.all();
        for node in &nodes {
            let name = accessors::name(node);
            match next_action(node, &mut heartbeats) {
                NodeAction::None => {}
                NodeAction::MarkLost => {
                    let pods = pods.store.all();
                    let result = mark_lost(&client, node, pods_of(&pods, name), env.wall()).await;
                    log_failure(name, result);
                }
                NodeAction::Evict => evictions.add(node),
                NodeAction::Return => {
                    tracing::info!(
                        kind = "node.ready",
                        node = name,
                        "{name} sends heartbeats again"
                    );
                }
            }
            if accessors::is_ready(node) {
                evictions.cancel(node);
            }
        }
        if evictions.observe(nodes.iter().map(|node| &**node)) {
            heartbeats.values_mut().for_each(|heartbeat| heartbeat.at = Instant::now());
        }
        while let Some(node) = evictions.next_due() {
            let pods = pods.store.all();
            let result = evict(&client, &node, pods_of(&pods, &node)).await;
            if result.is_err() {
                evictions.forget(&node);
            }
            log_failure(&node, result);
        }
    }
}

fn pods_of<'p>(pods: &'p [Arc<Value>], node: &'p str) -> impl Iterator<Item = &'p Value> {
    let pods = pods.iter().map(|pod| &**pod);
    pods.filter(move |pod| accessors::text(pod, "/spec/nodeName") == node)
}

fn log_failure(node: &str, result: Result<(), Error>) {
    if let Err(error) = result {
        tracing::debug!(
            kind = "node.update-failed", node, %error, "cannot update lost node {node}: {error}"
        );
    }
}

fn next_action(node: &Value, heartbeats: &mut BTreeMap<String, Heartbeat>) -> NodeAction {
    let (now, is_ready) = (Instant::now(), accessors::is_ready(node));
    let text = accessors::items(node, "/status/conditions")
        .iter()
        .find(|condition| accessors::text(condition, "/type") == "Ready")
        .map_or_default(|condition| accessors::text(condition, "/lastHeartbeatTime"));
    let last = heartbeats.entry(accessors::name(node).to_string()).or_insert_with(|| Heartbeat {
        text: text.to_string(),
        at: now,
        is_lost: !is_ready,
    });
    if last.text != text {
        (last.text, last.at) = (text.to_string(), now);
    }
    let was_lost = std::mem::replace(&mut last.is_lost, !is_ready);
    match (is_ready, last.at.elapsed()) {
        (true, silence) if silence > HEARTBEAT_TIMEOUT => NodeAction::MarkLost,
        (true, _) if was_lost => NodeAction::Return,
        (false, silence) if silence > EVICTION_TIMEOUT => NodeAction::Evict,
        _ => NodeAction::None,
    }
}

/// Marks a node as lost and its pods as not ready.
async fn mark_lost(
    client: &Client,
    node: &Value,
    pods: impl Iterator<Item = &Value>,
    wall: WallTime,
) -> Result<(), Error> {
    let name = accessors::name(node);
    let heartbeat = accessors::items(node, "/status/conditions")
        .iter()
        .find(|condition| accessors::text(condition, "/type") == "Ready")
        .map(|condition| condition["lastHeartbeatTime"].clone());
    let condition = json!({
        "type": "Ready",
        "status": "Unknown",
        "reason": "NodeStatusUnknown",
        "message": "Kubelet stopped posting node status.",
        "lastHeartbeatTime": heartbeat,
        "lastTransitionTime": format_time(wall),
    });
    let patch = json!({ "status": { "conditions": [condition] } });
    client.patch_merge(&format!("/api/v1/nodes/{name}/status"), &patch).await?;
    tracing::warn!(
        kind = "node.lost",
        node = name,
        "{name} has sent no heartbeat for {} s",
        HEARTBEAT_TIMEOUT.as_secs()
    );
    for pod in pods.filter(|pod| accessors::is_ready(pod)) {
        let mut conditions = pod["status"]["conditions"].clone();
        for condition in conditions.as_array_mut().into_iter().flatten() {
            if accessors::text(condition, "/type") == "Ready" {
                condition["status"] = "False".into();
                condition["lastTransitionTime"] = format_time(wall).into();
            }
        }
        let patch = json!({ "status": { "conditions": conditions } });
        client.patch_merge(&format!("{}/status", path(pod)), &patch).await?;
    }
    Ok(())
}

async fn evict(
    client: &Client,
    node: &str,
    pods: impl Iterator<Item = &Value>,
) -> Result<(), Error> {
    let has_daemon_set = |pod: &Value| {
        accessors::items(pod, "/metadata/ownerReferences")
            .iter()
            .any(|owner| accessors::text(owner, "/kind") == "DaemonSet")
    };
    let mut count = 0;
    for pod in pods.filter(|pod| !accessors::is_terminating(pod) && !has_daemon_set(pod)) {
        match client.delete(&path(pod)).await {
            Err(error) if error.is_not_found() => continue,
            result => drop(result?),
        }
        tracing::info!(
            kind = "pod.evicted", pod = %accessors::key(pod), node,
            "{} is deleted: its node is lost", accessors::key(pod)
        );
        count += 1;
    }
    let (noun, verb) = if count == 1 { ("pod", "is") } else { ("pods", "are") };
    tracing::warn!(
        kind = "node.evicted",
        node,
        pods = count,
        "{count} {noun} of the lost {node} {verb} deleted"
    );
    Ok(())
}

fn path(pod: &Value) -> String {
    format!("/api/v1/namespaces/{}/pods/{}", accessors::namespace(pod), accessors::name(pod))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(ready: &str, heartbeat: &str) -> Value {
        let condition = json!({"type": "Ready", "status": ready, "lastHeartbeatTime": heartbeat});
        json!({"metadata": {"name": "n"}, "status": {"conditions": [condition]}})
    }

    #[tokio::test(start_paused = true)]
    async fn silent_node_is_lost_after_40_seconds_and_evicted_after_5_minutes() {
        let mut heartbeats = BTreeMap::new();
        let mut next = |ready, heartbeat| next_action(&node(ready, heartbeat), &mut heartbeats);
        let second = Duration::from_secs(1);
        assert_eq!(next("True", "1"), NodeAction::None);
        tokio::time::advance(HEARTBEAT_TIMEOUT - second).await;
        assert_eq!(next("True", "2"), NodeAction::None);
        tokio::time::advance(HEARTBEAT_TIMEOUT + second).await;
        assert_eq!(next("True", "2"), NodeAction::MarkLost);
        assert_eq!(next("Unknown", "2"), NodeAction::None);
        tokio::time::advance(EVICTION_TIMEOUT - HEARTBEAT_TIMEOUT).await;
        assert_eq!(next("Unknown", "2"), NodeAction::Evict);
        assert_eq!(next("True", "3"), NodeAction::Return);
        assert_eq!(next("True", "3"), NodeAction::None);
    }
}
