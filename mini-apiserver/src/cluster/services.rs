//! Finds the pods behind a Service, as kube-proxy and CoreDNS do.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use harness_env::{Env, Lock, Rng, Tasks};
use serde_json::Value;

use crate::rest_client::accessors::{self, items, text};
use crate::rest_client::informer::{Informer, Store};
use crate::rest_client::{Client, Identity};

/// The objects that kube-proxy and CoreDNS watch.
#[derive(Default)]
pub struct Objects {
    pub services: Store,
    slices: Store,
    pub pods: Store,
}

/// An endpoint of a Service.
pub struct Endpoint {
    pub ip: Ipv4Addr,
    /// The first label of its name.
    pub host: String,
    slice: Arc<Value>,
}

impl Endpoint {
    /// Returns its port for a port of its Service.
    pub fn port(&self, of_service: &Value) -> Option<u16> {
        let mut ports = items(&self.slice, "/ports").iter();
        number(ports.find(|it| text(it, "/name") == text(of_service, "/name"))?)
    }
}

pub fn number(port: &Value) -> Option<u16> {
    port["port"].as_u64()?.try_into().ok()
}

pub fn cluster_ip(service: &Value) -> Option<Ipv4Addr> {
    text(service, "/spec/clusterIP").parse().ok()
}

impl Objects {
    /// Starts the informers for [`Objects::new`].
    pub fn watch(env: &Env, tasks: &Tasks, apiserver: SocketAddr) -> [Informer; 3] {
        let user = Identity::User("system:kube-proxy".to_owned());
        let client =
            Client::new(env, "kube-proxy", apiserver, user).for_release(env, crate::Version::V1_35);
        ["/api/v1/services", "/apis/discovery.k8s.io/v1/endpointslices", "/api/v1/pods"]
            .map(|path| Informer::start(env, tasks, &client, path))
    }

    pub fn new(informers: [Informer; 3]) -> Self {
        let [services, slices, pods] = informers.map(|informer| informer.store);
        Objects { services, slices, pods }
    }

    /// Returns the addresses of a Service's DNS name, or of `host` below that name.
    pub fn addresses(&self, service: &Value, host: Option<&str>) -> Vec<Ipv4Addr> {
        if let Some(ip) = cluster_ip(service).filter(|_| host.is_none()) {
            return vec![ip];
        }
        let endpoints = self.endpoints(service).into_iter();
        endpoints.filter(|it| host.is_none_or(|host| it.host == host)).map(|it| it.ip).collect()
    }

    pub fn pods_at(&self, ip: Ipv4Addr) -> Vec<Arc<Value>> {
        let is_there = |pod: &Arc<Value>| {
            text(pod, "/status/podIP").parse() == Ok(ip) && !accessors::is_finished(pod)
        };
        self.pods.all().into_iter().filter(is_there).collect()
    }

    pub fn service_at(&self, to: SocketAddr) -> Option<Arc<Value>> {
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
    pub fn endpoints(&self, service: &Value) -> Vec<Endpoint> {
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
}

/// A connection or a datagram to a cluster IP.
#[derive(Clone, Copy)]
pub struct Flow {
    pub from: Ipv4Addr,
    pub to: SocketAddr,
    pub is_udp: bool,
}

/// Picks a random endpoint for each flow.
pub struct Balancer {
    random_stream: Box<dyn Fn(&str) -> Rng + Send + Sync>,
    /// The number of connections so far, by client and Service.
    connections: Lock<BTreeMap<(Ipv4Addr, SocketAddr), u64>>,
}

impl Balancer {
    pub fn new(random_stream: impl Fn(&str) -> Rng + Send + Sync + 'static) -> Self {
        Balancer { random_stream: Box::new(random_stream), connections: Lock::default() }
    }

    /// Returns the flow's endpoint. It keeps the `former` one while that is ready.
    pub fn pick(
        &self,
        objects: &Objects,
        service: &Value,
        Flow { from, to, is_udp }: Flow,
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
        let choice =
            (self.random_stream)(&format!("connection {count} from {from} to {to}")).bits();
        addresses.get(choice.checked_rem(addresses.len() as u64)? as usize).copied()
    }
}

#[test]
fn connection_falls_back_to_a_terminating_pod_within_its_traffic_policy() {
    use crate::rest_client::reflector::Delta;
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
