//! Taints nodes that are not ready, and evicts their pods.
//!
//! A node without heartbeats becomes `Unknown` and its pods become not ready. A pod leaves a node with
//! a `NoExecute` taint as soon as its tolerations end; the apiserver gives pods 300 s by default.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use harness_env::Lock;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::context::{Context, enqueue, path};
use super::pods::seconds;
use crate::controllers::queue::Queue;
use crate::rest_client::{Error, accessors};
use crate::scheduler::affinity;

/// `--node-monitor-period` and `--node-monitor-grace-period`.
const PERIOD: Duration = Duration::from_secs(5);
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(50);
const NOT_READY: &str = "node.kubernetes.io/not-ready";
const UNREACHABLE: &str = "node.kubernetes.io/unreachable";
const UNSCHEDULABLE: &str = "node.kubernetes.io/unschedulable";

/// The last heartbeat of each node, and when it arrived.
type Heartbeats = Arc<Lock<BTreeMap<String, (Value, Instant)>>>;

/// Starts the controller.
pub(super) fn start(context: &Arc<Context>) {
    let queue = Arc::new(Queue::default());
    enqueue(&context.nodes, &queue);
    let heartbeats = Heartbeats::default();
    context.work("node", &queue, 1, move |context, name| sync(context, name, heartbeats.clone()));
}

async fn sync(
    context: Arc<Context>,
    name: String,
    heartbeats: Heartbeats,
) -> Result<Option<Duration>, Error> {
    let pods: Vec<Arc<Value>> = context.pods.store.all();
    let pods = pods.iter().filter(|pod| accessors::text(pod, "/spec/nodeName") == name);
    let pods: Vec<&Value> = pods.map(|pod| &**pod).collect();
    let Some(node) = context.nodes.store.get(&name) else {
        heartbeats.lock().remove(&name);
        for pod in pods {
            delete(&context, pod, &json!({ "gracePeriodSeconds": 0 })).await?;
        }
        return Ok(None);
    };
    let conditions = accessors::items(&node, "/status/conditions");
    let ready = conditions.iter().find(|condition| condition["type"] == "Ready");
    let status = ready.map_or("", |ready| accessors::text(ready, "/status"));
    let heartbeat = ready.map_or(Value::Null, |ready| ready["lastHeartbeatTime"].clone());
    let is_lost = {
        let mut heartbeats = heartbeats.lock();
        let (last, at) =
            heartbeats.entry(name.clone()).or_insert_with(|| (heartbeat.clone(), Instant::now()));
        if *last != heartbeat {
            (*last, *at) = (heartbeat, Instant::now());
        }
        at.elapsed() > HEARTBEAT_TIMEOUT
    };
    if is_lost && status != "Unknown" {
        mark_lost(&context, &node, &pods).await?;
        return Ok(Some(PERIOD));
    }
    let taints = taints(&node, status, &context.timestamp());
    if accessors::items(&node, "/spec/taints") != taints {
        let version = accessors::resource_version(&node);
        let taints = if taints.is_empty() { Value::Null } else { json!(taints) };
        let patch =
            json!({ "metadata": { "resourceVersion": version }, "spec": { "taints": taints } });
        context.client.patch_merge(&format!("/api/v1/nodes/{name}"), &patch).await?;
        return Ok(Some(PERIOD));
    }
    for pod in pods.into_iter().filter(|pod| !accessors::is_terminating(pod)) {
        if must_leave(pod, &taints, context.now()) {
            delete(&context, pod, &json!({})).await?;
        }
    }
    Ok(Some(PERIOD))
}

/// Returns the taints that a node should have: its own, and those for its state.
fn taints(node: &Value, status: &str, now: &Value) -> Vec<Value> {
    let old = accessors::items(node, "/spec/taints");
    let of_state = |taint: &&Value| {
        matches!(accessors::text(taint, "/key"), NOT_READY | UNREACHABLE | UNSCHEDULABLE)
    };
    let mut taints: Vec<Value> = old.iter().filter(|taint| !of_state(taint)).cloned().collect();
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
        add(key, "NoExecute");
    }
    if node["spec"]["unschedulable"] == true {
        add(UNSCHEDULABLE, "NoSchedule");
    }
    taints
}

/// Whether a pod does not, or no longer, tolerate a taint that drives pods away.
fn must_leave(pod: &Value, taints: &[Value], now: i64) -> bool {
    taints.iter().filter(|taint| taint["effect"] == "NoExecute").any(|taint| {
        let tolerations = accessors::items(pod, "/spec/tolerations").iter();
        let mut tolerations = tolerations
            .filter(|toleration| affinity::tolerates_taint(toleration, taint))
            .peekable();
        if tolerations.peek().is_none() {
            return true;
        }
        let limit =
            tolerations.filter_map(|toleration| toleration["tolerationSeconds"].as_i64()).min();
        let since = seconds(&taint["timeAdded"]).unwrap_or(now);
        limit.is_some_and(|limit| now >= since + limit)
    })
}

async fn mark_lost(context: &Context, node: &Value, pods: &[&Value]) -> Result<(), Error> {
    let name = accessors::name(node);
    tracing::info!(kind = "node.lost", node = name, "{name} sends no heartbeats");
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

async fn delete(context: &Context, pod: &Value, options: &Value) -> Result<(), Error> {
    match context.client.delete_with(&path("v1/pods", pod), options).await {
        Err(error) if !error.is_not_found() => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pod_leaves_a_tainted_node_when_its_toleration_ends() {
        let now = json!("1970-01-01T00:00:10Z");
        let taints = taints(&json!({}), "Unknown", &now);
        let pod = |seconds: Value| {
            json!({"spec": {"tolerations": [
                {"key": UNREACHABLE, "operator": "Exists", "tolerationSeconds": seconds}
            ]}})
        };
        assert!(!must_leave(&pod(json!(300)), &taints, 309));
        assert!(must_leave(&pod(json!(300)), &taints, 310));
        assert!(!must_leave(&pod(Value::Null), &taints, 9999));
        assert!(must_leave(&json!({}), &taints, 10));
    }

    #[test]
    fn ready_node_keeps_only_its_own_taints() {
        let node = json!({"spec": {"taints": [
            {"key": NOT_READY, "effect": "NoSchedule"}, {"key": "own", "effect": "NoSchedule"}
        ]}});
        let kept = taints(&node, "True", &Value::Null);
        assert_eq!(kept, [json!({"key": "own", "effect": "NoSchedule"})]);
    }
}
