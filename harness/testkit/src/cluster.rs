//! The simulated Kubernetes cluster of an operator test.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

pub(crate) use anatomy_cluster::internal::CONTROL_PLANE;
use anatomy_cluster::internal::{self as layout, APISERVER_PORT, node_name, start};
use harness_containers::control_plane::{Binary, Role, SECURE_PORT, Server, storage};
use harness_env::{Env, Lock, WallTime};
use harness_sim::{Config, Event, MachineSpec, Process, Report, World};
use mini_apiserver::cluster::{Description, Program, pod_addresses};
use mini_apiserver::kubelet::Rule;
use mini_apiserver::rest_client::Error;
use mini_etcd::client as etcd;
use tokio::time::sleep;

use crate::pods::{Images, Pods};
use crate::real_plane::{RealParts, RealPlane};
use crate::search::GATEWAY;

/// The time in which real programs have to become ready.
const READY_MAX: Duration = Duration::from_mins(2);

/// The configuration of a cluster. By default, one machine runs etcd, the apiserver (Kubernetes 1.35), the controllers
/// and the scheduler. There are no nodes, so pods stay pending.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterConfig {
    nodes: u8,
    machines: Vec<String>,
    is_bare: bool,
    lacks_controllers: bool,
    pub container_rules: Vec<Rule>,
    allows_signals: bool,
    pub date: Option<WallTime>,
    /// What the kubelets start as programs.
    pub images: Option<Images>,
    pub real: RealParts,
}

impl ClusterConfig {
    /// Sets the number of nodes. Their pods become ready without running any containers.
    pub fn nodes(mut self, nodes: u8) -> Self {
        self.nodes = nodes;
        self
    }

    /// Disables service account admission, the default StorageClass, and the `kube-root-ca.crt` ConfigMap in each
    /// namespace.
    pub fn bare(mut self) -> Self {
        self.is_bare = true;
        self
    }

    /// Disables the built-in controllers, to test a program that replaces them.
    pub fn without_controllers(mut self) -> Self {
        self.lacks_controllers = true;
        self
    }

    /// Returns whether it lacks no part of a real cluster.
    pub fn is_complete(&self) -> bool {
        !self.is_bare && !self.lacks_controllers
    }

    /// See [`Config::allow_signals`].
    pub fn allow_signals(self, allows_signals: bool) -> Self {
        ClusterConfig { allows_signals, ..self }
    }

    /// Adds a machine.
    pub fn machine(mut self, name: impl Into<String>) -> Self {
        self.machines.push(name.into());
        self
    }

    /// Starts the cluster in a new simulation, and calls `director` once it is ready.
    pub fn run<T, F>(
        &self,
        seed: u64,
        director: impl FnOnce(Cluster) -> F + Send + 'static,
    ) -> Report<T>
    where
        T: Send + 'static,
        F: Future<Output = T>,
    {
        let director = |cluster: Cluster| {
            cluster.world.on_panic(|panic, _| {
                // The test's own panic hook prints that of the director.
                if panic.process_id.is_some() {
                    let Event { process, machine, at, message, .. } = panic;
                    eprintln!("{process} on {machine} panicked at {at:?}: {message}");
                }
            });
            director(cluster)
        };
        self.run_then(seed, director, |report| report)
    }

    /// See [`harness_sim::run_then`].
    pub fn run_then<T, F: Future<Output = T>, R: Send>(
        &self,
        seed: u64,
        director: impl FnOnce(Cluster) -> F + Send + 'static,
        then: impl FnOnce(Report<T>) -> R + Send,
    ) -> R {
        let (nodes, settings) = (self.nodes, self.clone());
        let node = |number| {
            let addresses = self.images.iter().flat_map(|_| pod_addresses(number));
            MachineSpec::new(node_name(number)).pod_ips(addresses)
        };
        let machines = [MachineSpec::new(CONTROL_PLANE)].into_iter().chain((1..=nodes).map(node));
        let machines = machines.chain(self.machines.iter().map(MachineSpec::new));
        let config = self.date.into_iter().fold(Config::new(seed), Config::epoch);
        let config = machines.fold(config, Config::machine);
        let config = if self.allows_signals { config.allow_signals() } else { config };
        let director =
            move |world| async move { director(Cluster::start(world, &settings).await).await };
        harness_sim::run_then(config, director, then)
    }
}

