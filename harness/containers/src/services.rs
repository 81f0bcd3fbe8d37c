//! The names and the addresses of Services, as CoreDNS and kube-proxy give them to pods.
//!
//! One copy of the objects serves all nodes, and no answer is cached.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::sync::{Arc, OnceLock};

use harness_env::{Env, Lock};
use harness_sim::World;
use harness_vtime::{Directory, Record};
use mini_apiserver::cluster::services::{Balancer, Endpoint, Flow, Objects, cluster_ip, number};
use mini_apiserver::rest_client::accessors::{self, items, text};
use serde_json::Value;

use crate::selector::Selector;
use crate::shared::Report;

const DOMAIN: &str = ".cluster.local";
/// The address of the first host outside of the cluster, from the range for documentation.
const FIRST_HOST: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);

/// The address of the cluster's name server in the `resolv.conf` of a pod.
const NAME_SERVER: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::new(10, 96, 0, 10), 53));

/// The way of a connection to a pod, in a cluster whose pods without a program serve requests too.
pub struct Passage {
    /// The address that it reaches.
    pub address: SocketAddr,
    /// Whether the program is meant to call that pod.
    pub is_expected: bool,
}

pub(crate) type Router = Box<dyn Fn(Ipv4Addr, SocketAddr) -> Option<Passage> + Send + Sync>;

pub(crate) struct Services {
    pub router: OnceLock<Router>,
    /// Those of the images that have programs.
    selectors: Vec<Selector>,
    warn: Report,
    objects: OnceLock<Objects>,
    /// The names outside of the cluster.
    hosts: Lock<BTreeMap<String, Ipv4Addr>>,
    redirections: Lock<BTreeMap<SocketAddr, SocketAddr>>,
    balancer: Balancer,
}

fn full_name(service: &Value) -> String {
    format!("{}.{}.svc{DOMAIN}", accessors::name(service), accessors::namespace(service))
}

/// Returns whether the name server that some pods reach at an address knows the cluster's names.
///
/// A node's resolver does not, although it shares [`NAME_SERVER`] with the cluster's here, and neither does a public
/// one. Pods on the host network share an address, so they get the cluster's names if one of them is meant to.
fn knows_services(server: SocketAddr, pods: &[Arc<Value>]) -> bool {
    let asks_node = |pod: &Arc<Value>| match text(pod, "/spec/dnsPolicy") {
        "ClusterFirst" => pod["spec"]["hostNetwork"] == true,
        policy => policy == "Default",
    };
    if server == NAME_SERVER {
        return pods.is_empty() || !pods.iter().all(asks_node);
    }
    matches!(server, SocketAddr::V4(it) if it.ip().is_private() || it.ip().is_link_local())
}

impl Services {
    pub fn new(world: World, selectors: Vec<Selector>, warn: Report) -> Self {
        let (router, objects, hosts, redirections) = Default::default();
        let balancer = Balancer::new(move |stream| world.rng(stream));
        Services { router, selectors, warn, objects, hosts, redirections, balancer }
    }

    pub async fn follow(&self, env: Env, apiserver: SocketAddr) {
        let tasks = env.tasks();
        let informers = Objects::watch(&env, &tasks, apiserver);
        self.objects.get_or_init(|| Objects::new(informers));
        std::future::pending().await
    }

    pub fn redirect(&self, from: SocketAddr, to: SocketAddr) {
        self.redirections.lock().insert(from, to);
    }

    pub fn add_host(&self, name: &str, port: u16, server: SocketAddr) {
        let mut hosts = self.hosts.lock();
        let ip = Ipv4Addr::from(FIRST_HOST.to_bits() + hosts.len() as u32);
        self.redirect((*hosts.entry(name.to_owned()).or_insert(ip), port).into(), server);
    }

    fn host(&self, name: &str) -> Option<Vec<Record>> {
        self.hosts.lock().get(name).map(|ip| vec![Record::Address(*ip)])
    }

    /// Warns of a connection to a pod that has no program at all.
    fn check_target(&self, objects: &Objects, to: SocketAddr, behaviour: &str) {
        let (pods, ip) = (objects.pods.all(), to.ip().to_string());
        let is_target =
            |pod: &&Arc<Value>| pod["status"]["podIP"] == *ip && !accessors::is_finished(pod);
        let Some(pod) = pods.iter().find(is_target) else { return };
        let images: Vec<_> =
            items(pod, "/spec/containers").iter().map(|it| text(it, "/image")).collect();
        if !images.iter().any(|image| self.selectors.iter().any(|it| it.matches(image))) {
            let name = Selector::of(images.first().unwrap_or(&""));
            (self.warn)(format!(
                "a program connects to a pod of the image `{name}`, which has no program and {behaviour}"
            ));
        }
    }
}

impl Directory for Services {
    fn resolve(&self, name: &str) -> Vec<Record> {
        self.host(name).or_else(|| resolve(self.objects.get()?, name)).unwrap_or_default()
    }

    fn resolve_at(&self, client: Ipv4Addr, server: SocketAddr, name: &str) -> Vec<Record> {
        let pods = self.objects.get().map_or_default(|it| it.pods_at(client));
        if knows_services(server, &pods) {
            self.resolve(name)
        } else {
            self.host(name).unwrap_or_default()
        }
    }

