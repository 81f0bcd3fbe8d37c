//! A simulated Kubernetes cluster.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_env::{Env, Lock};
use harness_sim::{Config, Exit, MachineSpec, Process, Report, World};
use mini_apiserver::rest_client::{Client, Identity};
use mini_apiserver::{
    Version, apiserver, control_plane, housekeeping, kubelet, scheduler, workloads,
};
use mini_etcd::client::Generation;
use mini_etcd::{Profile, server};
use tokio::time::sleep;

use crate::seeds;

/// The machine of etcd, apiserver, controllers and scheduler.
pub(crate) const CONTROL_PLANE: &str = "control-plane";
const ETCD_PORT: u16 = 2379;
const APISERVER_PORT: u16 = 6443;
/// The interval at which a client asks whether the cluster is ready.
const READY_INTERVAL: Duration = Duration::from_millis(100);

/// The machines and programs of a cluster.
///
/// ```
/// use anatomy::{ClusterConfig, Exit};
/// use tokio::io::{AsyncReadExt, AsyncWriteExt};
///
/// let report = ClusterConfig::new().machine("desk").run(1, |cluster| async move {
///     let server = cluster.apiserver();
///     let program = cluster.world().start("desk", "program", move |env| async move {
///         let (mut stream, mut answer) = (env.connect(server).await.unwrap(), String::new());
///         stream.write_all(b"GET /api/v1/namespaces HTTP/1.0\r\n\r\n").await.unwrap();
///         stream.read_to_string(&mut answer).await.unwrap();
///         assert!(answer.contains("kube-system"));
///         Ok(())
///     });
///     program.exited().await
/// });
/// assert_eq!(report.result, Exit::Returned(Ok(())));
/// ```
#[derive(Clone, Debug, Default)]
pub struct ClusterConfig {
    nodes: u8,
    machines: Vec<String>,
}

impl ClusterConfig {
    /// Creates a cluster with one machine for etcd, apiserver (release 1.35), controllers and
    /// scheduler, and without nodes: pods stay pending.
    pub fn new() -> Self {
        ClusterConfig::default()
    }

    /// Sets the number of nodes. Their pods become ready without containers.
    #[must_use]
    pub fn nodes(mut self, nodes: u8) -> Self {
        self.nodes = nodes;
        self
    }

    /// Adds a machine for other programs.
    #[must_use]
    pub fn machine(mut self, name: impl Into<String>) -> Self {
        self.machines.push(name.into());
        self
    }

    /// Starts the cluster in a run of the simulator. `director` begins when the cluster is ready.
    ///
    /// # Panics
    /// If the director panics.
    pub fn run<T, F>(
        &self,
        seed: u64,
        director: impl FnOnce(Cluster) -> F + Send + 'static,
    ) -> Report<T>
    where
        T: Send + 'static,
        F: Future<Output = T>,
    {
        seeds::replace_process_seeds();
        let nodes = self.nodes;
        let names = [CONTROL_PLANE.to_owned()].into_iter().chain((1..=nodes).map(node_name));
        let config = names
            .chain(self.machines.iter().cloned())
            .fold(Config::new(seed), |config, name| config.machine(MachineSpec::new(name)));
        harness_sim::run(config, move |world| async move {
            seeds::seed_thread(seed);
            let cluster = Cluster::start(world, nodes).await;
            director(cluster).await
        })
    }
}

/// A running cluster. Clones are the same cluster.
#[derive(Clone)]
pub struct Cluster {
    world: World,
    apiserver: Arc<Lock<Process>>,
}

impl Cluster {
    async fn start(world: World, nodes: u8) -> Self {
        world.start(CONTROL_PLANE, "etcd", |env| async move {
            let at = |port| SocketAddr::new(env.ip(), port);
            let config = server::Config::new("etcd", at(ETCD_PORT), at(2380), Profile::V3_4);
            let stop = std::future::pending();
            server::run(env.clone(), config, stop).await.map_err(|error| error.to_string())
        });
        let apiserver = Arc::new(Lock::new(start_apiserver(world, CONTROL_PLANE)));
        let cluster = Cluster { world, apiserver };
        let server = cluster.apiserver();
        world.start(CONTROL_PLANE, "kube-controller-manager", move |env| async move {
            let client = client(&env, "kube-controller-manager", server);
            let config = housekeeping::Config::new(server);
            let (_, _) =
                tokio::join!(workloads::run(env.clone(), client), housekeeping::run(env, config));
            Ok(())
        });
        if nodes > 0 {
            world.start(CONTROL_PLANE, "kube-scheduler", move |env| async move {
                scheduler::run_alone(env.clone(), client(&env, "kube-scheduler", server)).await;
                Ok(())
            });
        }
        for number in 1..=nodes {
            world.start(&node_name(number), "kubelet", move |env| async move {
                let config = control_plane::node(number, server);
                kubelet::run(env, config).await.map_err(|error| error.to_string())
            });
        }
        cluster.wait_until_ready(server).await;
        cluster
    }

    /// Returns the simulation.
    pub fn world(&self) -> World {
        self.world
    }

    /// Returns the address of the apiserver. It speaks plain HTTP.
    pub fn apiserver(&self) -> SocketAddr {
        SocketAddr::new(self.world.ip(CONTROL_PLANE), APISERVER_PORT)
    }

    /// Returns the address of etcd.
    pub fn etcd(&self) -> SocketAddr {
        SocketAddr::new(self.world.ip(CONTROL_PLANE), ETCD_PORT)
    }

    /// Kills the apiserver and starts it again after `pause`.
    pub async fn restart_apiserver(&self, pause: Duration) {
        let process = self.apiserver.lock().clone();
        self.world.kill(&process);
        sleep(pause).await;
        *self.apiserver.lock() = start_apiserver(self.world, CONTROL_PLANE);
    }

    /// Starts another apiserver and returns its address when it is ready.
    pub(crate) async fn add_apiserver(&self, machine: &str) -> SocketAddr {
        start_apiserver(self.world, machine);
        let server = SocketAddr::new(self.world.ip(machine), APISERVER_PORT);
        self.wait_until_ready(server).await;
        server
    }

    /// Waits until pods can be created: the namespace `default` has its service account.
    async fn wait_until_ready(&self, server: SocketAddr) {
        let probe = self.world.start(CONTROL_PLANE, "readiness-probe", move |env| async move {
            let client = client(&env, "readiness-probe", server);
            let account = "/api/v1/namespaces/default/serviceaccounts/default";
            while client.get(account).await.is_err() {
                sleep(READY_INTERVAL).await;
            }
            Ok(())
        });
        assert_eq!(probe.exited().await, Exit::Returned(Ok(())), "the cluster starts");
    }
}

fn client(env: &Env, name: &str, server: SocketAddr) -> Client {
    Client::new(env, name, server, Identity::User(format!("system:{name}")))
}

fn node_name(number: u8) -> String {
    format!("node-{number}")
}

fn start_apiserver(world: World, machine: &str) -> Process {
    let etcd = SocketAddr::new(world.ip(CONTROL_PLANE), ETCD_PORT);
    world.start(machine, "kube-apiserver", move |env| async move {
        let generation = Generation::Grpc105;
        let config = apiserver::Config::new(APISERVER_PORT, vec![etcd], generation, Version::V1_35);
        apiserver::run(env, config).await.map_err(|error| error.to_string())
    })
}