/// A handle to a running cluster. Clones refer to the same cluster.
#[derive(Clone)]
pub(crate) struct Cluster {
    world: World,
    description: Arc<Description>,
    /// The program of every apiserver.
    program: Program,
    /// What runs in its place.
    real_apiserver: Option<Binary>,
    real: Option<Arc<RealPlane>>,
    apiserver: Arc<Lock<Option<Process>>>,
    /// An error is the reason why its containers cannot run.
    pods: Result<Option<Arc<Pods>>, String>,
}

impl Cluster {
    async fn start(world: World, config: &ClusterConfig) -> Self {
        let mut description = layout::describe(world, config.nodes, None);
        let address = description.address;
        let parts = &config.real;
        description.has_scheduler &= parts.scheduler.is_none() && !parts.tests_scheduler;
        description.container_rules.clone_from(&config.container_rules);
        description.has_controllers = !config.lacks_controllers;
        if config.is_bare {
            description = description.bare();
        }
        let pods = config.images.clone().map(|images| Pods::new(world, images, &mut description));
        let pods = pods.transpose().map(|pods| pods.map(Arc::new));
        let program = description.apiserver_program();
        description.controllers = parts.own_controllers();
        let cluster = Cluster {
            world,
            description: Arc::new(description),
            program,
            real_apiserver: parts.apiserver.clone(),
            real: parts.has_programs().then(|| RealPlane::new(world)),
            apiserver: Arc::default(),
            pods,
        };
        for one in cluster.description.programs() {
            match one.node {
                Some(number) => {
                    _ = start(
                        world,
                        &node_name(number),
                        &kubelet(&cluster.description, &cluster.pods, number),
                    )
                }
                None if one.name == cluster.program.name => {
                    *cluster.apiserver.lock() = Some(cluster.start_apiserver(CONTROL_PLANE))
                }
                None if parts
                    .manager
                    .as_ref()
                    .is_some_and(|it| it.component.name() == one.name) => {}
                None => _ = start(world, CONTROL_PLANE, &one),
            }
        }
        if let Some(real) = &cluster.real {
            cluster.start_real_clients(real, parts).await;
        }
        if parts.needs_storage_driver() {
            world.start(CONTROL_PLANE, "volume-driver", move |env| storage::run(env, address));
        }
        cluster.wait_until_ready(address, cluster.description.has_controllers).await;
        cluster
    }

    fn start_apiserver(&self, machine: &str) -> Process {
        let Some((real, binary)) = self.real.clone().zip(self.real_apiserver.clone()) else {
            return start(self.world, machine, &self.program);
        };
        // Only the first one is an endpoint, so that a second changes no object.
        let (etcd, is_advertised) = (self.etcd_endpoints(), machine == CONTROL_PLANE);
        let server = Server { etcd, plain_port: APISERVER_PORT, stores_json: true, is_advertised };
        let role = Role::Server(server);
        self.world.start(machine, self.program.name, move |env| real.run(env, binary, role))
    }

    /// Starts them when the apiserver is ready, because a controller-manager without an election gives up after 10 s.
    async fn start_real_clients(&self, real: &Arc<RealPlane>, parts: &RealParts) {
        if let Ok(Some(pods)) = &self.pods {
            let gateway = SocketAddr::new(self.world.ip(GATEWAY), crate::pods::APISERVER_PORT);
            pods.runtime.redirect(SocketAddr::new(self.apiserver().ip(), SECURE_PORT), gateway);
        }
        self.wait_until_ready(self.apiserver(), false).await;
        let root = self.description.root_certificate.as_deref().unwrap_or_default();
        for binary in parts.clients() {
            let (real, role) = (real.clone(), RealPlane::client(parts, self.apiserver(), root));
            self.world.start(CONTROL_PLANE, binary.component.name(), move |env| {
                real.run(env, binary, role)
            });
        }
    }