    fn route(&self, from: Ipv4Addr, mut to: SocketAddr) -> Option<SocketAddr> {
        let objects = self.objects.get()?;
        if let Some(service) = objects.service_at(to) {
            to = self.balancer.pick(objects, &service, Flow { from, to, is_udp: false }, None)?;
        }
        if let Some(passage) = self.router.get().and_then(|router| router(from, to)) {
            if !passage.is_expected {
                self.check_target(objects, to, "answers only plain HTTP");
            }
            return Some(passage.address);
        }
        self.check_target(objects, to, "never answers");
        Some(self.redirections.lock().get(&to).copied().unwrap_or(to))
    }

    fn route_datagram(
        &self,
        from: Ipv4Addr,
        to: SocketAddr,
        former: Option<SocketAddr>,
    ) -> Option<SocketAddr> {
        let objects = self.objects.get()?;
        let Some(service) = objects.service_at(to) else { return Some(to) };
        // The name server of a node has the same address here. CoreDNS forwards to it, and would ask itself.
        let asks_node = |pods: &[Arc<Value>]| {
            !knows_services(to, pods) || pods.iter().any(|it| it["spec"]["dnsPolicy"] == "Default")
        };
        if to == NAME_SERVER && asks_node(&objects.pods_at(from)) {
            return None;
        }
        let found = self.balancer.pick(objects, &service, Flow { from, to, is_udp: true }, former);
        if to == NAME_SERVER && found.is_none() {
            let name = accessors::name(&service);
            (self.warn)(format!(
                "a program looks up a name while the Service {name} has no ready pod, and the simulator answers in its place"
            ));
        }
        found
    }
}

/// Follows the specification of DNS-based service discovery in Kubernetes.
fn resolve(objects: &Objects, name: &str) -> Option<Vec<Record>> {
    if let Some(reversed) = name.strip_suffix(".in-addr.arpa") {
        return Some(names_of(
            objects,
            reversed.parse::<Ipv4Addr>().ok()?.to_bits().swap_bytes().into(),
        ));
    }
    let labels: Vec<_> = name.strip_suffix(DOMAIN)?.split('.').collect();
    let (front, name, namespace) = match &labels[..] {
        [dashed, _, "pod"] => {
            return Some(vec![Record::Address(dashed.replace('-', ".").parse().ok()?)]);
        }
        [front @ .., name, namespace, "svc"] => (front, name, namespace),
        _ => return None,
    };
    let service = objects.services.get(&accessors::join(namespace, name))?;
    let (endpoints, ports) = (objects.endpoints(&service), items(&service, "/spec/ports"));
    let targets = |port: &Value| -> Vec<Record> {
        let own = cluster_ip(&service).map(|_| vec![(number(port), full_name(&service))]);
        let of_endpoint =
            |it: &Endpoint| (it.port(port), format!("{}.{}", it.host, full_name(&service)));
        let targets =
            own.unwrap_or_else(|| endpoints.iter().map(of_endpoint).collect()).into_iter();
        targets.filter_map(|(port, target)| Some(Record::Service { port: port?, target })).collect()
    };
    Some(match (front, service["spec"]["externalName"].as_str()) {
        ([], Some(alias)) => vec![Record::Alias(alias.trim_end_matches('.').to_owned())],
        ([], None) => objects
            .addresses(&service, None)
            .into_iter()
            .map(Record::Address)
            .chain(ports.iter().flat_map(targets))
            .collect(),
        ([host], _) => {
            objects.addresses(&service, Some(host)).into_iter().map(Record::Address).collect()
        }
        ([name, protocol], _) => {
            let (name, protocol) = (name.strip_prefix('_')?, protocol.strip_prefix('_')?);
            let is_named = |it: &&Value| {
                it["name"] == name && text(it, "/protocol").eq_ignore_ascii_case(protocol)
            };
            ports.iter().filter(is_named).flat_map(targets).collect()
        }
        _ => Vec::new(),
    })
}

fn names_of(objects: &Objects, ip: Ipv4Addr) -> Vec<Record> {
    let names = objects.services.all().into_iter().flat_map(|service| {
        let own = (cluster_ip(&service) == Some(ip)).then(|| full_name(&service));
        let endpoints = objects.endpoints(&service).into_iter().filter(move |it| it.ip == ip);
        own.into_iter()
            .chain(endpoints.map(move |it| format!("{}.{}", it.host, full_name(&service))))
    });
    names.map(Record::Pointer).collect()
}

#[test]
fn only_name_servers_of_the_cluster_know_services() {
    for (server, policies, host_network, expected) in [
        ("10.96.0.10:53", &["ClusterFirst"][..], false, true),
        ("10.96.0.10:53", &["None"], false, true),
        ("10.96.0.10:53", &[], false, true),
        ("10.96.0.10:53", &["Default"], false, false),
        ("10.96.0.10:53", &["ClusterFirst"], true, false),
        ("10.96.0.10:53", &["ClusterFirst", "ClusterFirstWithHostNet"], true, true),
        ("10.96.0.11:53", &["Default"], false, true),
        ("203.0.113.1:53", &["ClusterFirst"], false, false),
    ] {
        let pod = |policy| serde_json::json!({ "spec": { "dnsPolicy": policy, "hostNetwork": host_network } });
        let pods = Vec::from_iter(policies.iter().map(pod).map(Arc::new));
        assert_eq!(
            knows_services(server.parse().unwrap(), &pods),
            expected,
            "{server} {policies:?}"
        );
    }
}
