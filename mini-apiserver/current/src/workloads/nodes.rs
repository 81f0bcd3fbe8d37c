//! Taints nodes that are not ready, and evicts their pods.
//!
//! A node without heartbeats becomes `Unknown` and its pods become not ready. A pod leaves a node with
//! a `NoExecute` taint as soon as its tolerations end; the apiserver gives pods 300 s by default.
//! [`Evictions`] limits how fast nodes get that taint. While no node is ready, none has it
//! (`handleDisruption` in `pkg/controller/nodelifecycle`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use harness_env::Lock;
use mini_apiserver_common::controller::evictions::Evictions;
use mini_apiserver_common::controller::pod_status;
use mini_apiserver_common::controller::queue::Queue;
use mini_apiserver_common::rest_client::{Error, accessors};
use mini_apiserver_common::scheduler::affinity::Tolerations;
use mini_apiserver_common::version::Version;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::context::{Context, enqueue, path};
use super::pods::seconds;

/// `--node-monitor-period` and `--node-monitor-grace-period`.
const PERIOD: Duration = Duration::from_secs(5);
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(50);
/// `quarantineTime` and `gcCheckPeriod` of pkg/controller/podgc together.
const QUARANTINE: Duration = Duration::from_secs(60);
const NOT_READY: &str = "node.kubernetes.io/not-ready";
const UNREACHABLE: &str = "node.kubernetes.io/unreachable";
const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";
const UNSCHEDULABLE: &str = "node.kubernetes.io/unschedulable";

/// The state of all nodes.
struct Monitor {
    nodes: BTreeMap<String, Health>,
    evictions: Evictions,
}

/// The state of a node.
#[derive(Clone)]
struct Health {
    heartbeat: Value,
    /// When the heartbeat arrived.
    at: Instant,
    is_ready: bool,
    /// Whether the node should have a `NoExecute` taint.
    evicts: bool,
    /// The Unix time since which the node has `NoExecute` taints. Those of users have no `timeAdded`.
    tainted_since: Option<i64>,
}

impl Monitor {
    fn new() -> Self {
        Monitor { nodes: BTreeMap::new(), evictions: Evictions::new(Version::V1_35) }
    }

    /// Updates and returns the state of `node`, which is one of `all`.
    fn observe(&mut self, node: &Value, all: &[Arc<Value>]) -> Health {
        let (name, is_ready) = (accessors::name(node), accessors::is_ready(node));
        let (heartbeat, now) = (&ready_condition(node)["lastHeartbeatTime"], Instant::now());
        let health = self.nodes.entry(name.to_owned()).or_insert_with(|| {
            // A new leader keeps the taints of the previous one.
            let mut taints = accessors::items(node, "/spec/taints").iter();
            let evicts = taints.any(|taint| is_for_state(taint) && taint["effect"] == "NoExecute");
            Health { heartbeat: heartbeat.clone(), at: now, is_ready, evicts, tainted_since: None }
        });
        if health.heartbeat != *heartbeat {
            (health.heartbeat, health.at) = (heartbeat.clone(), now);
        }
        if is_ready && !health.is_ready {
            tracing::info!(kind = "node.ready", node = name, "{name} sends heartbeats again");
        }
        health.is_ready = is_ready;
        if is_ready {
            health.evicts = false;
            self.evictions.cancel(node);
        } else if !health.evicts {
            self.evictions.add(node);
        }
        let has_reconnected = self.evictions.observe(all.iter().map(|node| &**node));
        let due: Vec<String> = std::iter::from_fn(|| self.evictions.next_due()).collect();
        for (name, health) in &mut self.nodes {
            health.evicts = (health.evicts || due.contains(name)) && !self.evictions.is_cut_off();
            if has_reconnected {
                health.at = now;
            }
        }
        self.nodes[name].clone()
    }
}

/// Starts the controller.
pub(super) fn start(context: &Arc<Context>) {
    let queue = Arc::new(Queue::default());
    enqueue(&context.nodes, &queue);
    collect_orphans(context, queue.clone());
    let monitor = Arc::new(Lock::new(Monitor::new()));
    context.work("node", &queue, 1, move |context, name| sync(context, name, monitor.clone()));
}

/// Passes on the names of nodes that pods are bound to, and that do not appear in time.
fn collect_orphans(context: &Arc<Context>, nodes: Arc<Queue>) {
    let missing = Arc::new(Queue::default());
    let (queue, weak) = (missing.clone(), Arc::downgrade(context));
    let is_missing = |context: &Context, name: &str| context.nodes.store.get(name).is_none();
    context.pods.subscribe(move |change| {
        let name = accessors::text(change.object(), "/spec/nodeName");
        if !name.is_empty() && weak.upgrade().is_some_and(|context| is_missing(&context, name)) {
            queue.add_within(name, QUARANTINE);
        }
    });
    context.work("orphaned-pods", &missing, 1, move |context: Arc<Context>, name: String| {
        if is_missing(&context, &name) {
            nodes.add(&name);
        }
        std::future::ready(Ok(None))
    });
}