    /// Returns why one of its real programs cannot go on.
    pub fn failure(&self) -> Option<String> {
        self.real.as_ref()?.failure.get().cloned()
    }

    /// Returns why another run with these real programs can differ.
    pub fn doubt(&self) -> Option<String> {
        self.real.as_ref()?.doubt.get().cloned()
    }

    /// Returns the simulation.
    pub fn world(&self) -> World {
        self.world
    }

    /// Returns the apiserver's address. It serves plain HTTP.
    pub fn apiserver(&self) -> SocketAddr {
        self.description.address
    }

    /// Returns its containers, if it has images. An error is the reason why the cluster cannot run.
    pub fn pods(&self) -> Result<Option<Arc<Pods>>, String> {
        self.failure().map_or_else(|| self.pods.clone(), Err)
    }

    /// Returns the machines of its nodes.
    pub fn nodes(&self) -> impl Iterator<Item = String> + use<> {
        (1..=self.description.nodes).map(node_name)
    }

    /// Returns etcd's address.
    pub fn etcd(&self) -> SocketAddr {
        self.description.apiserver.etcd[0]
    }

    /// Returns the address of each etcd member.
    fn etcd_endpoints(&self) -> Vec<SocketAddr> {
        self.description.apiserver.etcd.clone()
    }

    /// Returns a client of etcd for the test's own use.
    pub fn etcd_client(&self, env: &Env, name: &str) -> etcd::Client {
        let config = etcd::Config {
            endpoints: self.etcd_endpoints(),
            generation: etcd::Generation::Grpc105,
        };
        etcd::Client::new(env, name, config)
    }

    /// Kills the apiserver and restarts it after `pause`.
    pub async fn restart_apiserver(&self, pause: Duration) {
        let process = self.apiserver.lock().clone();
        process.iter().for_each(|process| self.world.kill(process));
        sleep(pause).await;
        *self.apiserver.lock() = Some(self.start_apiserver(CONTROL_PLANE));
    }

    /// Starts another apiserver and returns its address when it is ready.
    pub async fn add_apiserver(&self, machine: &str) -> SocketAddr {
        self.start_apiserver(machine);
        let server = SocketAddr::new(self.world.ip(machine), APISERVER_PORT);
        self.wait_until_ready(server, self.description.has_controllers).await;
        server
    }

    /// Switches a node off. Returns the function that starts it again; `None` if there is no such running node.
    pub fn stop_node(&self, name: &str) -> Option<impl FnOnce() + Send + use<>> {
        let (world, name) = (self.world, name.to_owned());
        let number = (1..=self.description.nodes)
            .find(|it| node_name(*it) == name && world.has_power(&name))?;
        let kubelet = kubelet(&self.description, &self.pods, number);
        world.power_off(&name);
        Some(move || {
            world.power_on(&name);
            start(world, &name, &kubelet);
        })
    }

    /// Waits for an apiserver, and optionally until pods can be created: the namespace `default` has the service
    /// account that a controller gives it. A real program that fails ends the wait.
    async fn wait_until_ready(&self, server: SocketAddr, needs_account: bool) {
        let (world, real) = (self.world, self.real.clone());
        let deadline = world.now() + READY_MAX;
        let gives_up = move |error: &Error| {
            let Some(real) = &real else { return false };
            if world.now() > deadline {
                real.failure.get_or_init(|| {
                    format!("the real control plane is not ready after 2 min: {error}")
                });
            }
            real.failure.get().is_some()
        };
        let path =
            if needs_account { layout::DEFAULT_ACCOUNT } else { "/api/v1/namespaces/default" };
        layout::wait_until_ready(world, server, path, gives_up).await;
    }
}

fn kubelet(
    description: &Description,
    pods: &Result<Option<Arc<Pods>>, String>,
    number: u8,
) -> Program {
    match pods {
        Ok(Some(pods)) => {
            description.kubelet_with_engine(number, pods.runtime.engine(&node_name(number)))
        }
        _ => description.kubelet_program(number),
    }
}
