//! Reads a Service's endpoints, and selects the usable ones as kube-proxy does (`pkg/proxy/topology.go`).

use std::net::IpAddr;
use std::sync::Arc;

use mini_apiserver::rest_client::accessors::{self, items, text};
use mini_apiserver::rest_client::informer::Store;
use serde_json::Value;

/// A port of a Service, an endpoint or a container.
#[derive(Clone, Copy)]
pub struct Port<'v> {
    pub name: &'v str,
    pub protocol: &'v str,
    /// `None` if the manifests do not say.
    pub number: Option<u64>,
    /// Whether its name or `appProtocol` marks it as the HTTP port.
    pub is_http: bool,
}

impl<'v> Port<'v> {
    pub const DNS: Self = Port { name: "", protocol: "UDP", number: Some(53), is_http: false };

    pub fn tcp(number: Option<u64>) -> Self {
        Port { name: "", protocol: "TCP", number, is_http: false }
    }

    /// Returns the ports of calls that go straight to a pod.
    pub fn direct(numbers: &[u16], protocol: &'v str) -> Vec<Self> {
        numbers
            .iter()
            .map(|number| Port { protocol, ..Port::tcp(Some((*number).into())) })
            .collect()
    }

    pub fn is_among(&self, numbers: &[u16]) -> bool {
        numbers.iter().any(|number| self.number == Some((*number).into()))
    }

    /// Whether its name marks it as a port for metrics or health checks.
    pub fn is_monitoring(&self) -> bool {
        let words = ["metrics", "prometheus", "monitoring", "health", "healthz"];
        self.name.split('-').any(|it| words.contains(&it))
    }

    pub fn of(port: &'v Value) -> Self {
        let name = text(port, "/name");
        let is_http = ["http", "web"].contains(&name) || port["appProtocol"] == "http";
        Port { name, protocol: protocol(port), number: port["port"].as_u64(), is_http }
    }
}

pub fn protocol(port: &Value) -> &str {
    port["protocol"].as_str().filter(|it| !it.is_empty()).unwrap_or("TCP")
}

/// A worker's copy of the cluster's endpoints. Only slices list terminating pods.
#[derive(Clone)]
pub enum Table {
    Endpoints(Store),
    Slices(Store),
}

impl Table {
    /// Returns the backends of the Service `NAMESPACE/NAME`.
    pub fn get(&self, key: &str) -> Option<Backends> {
        let objects = match self {
            Table::Endpoints(store) => Vec::from_iter(store.get(key)),
            Table::Slices(store) => {
                let (namespace, name) = accessors::split(key);
                let label = ("kubernetes.io/service-name".to_owned(), name.to_owned());
                store.with_labels(namespace, &[label].into())
            }
        };
        (!objects.is_empty()).then_some(Backends(objects))
    }
}

/// The Endpoints object or the EndpointSlices of one Service.
pub struct Backends(Vec<Arc<Value>>);

/// An endpoint that is ready, or else terminating and still serving.
pub struct Endpoint<'v> {
    pub ip: IpAddr,
    pub node: &'v str,
    pub ports: &'v [Value],
    pub is_ready: bool,
}

impl Backends {
    /// kube-proxy ignores a headless Service. Its clients get the ready addresses from DNS.
    pub fn is_headless(&self) -> bool {
        self.0
            .iter()
            .any(|it| it["metadata"]["labels"]["service.kubernetes.io/headless"].is_string())
    }

    pub fn serving(&self) -> Vec<Endpoint<'_>> {
        let (mut all, is_headless) = (Vec::new(), self.is_headless());
        let mut add = |ip: &str, endpoint, group, is_ready| {
            let (node, ports) = (text(endpoint, "/nodeName"), items(group, "/ports"));
            all.extend(ip.parse().ok().map(|ip| Endpoint { ip, node, ports, is_ready }));
        };
        for object in &self.0 {
            for subset in items(object, "/subsets") {
                for address in items(subset, "/addresses") {
                    add(text(address, "/ip"), address, subset, true);
                }
            }
            for endpoint in items(object, "/endpoints") {
                let state = &endpoint["conditions"];
                let is_ready = state["ready"] != false;
                if is_ready || state["serving"] != false && state["terminating"] == true {
                    add(text(endpoint, "/addresses/0"), endpoint, &**object, is_ready);
                }
            }
        }
        // A slice without ports lists the pods that lack a named targetPort.
        all.retain(|it| if is_headless { it.is_ready } else { !it.ports.is_empty() });
        all
    }
}

/// Keeps the endpoints that get new connections. Under a Local traffic policy, only those on `local_node` count.
pub fn keep_usable(endpoints: &mut Vec<Endpoint>, local_node: Option<&str>) {
    endpoints.retain(|it| local_node.is_none_or(|node| it.node == node));
    if endpoints.iter().any(|it| it.is_ready) {
        endpoints.retain(|it| it.is_ready);
    }
}
