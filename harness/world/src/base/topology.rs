//! The machines of a cluster with Kubernetes and their addresses.
//!
//! Programs use IP addresses, because there was no name service between the simulated services and
//! linkerd either. Machines of one kind are spread over the zones in turn.

use std::net::{IpAddr, SocketAddr};

use harness_sim::MachineSpec;
use mini_apiserver::Version;

use super::api_endpoint::ApiEndpoint;
use harness_scenario::platform::Nodes;
use harness_scenario::{Scenario, Settings};

/// The machine of the load balancer in front of the apiservers.
pub const API_BALANCER: &str = "elb-api";
/// The machine of the load balancer between the users and the workers.
pub(crate) const EDGE_BALANCER: &str = "elb-edge";

/// The largest etcd cluster that a scenario can grow to.
const ETCD_MAX: usize = 9;
/// Addresses for pods on each worker.
const PODS_PER_WORKER: u8 = 120;
/// One of so many addresses stays free: during a rollout both versions run, and a released address
/// is not assigned again at once.
const SPARE_SHARE: usize = 10;

/// The ports of the programs.
pub mod port {
    /// The client port of etcd.
    pub const ETCD_CLIENT: u16 = 2379;
    /// The peer port of etcd.
    pub const ETCD_PEER: u16 = 2380;
    /// The apiserver (`--insecure-port`).
    pub const APISERVER: u16 = 8080;
    /// The load balancer of the apiservers, for real programs.
    pub(crate) const APISERVER_TLS: u16 = 6443;
    /// The first port of the services whose pods have the address of their node, without a mesh.
    pub(crate) const HOST_NETWORK: u16 = 11_000;
    /// The proxy of linkerd.
    pub const MESH: u16 = 4140;
    /// The admin page of linkerd.
    pub const MESH_ADMIN: u16 = 9990;
    /// The port of a service at the address of its pod.
    pub const SERVICE: u16 = 8000;
    /// The first host port of the entry services.
    pub const ENTRY: u16 = 30_000;
    /// The port of programs that are alone on their machine.
    pub const WEB: u16 = 80;
}

/// A machine with its zone and address.
#[derive(Clone, Debug)]
pub struct Host {
    /// The machine's name.
    pub name: String,
    /// The machine's zone.
    pub zone: String,
    /// The machine's address.
    pub ip: IpAddr,
}

impl Host {
    pub(super) fn new(name: impl Into<String>, zone: &str, [group, high, low]: [usize; 3]) -> Self {
        let ip = [10, group as u8, high as u8, low as u8].into();
        Host { name: name.into(), zone: zone.to_owned(), ip }
    }

    /// Returns the machine as the simulator needs it.
    pub(super) fn spec(&self) -> MachineSpec {
        MachineSpec::new(&self.name).zone(&self.zone).ip(self.ip).cores(2)
    }

    /// The address of a port.
    pub fn port(&self, port: u16) -> SocketAddr {
        SocketAddr::new(self.ip, port)
    }
}

/// A machine that runs pods.
#[derive(Clone, Debug)]
pub struct Worker {
    /// The machine.
    pub host: Host,
    /// The addresses for its pods.
    pub pod_ips: Vec<IpAddr>,
}

/// The machines of a cluster with Kubernetes.
#[derive(Clone, Debug)]
pub struct Topology {
    /// Machines for the largest etcd cluster; the first ones have a member from the start.
    pub etcd: Vec<Host>,
    /// Machines with an apiserver, a controller-manager and a scheduler each.
    pub masters: Vec<Host>,
    /// Machines that run pods.
    pub workers: Vec<Worker>,
    /// The load balancer in front of the apiservers.
    pub api_balancer: Host,
    /// The load balancer in front of the entry services.
    pub edge_balancer: Host,
    /// The database of the ledgers. Its machine exists only if a service books.
    pub database: Host,
    /// The bank's physical data centres; none without a journey that begins there.
    pub data_centres: Vec<Host>,
    /// The card network. Its machine exists only with data centres.
    pub card_network: Host,
    /// The customers' phones.
    pub customers: Host,
    /// The monitor and the pager.
    pub monitor: Host,
    /// The external health check.
    pub health_check: Host,
    /// The machine of the staff.
    pub office: Host,
    /// The capacity of the workers, and the number of spare ones at the end of `workers`.
    pub nodes: Option<Nodes>,
    has_database: bool,
    pub(crate) release: Version,
}