async fn sync(
    context: Arc<Context>,
    name: String,
    monitor: Arc<Lock<Monitor>>,
) -> Result<Option<Duration>, Error> {
    let pods = context.pods_by_node.find(&[&name]);
    let pods: Vec<&Value> = pods.iter().map(|pod| &**pod).collect();
    let Some(node) = context.nodes.store.get(&name) else {
        monitor.lock().nodes.remove(&name);
        monitor.lock().evictions.forget(&name);
        for pod in pods {
            // The part of the garbage collector of pods. A Job counts only pods that have ended.
            if !accessors::is_finished(pod) {
                let why = "PodGC: node no longer exists";
                disrupt(&context, pod, "DeletionByPodGC", why, Some("Failed")).await?;
            }
            pod_status::delete(&context.client, pod, Some(0)).await?;
        }
        return Ok(None);
    };
    let status = accessors::text(ready_condition(&node), "/status");
    let health = monitor.lock().observe(&node, &context.nodes.store.all());
    if health.at.elapsed() > HEARTBEAT_TIMEOUT && status != "Unknown" {
        mark_lost(&context, &node, &pods).await?;
        return Ok(Some(PERIOD));
    }
    let taints = taints(&node, status, health.evicts, &context.timestamp());
    if accessors::items(&node, "/spec/taints") != taints {
        let version = accessors::resource_version(&node);
        let taints = if taints.is_empty() { Value::Null } else { json!(taints) };
        let patch =
            json!({ "metadata": { "resourceVersion": version }, "spec": { "taints": taints } });
        context.client.patch_merge(&format!("/api/v1/nodes/{name}"), &patch).await?;
        return Ok(Some(PERIOD));
    }
    if !health.is_ready && taints.iter().any(|taint| taint["key"] == OUT_OF_SERVICE) {
        collect_terminating(&context, &pods).await?;
    }
    let now = context.now();
    let taints: Vec<Value> = taints.into_iter().filter(|it| it["effect"] == "NoExecute").collect();
    let tainted_since = (!taints.is_empty()).then(|| health.tainted_since.unwrap_or(now));
    if let Some(health) = monitor.lock().nodes.get_mut(&name) {
        health.tainted_since = tainted_since;
    }
    let leaves = |pod: &&Value| {
        !accessors::is_terminating(pod)
            && tainted_since.is_some_and(|since| must_leave(pod, &taints, since, now))
    };
    let leaving: Vec<&Value> = pods.into_iter().filter(leaves).collect();
    for pod in &leaving {
        let why = "Taint manager: deleting due to NoExecute taint";
        disrupt(&context, pod, "DeletionByTaintManager", why, None).await?;
        pod_status::delete(&context.client, pod, None).await?;
        let pod = accessors::key(pod);
        tracing::info!(
            kind = "pod.evicted",
            pod,
            node = name,
            "{pod} is deleted: its node has a taint"
        );
    }
    if let pods @ 1.. = leaving.len() {
        let (noun, verb) = if pods == 1 { ("pod", "is") } else { ("pods", "are") };
        tracing::warn!(
            kind = "node.evicted",
            node = name,
            pods,
            "{pods} {noun} of the tainted {name} {verb} deleted"
        );
    }
    Ok(Some(PERIOD))
}

/// Removes the deleted pods of an out-of-service node without waiting for its kubelet (`gcTerminating` in
/// pkg/controller/podgc).
async fn collect_terminating(context: &Context, pods: &[&Value]) -> Result<(), Error> {
    for pod in pods.iter().filter(|pod| accessors::is_terminating(pod)) {
        if !accessors::is_finished(pod) {
            let fail = |pod: &mut Value| pod["status"]["phase"] = "Failed".into();
            pod_status::update(&context.client, pod, fail).await?;
        }
        pod_status::delete(&context.client, pod, Some(0)).await?;
    }
    Ok(())
}

/// Returns the condition `Ready`; null if there is none.
fn ready_condition(node: &Value) -> &Value {
    let mut conditions = accessors::items(node, "/status/conditions").iter();
    conditions.find(|condition| condition["type"] == "Ready").unwrap_or(&Value::Null)
}

/// Whether this controller sets and removes a taint.
fn is_for_state(taint: &Value) -> bool {
    matches!(accessors::text(taint, "/key"), NOT_READY | UNREACHABLE | UNSCHEDULABLE)
}

/// Returns the taints that a node should have: its own, and those for its state.
fn taints(node: &Value, status: &str, evicts: bool, now: &Value) -> Vec<Value> {
    let old = accessors::items(node, "/spec/taints");
    let mut taints: Vec<Value> = old.iter().filter(|taint| !is_for_state(taint)).cloned().collect();
    let mut add = |key: &str, effect: &str| {
        let known = old.iter().find(|taint| taint["key"] == key && taint["effect"] == effect);
        let new = || json!({ "key": key, "effect": effect, "timeAdded": now });
        taints.push(known.cloned().unwrap_or_else(new));
    };
    let key = match status {
        "True" => None,
        "Unknown" => Some(UNREACHABLE),
        _ => Some(NOT_READY),
    };
    if let Some(key) = key {
        add(key, "NoSchedule");
        if evicts {
            add(key, "NoExecute");
        }
    }
    if node["spec"]["unschedulable"] == true {
        add(UNSCHEDULABLE, "NoSchedule");
    }
    taints
}

