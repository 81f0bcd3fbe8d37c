//! What all workers know about a scenario's services.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Once};

use harness_env::Lock;
use harness_scenario::Scenario;
use harness_scenario::outcome::event_kind::POLICY_ASSUMED;
use harness_scenario::platform::Role;
use harness_sim::World;
use mini_apiserver::rest_client::accessors::{self, items};
use mini_apiserver::rest_client::informer::Store;
use serde_json::Value;

use super::assumptions::Verdict;
use super::called_ports::PortReader;
use super::endpoints::{Table, protocol};
use super::pod_index::PodIndex;
use super::policy::workload_labels;
use super::routes::Ports;
use super::streams::Streams;
use crate::base::api_endpoint::ApiEndpoint;
use crate::base::topology::{Topology, port};
use crate::services::pods::certificates;
use crate::services::pods::mechanisms::Mechanisms;
use crate::services::pods::occupants::Occupants;
use crate::services::pods::real_pods::{RealPods, rule_for};

/// How a service is called.
pub(super) struct Entry {
    /// `NAMESPACE/NAME` of its Service.
    pub key: String,
    /// The port on which its simulated hostNetwork pods listen.
    pub host_port: u16,
    /// The protocol of simulated calls: UDP for DNS and otherwise TCP, unless its initial Service has no such port.
    pub protocol: String,
    /// Its initial Service, or null.
    pub initial: Arc<Value>,
    pub has_ingress: bool,
    pub has_manifest: bool,
}

pub(super) fn entries(scenario: &Scenario, objects: &[Value]) -> BTreeMap<String, Entry> {
    let of_kind = |kind: &'static str| objects.iter().filter(move |it| it["kind"] == kind);
    let initial = BTreeMap::from_iter(of_kind("Service").rev().map(|it| (accessors::key(it), it)));
    let ingresses = Vec::from_iter(of_kind("Ingress"));
    let dns = scenario.platform.with_role(Role::Dns).next();
    let entry = |(name, host_port): (&str, u16)| {
        let workload = scenario.manifests.workload(name);
        let key = workload.and_then(|it| it.route.clone());
        let key = key.unwrap_or_else(|| format!("{}/{name}", scenario.cluster.namespace));
        let usual = if dns == Some(name) { "UDP" } else { "TCP" };
        let ports = initial.get(&key).into_iter().flat_map(|it| items(it, "/spec/ports"));
        let protocol =
            ports.map(protocol).min_by_key(|it| *it != usual).unwrap_or("TCP").to_owned();
        let has_ingress = ingresses.iter().any(|it| rule_for(scenario, it, name).is_some());
        let has_manifest = workload.is_some();
        let initial = Arc::new(initial.get(&key).map_or(Value::Null, |service| (*service).clone()));
        (name.to_owned(), Entry { key, host_port, protocol, initial, has_ingress, has_manifest })
    };
    scenario
        .services
        .iter()
        .map(|it| it.name.as_str())
        .zip(port::HOST_NETWORK..)
        .map(entry)
        .collect()
}

pub struct Directory {
    pub real: RealPods,
    pub occupants: Occupants,
    pub called_ports: PortReader,
    /// Whether a pod runs a real program.
    pub(super) has_programs: bool,
    pub(super) services: BTreeMap<String, Entry>,
    /// The pod labels of the workloads outside kube-system.
    pub(super) workloads: Arc<[Value]>,
    /// The ports of the last pod of each service at each address.
    pub(super) ports: Lock<BTreeMap<(IpAddr, String), Ports>>,
    pub(super) nodes: Vec<IpAddr>,
    pub(super) api: ApiEndpoint,
    pub(super) mechanisms: Mechanisms,
    pub(super) pods: Arc<PodIndex>,
    pub(super) streams: Streams,
    /// The services to which a table or a step gives a certificate.
    pub(super) certificate_holders: BTreeSet<String>,
    /// The uncertain verdicts so far, with their traffic.
    pub(super) assumed: Lock<BTreeSet<(Verdict, String)>>,
    pod_watch: Once,
    /// The machine that runs the pod watch.
    office: String,
}

impl Directory {
    pub fn of(scenario: &Scenario, topology: &Topology, mechanisms: Mechanisms) -> Arc<Self> {
        let nodes = Vec::from_iter(topology.workers.iter().map(|it| it.host.ip));
        let objects = scenario.all_objects();
        let services = entries(scenario, &objects);
        Arc::new(Directory {
            called_ports: PortReader::new(&scenario.manifests, &services),
            real: RealPods::of(scenario),
            occupants: Occupants::new(nodes.clone()),
            has_programs: !scenario.manifests.images.is_empty(),
            services,
            workloads: workload_labels(&objects),
            ports: Lock::default(),
            nodes,
            api: topology.api_endpoint(),
            mechanisms,
            pods: Arc::default(),
            streams: Streams::of(scenario, topology),
            certificate_holders: certificates::holders(scenario),
            assumed: Lock::default(),
            pod_watch: Once::new(),
            office: topology.office.name.clone(),
        })
    }

    /// Returns the API path from which routes are read.
    pub(super) fn endpoints_path(&self) -> &'static str {
        match self.mechanisms.endpoint_slices {
            true => "/apis/discovery.k8s.io/v1/endpointslices",
            false => "/api/v1/endpoints",
        }
    }

    /// Wraps the objects from [`Directory::endpoints_path`].
    pub(super) fn endpoints_table(&self, store: Store) -> Table {
        if self.mechanisms.endpoint_slices { Table::Slices(store) } else { Table::Endpoints(store) }
    }

    /// Starts the watch behind `pods`, unless it runs.
    pub(super) fn watch_pods(&self, world: World) {
        let (pods, api) = (self.pods.clone(), self.api);
        self.pod_watch.call_once(|| {
            world.start(&self.office, "network-plugin", move |env| pods.follow(env, api));
        });
    }

    /// Returns whether a verdict allows the traffic. Puts an uncertain one on the timeline, because the warnings
    /// before a run cannot foresee patches and real programs.
    pub(super) fn enforce(&self, verdict: Verdict, traffic: std::fmt::Arguments) -> bool {
        if !verdict.is_certain()
            && self.assumed.lock().insert((verdict, traffic.to_string()))
            && let Some(warning) = verdict.warning(&traffic.to_string())
        {
            tracing::info!(kind = POLICY_ASSUMED, "{warning}");
        }
        verdict.is_allowed()
    }
}
