//! The names and the addresses of Services, as CoreDNS and kube-proxy give them to pods.
//!
//! One copy of the objects serves all nodes, and no answer is cached.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::sync::{Arc, OnceLock};

use harness_env::{Env, Lock};
use harness_sim::World;
use harness_vtime::{Directory, Record};
use mini_apiserver::Version;
use mini_apiserver::rest_client::accessors::{self, items, text};
use mini_apiserver::rest_client::informer::{Informer, Store};
use mini_apiserver::rest_client::{Client, Identity};
use serde_json::Value;

use crate::image::Selector;
use crate::shared::Report;

const DOMAIN: &str = ".cluster.local";
/// The address of the first host outside of the cluster, from the range for documentation.
const FIRST_HOST: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);

/// The address of the cluster's name server in the `resolv.conf` of a pod.
const NAME_SERVER: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::new(10, 96, 0, 10), 53));

/// The way of a connection to a pod, in a cluster whose pods without a program serve requests too.
#[doc(hidden)]
pub struct Passage {
    /// The address that it reaches.
    pub address: SocketAddr,
    /// Whether the program is meant to call that pod.
    pub is_expected: bool,
}

pub(crate) type Router = Box<dyn Fn(Ipv4Addr, SocketAddr) -> Option<Passage> + Send + Sync>;

pub(crate) struct Services {
    pub router: OnceLock<Router>,
    world: World,
    /// Those of the images that have programs.
    selectors: Vec<Selector>,
    warn: Report,
    objects: OnceLock<Objects>,
    /// The names outside of the cluster.
    hosts: Lock<BTreeMap<String, Ipv4Addr>>,
    redirections: Lock<BTreeMap<SocketAddr, SocketAddr>>,
    /// The number of connections so far, by their client and their Service.
    connections: Lock<BTreeMap<(Ipv4Addr, SocketAddr), u64>>,
}

#[derive(Default)]
struct Objects {
    services: Store,
    slices: Store,
    pods: Store,
}

/// An endpoint of a Service.
struct Endpoint {
    ip: Ipv4Addr,
    /// The first label of its name.
    host: String,
    slice: Arc<Value>,
}

impl Endpoint {
    /// Returns its port for a port of its Service.
    fn port(&self, of_service: &Value) -> Option<u16> {
        let mut ports = items(&self.slice, "/ports").iter();
        number(ports.find(|it| text(it, "/name") == text(of_service, "/name"))?)
    }
}

fn number(port: &Value) -> Option<u16> {
    port["port"].as_u64()?.try_into().ok()
}

