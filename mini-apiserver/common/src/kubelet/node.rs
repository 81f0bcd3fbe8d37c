//! Registers the node and sends heartbeats.
//!
//! Follows `pkg/kubelet/kubelet_node_status.go` of 1.7. Every 10 s the kubelet reads its Node
//! object and patches the status, with up to five attempts. The first attempt reads from the watch
//! cache, the others from etcd.
//!
//! Until 1.10.2, a heartbeat on a dead connection waits until TCP gives up, after 15 minutes: 1.7 has
//! no timeout, and 1.8 has one but sends the next request on the same HTTP/2 connection. Later
//! kubelets close all their connections after the second failure (kubernetes#63492). 1.35 leaves that
//! to the HTTP/2 health check.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use super::{Config, Node};
use crate::election::format_time;
use crate::rest_client::{Client, Error, accessors};
use crate::version::Version;

/// `--node-status-update-frequency` and `nodeStatusUpdateRetry`.
const PERIOD: Duration = Duration::from_secs(10);
const ATTEMPTS_MAX: usize = 5;
/// The timeout of each request of a heartbeat: `--node-status-update-frequency`.
const TIMEOUT: Duration = PERIOD;
/// First and longest pause before registration is retried.
const REGISTER_BACKOFF: Duration = Duration::from_millis(100);
const REGISTER_BACKOFF_MAX: Duration = Duration::from_secs(7);

/// The labels that every node of 1.35 has, also with the prefix `beta.`.
const PLATFORM: [(&str, &str); 2] =
    [("kubernetes.io/os", "linux"), ("kubernetes.io/arch", "amd64")];

/// Registers the node and sends heartbeats forever. If the Node is deleted, only the next start creates it again.
pub(super) async fn run(node: Arc<Node>, config: Config) {
    let mut pause = REGISTER_BACKOFF;
    let mut ready_since = format_time(node.env.wall());
    while let Err(error) = register(&node, &config, &ready_since).await {
        log_failure(&node, "register", &error);
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(REGISTER_BACKOFF_MAX);
    }
    tracing::info!(kind = "node.registered", node = %node.name, "{} is registered", node.name);
    let closes_dead_connections = node.version == Version::V1_10;
    let client = match node.version >= Version::V1_10 {
        true => node.heartbeat_client.with_timeout(TIMEOUT),
        false => node.heartbeat_client.clone(),
    };
    loop {
        for attempt in 1..=ATTEMPTS_MAX {
            match send_heartbeat(&node, &client, attempt == 1, &mut ready_since).await {
                Ok(()) => {
                    node.throttle.clear("report");
                    break;
                }
                Err(error) => {
                    if closes_dead_connections && attempt > 1 {
                        node.connection.close();
                    }
                    log_failure(&node, "report", &error);
                }
            }
        }
        tokio::time::sleep(PERIOD).await;
    }
}

async fn register(node: &Node, config: &Config, since: &str) -> Result<(), Error> {
    let mut labels = config.labels.clone();
    labels.insert("kubernetes.io/hostname".to_string(), node.name.clone());
    if !config.zone.is_empty() {
        let label = match node.version >= Version::V1_35 {
            true => accessors::ZONE_LABEL,
            false => accessors::BETA_ZONE_LABEL,
        };
        labels.insert(label.to_owned(), config.zone.clone());
    }
    let is_current = node.version >= Version::V1_35;
    for (key, default) in PLATFORM.into_iter().filter(|_| is_current) {
        let value = labels.entry(key.to_string()).or_insert(default.to_string()).clone();
        labels.entry(format!("beta.{key}")).or_insert(value);
    }
    let mut object = json!({
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": { "name": node.name, "labels": labels },
        "status": {
            "addresses": [
                { "type": "InternalIP", "address": node.env.ip().to_string() },
                { "type": "Hostname", "address": node.name },
            ],
            "conditions": [ready(node, since)],
        },
    });
    for (field, value) in config.status.as_object().into_iter().flatten() {
        object["status"][field] = value.clone();
    }
    match node.client.create("/api/v1/nodes", &object).await {
        Err(error) if !error.is_already_exists() => Err(error),
        Err(_) if is_current => complete(node, &object).await,
        _ => Ok(()),
    }
}

/// Adds the labels and resources that a stored Node lacks, for example that of an earlier release.
async fn complete(node: &Node, wanted: &Value) -> Result<(), Error> {
    let path = format!("/api/v1/nodes/{}", node.name);
    let stored = node.client.get(&path).await?;
    for (part, field, subresource) in [
        ("metadata", "labels", ""),
        ("status", "capacity", "/status"),
        ("status", "allocatable", "/status"),
    ] {
        let mut missing = wanted[part][field].as_object().cloned().unwrap_or_default();
        missing.retain(|key, _| stored[part][field][key].is_null());
        if !missing.is_empty() {
            let patch = json!({ part: { field: missing } });
            node.client.patch_merge(&format!("{path}{subresource}"), &patch).await?;
        }
    }
    Ok(())
}

async fn send_heartbeat(
    node: &Node,
    client: &Client,
    from_cache: bool,
    since: &mut String,
) -> Result<(), Error> {
    let path = format!("/api/v1/nodes/{}", node.name);
    let query = if from_cache { "?resourceVersion=0" } else { "" };
    let object = client.get(&format!("{path}{query}")).await?;
    if !accessors::is_ready(&object) {
        *since = format_time(node.env.wall());
    }
    let patch = json!({ "status": { "conditions": [ready(node, since)] } });
    client.patch_merge(&format!("{path}/status"), &patch).await?;
    Ok(())
}

fn ready(node: &Node, since: &str) -> Value {
    json!({
        "type": "Ready",
        "status": "True",
        "reason": "KubeletReady",
        "message": "kubelet is posting ready status",
        "lastHeartbeatTime": format_time(node.env.wall()),
        "lastTransitionTime": since,
    })
}

fn log_failure(node: &Node, what: &str, error: &Error) {
    if let Some(times) = node.throttle.admit(what) {
        let name = &node.name;
        tracing::info!(
            kind = "node.report-failed", node = %name, times, %error,
            "{name} cannot {what} its status: {error}"
        );
    }
}
