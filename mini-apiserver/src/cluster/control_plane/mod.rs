//! A whole Kubernetes control plane in one process: etcd, apiserver, controllers, scheduler, and
//! nodes whose pods have no containers.
//!
//! Its programs are those that run in the simulator. They reach each other through memory; only the
//! apiserver listens on a port of the system.

mod containers;
mod kubeconfig;
mod limited;

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use harness_env::local::LocalNet;
use harness_env::{Env, Listener, Stream};
use mini_etcd::client::Generation;
use mini_etcd::{Profile, server};
use serde_json::{Value, json};

use containers::Containers;
pub use kubeconfig::kubeconfig;
pub use limited::Limited;

use crate::Version;
use crate::cluster::apiserver;
use crate::common::rest_client::{Client, Identity};
use crate::common::{kubelet, scheduler};
use crate::current::{housekeeping, workloads};

/// The address of the control plane's own machine in its network.
const MASTER: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));
/// The time after which an idle connection is closed. Kubernetes does so after 90 s, like its clients. This
/// server waits longer, because in HTTP/1.1 a request can meet the end of its connection.
const IDLE_TIME: Duration = Duration::from_secs(180);
/// The number of pod addresses of a node.
const PODS_PER_NODE: u8 = 250;

/// Settings of a control plane.
#[derive(Clone, Debug)]
pub struct Config {
    /// The etcd members to use; empty for an embedded one.
    pub etcd: Vec<SocketAddr>,
    /// The directory of the embedded etcd; `None` keeps its data in memory.
    pub data_dir: Option<PathBuf>,
    /// The number of simulated nodes.
    pub nodes: u8,
}

/// Why a control plane stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The embedded etcd failed.
    #[error("etcd: {0}")]
    Etcd(#[from] server::Error),
    /// The apiserver failed.
    #[error(transparent)]
    Apiserver(#[from] apiserver::Error),
}

/// Runs a control plane whose apiserver serves `listener`, until `stop` resolves.
///
/// # Errors
/// A component failed.
pub async fn run(
    config: Config,
    listener: Box<dyn Listener>,
    stop: impl Future<Output = ()> + Send,
) -> Result<(), Error> {
    let net = LocalNet::default();
    let etcd_addr = SocketAddr::new(MASTER, 2379);
    let embedded = config.etcd.is_empty();
    let members = if embedded { vec![etcd_addr] } else { config.etcd.clone() };
    let etcd = async {
        if !embedded {
            stop.await;
            return Ok(());
        }
        let disk = config.data_dir.clone();
        let mut settings =
            server::Config::new("default", etcd_addr, SocketAddr::new(MASTER, 2380), Profile::V3_4);
        settings.data_dir = "etcd".into();
        server::run(net.env("etcd", MASTER, disk), settings, stop).await
    };
    let env = net.env("apiserver", MASTER, None);
    let inside = env.listen_port(443).await;
    let inside = inside.map_err(|source| apiserver::Error::Listen { port: 443, source })?;
    let server = inside.local_addr();
    let mut settings = apiserver::Config::new(443, members, Generation::Grpc105, Version::V1_35);
    settings.idle_time = Some(IDLE_TIME);
    settings.admits_service_accounts = true;
    let apiserver = apiserver::serve(env, settings, Box::new(Both { inside, outside: listener }));
    let others = async {
        let user = |name: &str| Identity::User(format!("system:{name}"));
        let client = |env: &Env, name: &str| Client::new(env, name, server, user(name));
        let manager = net.env("kube-controller-manager", MASTER, None);
        let controllers =
            workloads::run(manager.clone(), client(&manager, "kube-controller-manager"));
        let settings = housekeeping::Config {
            has_default_storage_class: true,
            // Clients find the ConfigMap, but plain HTTP needs no certificate.
            root_certificate: Some(String::new()),
            ..housekeeping::Config::new(server)
        };
        let housekeeping = housekeeping::run(manager, settings);
        let scheduler = net.env("kube-scheduler", MASTER, None);
        let scheduler =
            scheduler::run_alone(scheduler.clone(), client(&scheduler, "kube-scheduler"));
        let nodes = (1..=config.nodes).map(|number| run_node(&net, server, number));
        let nodes = futures_util::future::join_all(nodes);
        tokio::join!(controllers, housekeeping, scheduler, nodes);
    };
    tokio::select! {
        biased;
        stopped = etcd => Ok(stopped?),
        stopped = apiserver => Ok(stopped?),
        () = others => Ok(()),
    }
}

async fn run_node(net: &LocalNet, server: SocketAddr, number: u8) {
    let env = net.env("kubelet", IpAddr::from([10, 0, 1, number]), None);
    // A kubelet runs until it is dropped.
    let _ = kubelet::run(env, node(number, server)).await;
}

/// Returns the settings of the kubelet of `node-NUMBER`, whose pods have no containers.
pub fn node(number: u8, server: SocketAddr) -> kubelet::Config {
    let name = format!("node-{number}");
    let addresses = (2..2 + PODS_PER_NODE).map(|last| IpAddr::from([10, 244, number, last]));
    kubelet::Config {
        zone: String::new(),
        labels: BTreeMap::from([
            ("kubernetes.io/os".to_string(), "linux".to_string()),
            ("kubernetes.io/arch".to_string(), "amd64".to_string()),
        ]),
        status: status(&name),
        node: name,
        has_token_secrets: false,
        server,
        pod_ips: addresses.collect(),
        runtime: Arc::new(Containers::default()),
    }
}

/// Returns what a simulated node reports of itself besides its address and readiness.
fn status(name: &str) -> Value {
    let capacity = json!({ "cpu": "32", "memory": "256Gi", "pods": PODS_PER_NODE.to_string() });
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

/// Accepts connections of two listeners.
struct Both {
    inside: Box<dyn Listener>,
    outside: Box<dyn Listener>,
}

#[async_trait]
impl Listener for Both {
    async fn accept(&self) -> io::Result<Box<dyn Stream>> {
        tokio::select! {
            accepted = self.inside.accept() => accepted,
            accepted = self.outside.accept() => accepted,
        }
    }

    fn local_addr(&self) -> SocketAddr {
        self.outside.local_addr()
    }
}