fn cluster_ip(service: &Value) -> Option<Ipv4Addr> {
    text(service, "/spec/clusterIP").parse().ok()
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
        let (router, objects, hosts, redirections, connections) = Default::default();
        Services { router, world, selectors, warn, objects, hosts, redirections, connections }
    }

    pub async fn follow(&self, env: Env, apiserver: SocketAddr) {
        let user = Identity::User("system:kube-proxy".to_owned());
        let client =
            Client::new(&env, "kube-proxy", apiserver, user).for_release(&env, Version::V1_35);
        let tasks = env.tasks();
        let paths =
            ["/api/v1/services", "/apis/discovery.k8s.io/v1/endpointslices", "/api/v1/pods"];
        let [services, slices, pods] =
            paths.map(|path| Informer::start(&env, &tasks, &client, path).store);
        self.objects.get_or_init(|| Objects { services, slices, pods });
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

    /// Returns the endpoint for a new connection to a Service.
    fn balance(
        &self,
        objects: &Objects,
        service: &Value,
        from: Ipv4Addr,
        (to, is_udp): (SocketAddr, bool),
        former: Option<SocketAddr>,
    ) -> Option<SocketAddr> {
        let mut ports = items(service, "/spec/ports").iter();
        let port = ports
            .find(|it| number(it) == Some(to.port()) && (it["protocol"] == "UDP") == is_udp)?;
        let addresses = objects.backends(service, port, from);
        if former.is_some_and(|it| addresses.contains(&it)) {
            return former;
        }
        let mut connections = self.connections.lock();
        let count = connections.entry((from, to)).or_default();
        *count += u64::from(service["spec"]["sessionAffinity"] != "ClientIP");
        let choice = self.world.rng(&format!("connection {count} from {from} to {to}")).bits();
        addresses.get(choice.checked_rem(addresses.len() as u64)? as usize).copied()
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
        self.host(name).or_else(|| self.objects.get()?.resolve(name)).unwrap_or_default()
    }

    fn resolve_at(&self, client: Ipv4Addr, server: SocketAddr, name: &str) -> Vec<Record> {
        let pods = self.objects.get().map(|it| it.pods_at(client)).unwrap_or_default();
        if knows_services(server, &pods) {
            self.resolve(name)
        } else {
            self.host(name).unwrap_or_default()
        }
    }

    fn route(&self, from: Ipv4Addr, mut to: SocketAddr) -> Option<SocketAddr> {
        let objects = self.objects.get()?;
        if let Some(service) = objects.service_at(to) {
            to = self.balance(objects, &service, from, (to, false), None)?;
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
        let found = self.balance(objects, &service, from, (to, true), former);
        if to == NAME_SERVER && found.is_none() {
            let name = accessors::name(&service);
            (self.warn)(format!(
                "a program looks up a name while the Service {name} has no ready pod, and the simulator answers in its place"
            ));
        }
        found
    }
}

impl Objects {
    fn pods_at(&self, ip: Ipv4Addr) -> Vec<Arc<Value>> {
        let is_there = |pod: &Arc<Value>| {
            text(pod, "/status/podIP").parse() == Ok(ip) && !accessors::is_finished(pod)
        };
        self.pods.all().into_iter().filter(is_there).collect()
    }

    fn service_at(&self, to: SocketAddr) -> Option<Arc<Value>> {
        self.services.all().into_iter().find(|it| cluster_ip(it).is_some_and(|ip| to.ip() == ip))
    }

    /// Returns the addresses among which kube-proxy chooses for the pod at `from`. Terminating pods are the fallback.
    fn backends(&self, service: &Value, port: &Value, from: Ipv4Addr) -> Vec<SocketAddr> {
        let is_caller = |pod: &Arc<Value>| {
            text(pod, "/status/podIP").parse() == Ok(from) && !accessors::is_finished(pod)
        };
        let is_local = service["spec"]["internalTrafficPolicy"] == "Local";
        let caller = is_local.then(|| self.pods.all()).into_iter().flatten().find(is_caller);
        let usable = |has_state: fn(&Value) -> bool| {
            let endpoints = self.endpoints_where(service, |it| {
                has_state(&it["conditions"])
                    && caller.as_ref().is_none_or(|pod| pod["spec"]["nodeName"] == it["nodeName"])
            });
            Vec::from_iter(
                endpoints.iter().filter_map(|it| Some(SocketAddr::from((it.ip, it.port(port)?)))),
            )
        };
        match usable(|it| it["ready"] != false) {
            ready if ready.is_empty() => {
                usable(|it| it["serving"] != false && it["terminating"] == true)
            }
            ready => ready,
        }
    }

    /// Returns the ready endpoints.
    fn endpoints(&self, service: &Value) -> Vec<Endpoint> {
        self.endpoints_where(service, |it| it["conditions"]["ready"] != false)
    }

    fn endpoints_where(&self, service: &Value, keep: impl Fn(&Value) -> bool) -> Vec<Endpoint> {
        let label = ("kubernetes.io/service-name".to_owned(), accessors::name(service).to_owned());
        let mut endpoints = Vec::new();
        for slice in self.slices.with_labels(accessors::namespace(service), &[label].into()) {
            let kept = items(&slice, "/endpoints").iter().filter(|it| keep(it));
            endpoints.extend(kept.filter_map(|endpoint| {
                let ip: Ipv4Addr = endpoint["addresses"][0].as_str()?.parse().ok()?;
                let host = endpoint["hostname"].as_str().map(str::to_owned);
                let host = host.unwrap_or_else(|| ip.to_string().replace('.', "-"));
                Some(Endpoint { ip, host, slice: slice.clone() })
            }));
        }
        endpoints.sort_by_key(|endpoint| endpoint.ip);
        endpoints
    }

    /// Follows the specification of DNS-based service discovery in Kubernetes.
    fn resolve(&self, name: &str) -> Option<Vec<Record>> {
        if let Some(reversed) = name.strip_suffix(".in-addr.arpa") {
            return Some(
                self.names_of(reversed.parse::<Ipv4Addr>().ok()?.to_bits().swap_bytes().into()),
            );
        }
        let labels: Vec<_> = name.strip_suffix(DOMAIN)?.split('.').collect();
        let (front, name, namespace) = match &labels[..] {
            [dashed, _, "pod"] => {
                return Some(vec![Record::Address(dashed.replace('-', ".").parse().ok()?)]);
            }
            [front @ .., name, namespace, "svc"] => (front, name, namespace),
            _ => return None,
        };
        let service = self.services.get(&accessors::join(namespace, name))?;
        let (endpoints, ports) = (self.endpoints(&service), items(&service, "/spec/ports"));
        let targets = |port: &Value| -> Vec<Record> {
            let own = cluster_ip(&service).map(|_| vec![(number(port), full_name(&service))]);
            let of_endpoint =
                |it: &Endpoint| (it.port(port), format!("{}.{}", it.host, full_name(&service)));
            let targets =
                own.unwrap_or_else(|| endpoints.iter().map(of_endpoint).collect()).into_iter();
            targets
                .filter_map(|(port, target)| Some(Record::Service { port: port?, target }))
                .collect()
        };
        Some(match (front, service["spec"]["externalName"].as_str()) {
            ([], Some(alias)) => vec![Record::Alias(alias.trim_end_matches('.').to_owned())],
            ([], None) => {
                let ips = cluster_ip(&service).map(|ip| vec![ip]);
                let ips = ips.unwrap_or_else(|| endpoints.iter().map(|it| it.ip).collect());
                ips.into_iter().map(Record::Address).chain(ports.iter().flat_map(targets)).collect()
            }
            ([host], _) => endpoints
                .iter()
                .filter(|it| it.host == *host)
                .map(|it| Record::Address(it.ip))
                .collect(),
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

    fn names_of(&self, ip: Ipv4Addr) -> Vec<Record> {
        let names = self.services.all().into_iter().flat_map(|service| {
            let own = (cluster_ip(&service) == Some(ip)).then(|| full_name(&service));
            let endpoints = self.endpoints(&service).into_iter().filter(move |it| it.ip == ip);
            own.into_iter()
                .chain(endpoints.map(move |it| format!("{}.{}", it.host, full_name(&service))))
        });
        names.map(Record::Pointer).collect()
    }
}

#[test]
fn connection_falls_back_to_a_terminating_pod_within_its_traffic_policy() {
    use mini_apiserver::rest_client::reflector::Delta;
    use serde_json::json;

    let objects = Objects::default();
    let metadata =
        json!({ "namespace": "n", "name": "s", "labels": { "kubernetes.io/service-name": "s" } });
    let draining = json!({ "ready": false, "serving": true, "terminating": true });
    let endpoints = json!([
        { "addresses": ["10.0.0.1"], "nodeName": "a", "conditions": draining },
        { "addresses": ["10.0.0.2"], "nodeName": "b" },
    ]);
    let slice = json!({ "metadata": metadata, "ports": [{ "port": 80 }], "endpoints": endpoints });
    objects.slices.apply(Delta::Upsert(slice));
    let caller = json!({ "spec": { "nodeName": "a" }, "status": { "podIP": "10.0.0.9" } });
    objects.pods.apply(Delta::Upsert(caller));
    for (policy, pod) in [("Cluster", 2), ("Local", 1)] {
        let service = json!({ "metadata": metadata, "spec": { "internalTrafficPolicy": policy } });
        let found = objects.backends(&service, &json!({}), Ipv4Addr::new(10, 0, 0, 9));
        assert_eq!(found, [SocketAddr::from(([10, 0, 0, pod], 80))]);
    }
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