/// Whether a pod does not, or no longer, tolerate a taint that drives pods away. A taint without a time
/// counts from `since`, and no taint counts from before the creation of the pod.
fn must_leave(pod: &Value, taints: &[Value], since: i64, now: i64) -> bool {
    let (tolerations, created) =
        (Tolerations::of(pod), seconds(&pod["metadata"]["creationTimestamp"]));
    taints.iter().filter(|taint| taint["effect"] == "NoExecute").any(|taint| {
        let since = seconds(&taint["timeAdded"]).unwrap_or(since).max(created.unwrap_or(0));
        tolerations.seconds(taint).is_none_or(|limit| now >= since.saturating_add(limit))
    })
}

async fn mark_lost(context: &Context, node: &Value, pods: &[&Value]) -> Result<(), Error> {
    let name = accessors::name(node);
    let mut lost = node.clone();
    for condition in lost["status"]["conditions"].as_array_mut().into_iter().flatten() {
        if condition["type"] == "Ready" {
            condition["status"] = "Unknown".into();
            condition["reason"] = "NodeStatusUnknown".into();
            condition["message"] = "Kubelet stopped posting node status.".into();
            condition["lastTransitionTime"] = context.timestamp();
        }
    }
    context.client.update(&format!("/api/v1/nodes/{name}/status"), &lost).await?;
    tracing::warn!(kind = "node.lost", node = name, "{name} sends no heartbeats");
    for pod in pods.iter().filter(|pod| accessors::is_ready(pod)) {
        let mut unready = (*pod).clone();
        for condition in unready["status"]["conditions"].as_array_mut().into_iter().flatten() {
            if condition["type"] == "Ready" {
                condition["status"] = "False".into();
                condition["lastTransitionTime"] = context.timestamp();
            }
        }
        let path = format!("{}/status", path("v1/pods", pod));
        match context.client.update(&path, &unready).await {
            Err(error) if !error.is_not_found() && !error.is_conflict() => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

/// Says in the status of a pod why it is about to be deleted.
async fn disrupt(
    context: &Context,
    pod: &Value,
    reason: &str,
    message: &str,
    phase: Option<&str>,
) -> Result<(), Error> {
    let now = context.timestamp();
    let change = |pod: &mut Value| {
        let condition = pod_status::disruption(reason, message);
        pod_status::set_condition(pod, condition, now.as_str().unwrap_or_default());
        if let Some(phase) = phase.filter(|_| !accessors::is_finished(pod)) {
            pod["status"]["phase"] = phase.into();
        }
    };
    pod_status::update(&context.client, pod, change).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn monitor_taints_one_node_in_ten_seconds_and_none_if_all_are_lost() {
        let mut monitor = Monitor::new();
        let mut evicts = |statuses: [&str; 3]| {
            let all = [0, 1, 2].map(|n| {
                let conditions = json!([{"type": "Ready", "status": statuses[n]}]);
                Arc::new(json!({"metadata": {"name": n.to_string()}, "status": {"conditions": conditions}}))
            });
            all.each_ref().map(|node| monitor.observe(node, &all).evicts)
        };
        assert_eq!(evicts(["Unknown", "Unknown", "True"]), [true, false, false]);
        tokio::time::sleep(2 * PERIOD).await;
        assert_eq!(evicts(["Unknown", "Unknown", "True"]), [true, true, false]);
        assert_eq!(evicts(["True", "Unknown", "True"]), [false, true, false]);
        assert_eq!(evicts(["Unknown"; 3]), [false; 3]);
    }

    #[test]
    fn pod_leaves_a_tainted_node_when_its_toleration_ends() {
        let now = json!("1970-01-01T00:00:10Z");
        let taints = taints(&json!({}), "Unknown", true, &now);
        let pod = |seconds: Value| {
            json!({"spec": {"tolerations": [
                {"key": UNREACHABLE, "operator": "Exists", "tolerationSeconds": seconds}
            ]}})
        };
        assert!(!must_leave(&pod(json!(300)), &taints, 0, 309));
        assert!(must_leave(&pod(json!(300)), &taints, 0, 310));
        assert!(!must_leave(&pod(Value::Null), &taints, 0, 9999));
        assert!(must_leave(&json!({}), &taints, 0, 10));
    }

    #[test]
    fn ready_node_keeps_only_its_own_taints() {
        let node = json!({"spec": {"taints": [
            {"key": NOT_READY, "effect": "NoSchedule"}, {"key": "own", "effect": "NoSchedule"}
        ]}});
        let kept = taints(&node, "True", false, &Value::Null);
        assert_eq!(kept, [json!({"key": "own", "effect": "NoSchedule"})]);
    }
}