/// Checks that `workers` have enough addresses for `pods`.
///
/// # Errors
/// The number of workers that is needed.
pub fn check_pod_capacity(pods: usize, workers: usize) -> Result<(), String> {
    let each = usize::from(PODS_PER_WORKER) - usize::from(PODS_PER_WORKER) / SPARE_SHARE;
    if pods <= workers * each {
        return Ok(());
    }
    let enough = pods.div_ceil(each);
    Err(format!("{pods} pods need {enough} workers at {each} per worker, but there are {workers}"))
}

impl Topology {
    /// The machines of a scenario with these settings.
    pub fn of(scenario: &Scenario, settings: &Settings) -> Self {
        let zones = &scenario.cluster.zones;
        let zone = |n: usize| zones[n % zones.len()].as_str();
        let numbered = |kind: &str, group, n: usize| {
            Host::new(format!("{kind}-{}", n + 1), zone(n), [group, n / 200, n % 200 + 1])
        };
        let spread = |kind, group, count| (0..count).map(|n| numbered(kind, group, n)).collect();
        let outside = |name: &str, n| Host::new(name, name, [9, 0, n]);
        let inside = |name: &str, n| Host::new(name, zone(n), [8, 0, n]);
        let nodes = scenario.platform.nodes.clone();
        let workers =
            settings.number("workers") as usize + nodes.as_ref().map_or(0, |it| it.spare as usize);
        let worker = |n: usize| Worker {
            host: numbered("node", 3, n),
            pod_ips: (1..=PODS_PER_WORKER)
                .map(|pod| [100, 64 + (n / 250) as u8, (n % 250) as u8, pod].into())
                .collect(),
        };
        Topology {
            etcd: spread("etcd", 1, ETCD_MAX.max(scenario.cluster.etcd_members as usize)),
            masters: spread("master", 2, scenario.cluster.apiservers as usize),
            workers: (0..workers).map(worker).collect(),
            api_balancer: inside(API_BALANCER, 1),
            edge_balancer: inside(EDGE_BALANCER, 2),
            database: inside("database", 3),
            data_centres: match scenario.has_data_centres() {
                true => vec![outside("dc-1", 1), outside("dc-2", 2)],
                false => Vec::new(),
            },
            card_network: outside("mastercard", 3),
            customers: outside("customers", 4),
            monitor: outside("monitor", 5),
            health_check: outside("pingdom", 6),
            office: outside("office", 7),
            nodes,
            has_database: scenario.has_database(),
            // A run rejects an unknown release before it starts any client.
            release: scenario.version(settings, "kubernetes").parse().unwrap_or(Version::V1_35),
        }
    }

    pub(crate) fn api_endpoint(&self) -> ApiEndpoint {
        ApiEndpoint { address: self.api(), release: self.release }
    }

    pub(crate) fn worker_cores(&self) -> usize {
        self.nodes.clone().unwrap_or_default().cpu.div_ceil(1000) as usize
    }

    /// The machines as the simulator needs them.
    pub fn machines(&self) -> Vec<MachineSpec> {
        let plain = Host::spec;
        let worker = |worker: &Worker| {
            plain(&worker.host).cores(self.worker_cores()).pod_ips(worker.pod_ips.iter().copied())
        };
        let mut machines: Vec<MachineSpec> = Vec::new();
        machines.extend(self.etcd.iter().map(plain));
        machines.extend(self.masters.iter().map(|host| plain(host).cores(4)));
        machines.extend(self.workers.iter().map(worker));
        machines.extend([&self.api_balancer, &self.edge_balancer].map(plain));
        machines.extend(self.has_database.then(|| plain(&self.database)));
        machines.extend(self.data_centres.first().map(|_| plain(&self.card_network)));
        machines
            .extend([&self.customers, &self.monitor, &self.health_check, &self.office].map(plain));
        machines.extend(self.data_centres.iter().map(plain));
        machines
    }

    /// The address of the apiservers, behind their load balancer.
    pub fn api(&self) -> SocketAddr {
        self.api_balancer.port(port::APISERVER)
    }

    /// The client address of the `n`th etcd machine.
    pub fn etcd_client(&self, n: usize) -> SocketAddr {
        self.etcd[n].port(port::ETCD_CLIENT)
    }
}
