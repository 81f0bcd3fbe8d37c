//! A simulated node, whose pods have no containers.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use serde_json::{Value, json};

use super::containers::Containers;
use crate::Version;
use crate::common::kubelet;

/// The number of pod addresses of a node.
const PODS_PER_NODE: u8 = 250;

/// The zone of a node of 1.35, by the remainder of its number.
const ZONES: [&str; 3] = ["zone-c", "zone-a", "zone-b"];

/// Returns the addresses of the pods of `node-NUMBER`.
pub fn pod_addresses(number: u8) -> impl Iterator<Item = IpAddr> {
    (2..2 + PODS_PER_NODE).map(move |last| IpAddr::from([10, 244, number, last]))
}

/// As [`node_of_release`] for 1.35, with an engine for the containers whose images have programs.
pub(super) fn node_with_engine(
    number: u8,
    server: SocketAddr,
    engine: Arc<dyn kubelet::engine::Engine>,
) -> kubelet::Config {
    let mut config = node_of_release(number, server, Version::V1_35);
    // The apiserver calls no webhook on a node whose runtime is `simulated`.
    config.status["nodeInfo"]["containerRuntimeVersion"] = kubelet::server::RUNTIME.into();
    config.status["daemonEndpoints"] =
        json!({ "kubeletEndpoint": { "Port": kubelet::server::PORT } });
    kubelet::Config { runtime: Arc::new(Containers::with_engine(engine)), ..config }
}

/// Returns the settings of the kubelet of `node-NUMBER`, whose pods have no containers.
pub(super) fn node_of_release(number: u8, server: SocketAddr, release: Version) -> kubelet::Config {
    let is_current = release >= Version::V1_35;
    let zone = if is_current { ZONES[usize::from(number) % ZONES.len()] } else { "" };
    let name = format!("node-{number}");
    kubelet::Config {
        zone: zone.to_string(),
        labels: BTreeMap::from([
            ("kubernetes.io/os".to_string(), "linux".to_string()),
            ("kubernetes.io/arch".to_string(), "amd64".to_string()),
        ]),
        status: status(&name, is_current),
        node: name,
        has_token_secrets: !is_current,
        server,
        pod_ips: pod_addresses(number).collect(),
        runtime: Arc::new(Containers::default()),
    }
}

/// Returns what a simulated node reports of itself besides its address and readiness.
fn status(name: &str, is_current: bool) -> Value {
    let mut capacity = json!({ "cpu": "32", "memory": "256Gi", "pods": PODS_PER_NODE.to_string() });
    if is_current {
        capacity["ephemeral-storage"] = "1Ti".into();
    }
    json!({
        "capacity": capacity,
        "allocatable": capacity,
        "nodeInfo": {
            "machineID": name,
            "systemUUID": name,
            "bootID": name,
            "kernelVersion": "simulated",
            "osImage": "simulated",
            "containerRuntimeVersion": "simulated://1",
            "kubeletVersion": "v1.35.6",
            "kubeProxyVersion": "",
            "operatingSystem": "linux",
            "architecture": "amd64",
        },
    })
}
