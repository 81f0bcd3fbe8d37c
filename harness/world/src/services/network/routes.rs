//! Routes a call with one worker's tables: chooses an endpoint and a port, and applies the NetworkPolicies.
//!
//! The caller then connects to the chosen pod directly.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use harness_env::{Lock, Rng};
use harness_scenario::outcome::FailureReason;
use mini_apiserver::rest_client::accessors::{self, items, text};
use serde_json::Value;
use tokio::time::sleep;

use super::called_ports::CalledPorts;
use super::directory::{Directory, Entry};
use super::endpoints::{Backends, Port, Table, keep_usable, protocol};
use super::kube_proxy::Tables;
use super::policy::{End, Policies, any_port};
use crate::base::http::{Answer, RequestError};
use crate::base::topology::{Host, port};
use crate::record::telemetry::{FailureKind, Trace};
use crate::services::pods::occupants::{Occupant, RealPod};
use crate::services::pods::real_call::RealCall;
use crate::services::pods::real_pods::RealPods;

/// The ports on which a pod listens; none for any.
pub type Ports = Option<BTreeSet<u64>>;
/// The reason for which a call reaches no pod, and its detail.
pub type Unrouted = (FailureReason, FailureKind, String);

/// The port of a Service that a call names.
#[derive(Clone, Copy)]
pub enum ServicePort<'p> {
    /// The port of a journey. Only a pod with a real program tells it apart from the others.
    Http(u16),
    /// One of the ports in the caller's settings. There is at least one.
    Named(&'p [u16]),
    Dns,
}

/// Chooses among the pods that can take a call.
pub trait Balancer {
    /// Returns `None` only if there is no pod, or it refuses all of them.
    fn choose(&mut self, service: &str, pods: &[IpAddr]) -> Option<IpAddr>;
}

impl Balancer for Rng {
    fn choose(&mut self, _: &str, pods: &[IpAddr]) -> Option<IpAddr> {
        self.pick(pods).copied()
    }
}

/// The routes of one worker. Clones share them.
#[derive(Clone)]
pub struct Routes {
    pub(super) directory: Arc<Directory>,
    pub(super) tables: Arc<Lock<Tables>>,
    /// The name and the address of the worker.
    pub(super) node: (String, IpAddr),
}

impl Routes {
    pub fn new(directory: Arc<Directory>, worker: &Host) -> Self {
        Routes { directory, tables: Arc::default(), node: (worker.name.clone(), worker.ip) }
    }

    /// Returns the name of a service in DNS, relative to `svc.cluster.local`.
    pub fn host_name(&self, service: &str) -> Option<String> {
        let (namespace, name) = self.directory.services.get(service)?.key.split_once('/')?;
        Some(format!("{name}.{namespace}"))
    }

    /// Returns the port on which a pod of a service listens at an address.
    pub fn port_at(&self, service: &str, ip: IpAddr) -> Option<u16> {
        match self.directory.nodes.contains(&ip) {
            true => self.directory.services.get(service).map(|it| it.host_port),
            false => Some(port::SERVICE),
        }
    }

    /// Notes the ports of a pod that starts.
    pub fn set_ports(&self, service: &str, ip: IpAddr, ports: Ports) {
        self.add_occupant(service, ip, ports.clone());
        self.directory.ports.lock().insert((ip, service.to_owned()), ports);
    }

    /// Lets real programs reach a simulated pod at these ports.
    pub fn add_occupant(&self, service: &str, ip: IpAddr, ports: Ports) {
        if let Some(port) = self.port_at(service, ip).filter(|_| self.directory.has_programs) {
            self.directory.occupants.add(ip, service, Occupant::Simulated(ports, port));
        }
    }

    /// Returns the services with real programs, if the scenario has an `[[image]]`.
    pub fn real(&self) -> Option<&RealPods> {
        self.directory.has_programs.then_some(&self.directory.real)
    }

    /// Returns the pod that was picked for a service, if it runs a real program.
    pub fn real_pod(&self, service: &str, ip: IpAddr) -> Option<RealPod> {
        self.real().and_then(|_| self.directory.occupants.real_at(ip, Some(service)))
    }

    /// Returns the port at which a journey calls a service.
    pub fn port_of(&self, journey: &str, service: &str) -> ServicePort<'static> {
        ServicePort::Http(self.directory.real.port(journey, service))
    }

    /// Returns the port at which a pod with these settings calls a service.
    pub fn called_port<'p>(
        &self,
        known: &'p CalledPorts,
        journey: &str,
        service: &str,
    ) -> ServicePort<'p> {
        match known.get(service).filter(|_| !self.directory.real.services.contains(service)) {
            Some(ports) => ServicePort::Named(ports),
            None => self.port_of(journey, service),
        }
    }

    /// Reads the settings of a pod that starts.
    pub fn called_ports(&self, pod: &Value) -> CalledPorts {
        self.directory.called_ports.read(pod)
    }

    /// Prepares the call of the pod that was picked for a service, if it runs a real program.
    pub fn real_call<'c>(
        &self,
        (journey, service): (&str, &'c str),
        to: SocketAddr,
        within: Duration,
    ) -> Option<RealCall<'c>> {
        let pod = self.real_pod(service, to.ip())?;
        Some(RealCall {
            service,
            pod,
            to,
            target: self.directory.real.target(journey, service),
            within,
        })
    }

    /// Whether a DNS answer leads to a service's pods: through its Service, through another one, or directly. Any
    /// address does if the worker knows no cluster IP of the service.
    pub fn leads_to(&self, address: Ipv4Addr, service: &str) -> bool {
        let cluster_ip = |it: &Value| text(it, "/spec/clusterIP").parse::<Ipv4Addr>().ok();
        if self
            .service_object(service)
            .and_then(|it| cluster_ip(&it))
            .is_none_or(|it| it == address)
        {
            return true;
        }
        let pods = |backends: Option<Backends>| {
            BTreeSet::from_iter(backends.iter().flat_map(Backends::serving).map(|it| it.ip))
        };
        let (own, services) = (pods(self.backends(service)), self.tables.lock().services.all());
        let alias = services.iter().find(|it| cluster_ip(it) == Some(address));
        own.contains(&address.into())
            || !own.is_disjoint(&pods(alias.and_then(|it| self.table()?.get(&accessors::key(it)))))
    }

    fn service_object(&self, service: &str) -> Option<Arc<Value>> {
        self.tables.lock().services.get(&self.directory.services.get(service)?.key)
    }

    pub(super) fn table(&self) -> Option<Table> {
        self.tables.lock().endpoints.as_ref().map(|(_, table)| table.clone())
    }

    pub(super) fn backends(&self, service: &str) -> Option<Backends> {
        self.table()?.get(&self.directory.services.get(service)?.key)
    }

    /// Whether a service's traffic policy keeps a request on the node at which it arrives.
    pub(super) fn is_local_only(&self, service: &str, is_external: bool) -> bool {
        let field = if is_external { "externalTrafficPolicy" } else { "internalTrafficPolicy" };
        self.service_object(service)
            .is_some_and(|it| it["spec"][field] == "Local" && it["spec"]["clusterIP"] != "None")
    }

    /// Whether pods of a service can have a certificate, so that connections to them need a handshake.
    pub fn has_certificates(&self, service: &str) -> bool {
        self.directory.certificate_holders.contains(service)
    }

    pub fn is_headless(&self, service: &str) -> bool {
        self.backends(service).is_some_and(|it| it.is_headless())
    }

    /// Returns the simulated pods of a service that can get a new connection from this worker.
    pub fn usable_pods(&self, service: &str) -> Vec<SocketAddr> {
        let Some(backends) = self.backends(service) else { return Vec::new() };
        let mut endpoints = backends.serving();
        keep_usable(&mut endpoints, self.is_local_only(service, false).then_some(&self.node.0));
        let address = |ip| Some(SocketAddr::new(ip, self.port_at(service, ip)?));
        endpoints.iter().filter_map(|it| address(it.ip)).collect()
    }

    /// Draws a pod of a service, for the pod at `from` or else for a user.
    ///
    /// # Errors
    /// There is none, it listens on no port of the Service, or the packets are dropped, which is a timeout.
    pub fn pick(
        &self,
        service: &str,
        port: ServicePort,
        from: Option<IpAddr>,
        rng: &mut Rng,
    ) -> Result<SocketAddr, Unrouted> {
        self.pick_with(None, service, port, from, rng)
    }

    /// As [`Routes::pick`], with the endpoints in `table`.
    pub(super) fn pick_in(
        &self,
        table: Option<Table>,
        service: &str,
        port: ServicePort,
        from: Option<IpAddr>,
        balancer: &mut dyn Balancer,
    ) -> Result<SocketAddr, Unrouted> {
        let no_route = |why: &str| (FailureReason::NoRoute, FailureKind::Other, why.to_owned());
        let no_port = || no_route("its Service has no port for the call");
        let table = table.ok_or_else(|| no_route("kube-proxy has no routes yet"))?;
        let known =
            self.directory.services.get(service).and_then(|it| Some((it, table.get(&it.key)?)));
        let (entry, backends) =
            known.ok_or_else(|| no_route("it has no Service or no Endpoints"))?;
        let mut endpoints = backends.serving();
        let has_pod = !endpoints.is_empty();
        let names = match port {
            ServicePort::Named(numbers) if !backends.is_headless() => {
                Some(self.port_names(service, entry, numbers)?)
            }
            _ => None,
        };
        let carries_call = |port: &Value| {
            protocol(port) == entry.protocol
                && names
                    .as_ref()
                    .is_none_or(|names| names.iter().any(|name| name == text(port, "/name")))
        };
        endpoints.retain(|it| it.ports.is_empty() || it.ports.iter().any(carries_call));
        let has_port = !endpoints.is_empty();
        let is_local_only = self.is_local_only(service, from.is_none());
        keep_usable(&mut endpoints, is_local_only.then_some(&self.node.0));
        let chosen = balancer.choose(service, &Vec::from_iter(endpoints.iter().map(|it| it.ip)));
        let endpoint = endpoints.iter().find(|it| Some(it.ip) == chosen);
        let endpoint = endpoint.ok_or_else(|| match (has_pod, has_port) {
            _ if !endpoints.is_empty() => {
                let why = "the caller has ejected all its pods".to_owned();
                (FailureReason::NoRoute, FailureKind::AllEjected, why)
            }
            (false, _) => no_route("its Service has no ready pod"),
            (true, false) => no_port(),
            (true, true) => {
                let why = "its traffic policy is Local, and the node has no pod of it";
                (FailureReason::TimedOut, FailureKind::Other, why.to_owned())
            }
        })?;

        let mut to =
            SocketAddr::new(endpoint.ip, self.port_at(service, endpoint.ip).ok_or_else(no_port)?);
        let mut ports =
            Vec::from_iter(endpoint.ports.iter().filter(|it| carries_call(it)).map(Port::of));
        // Nothing translates the port of a headless Service.
        if let ServicePort::Named(numbers) = port
            && backends.is_headless()
        {
            ports = Port::direct(numbers, &entry.protocol);
        }
        let mut closed = None;
        if self.real_pod(service, to.ip()).is_some() {
            ports = vec![self.target_port(service, port, endpoint.ports).ok_or_else(no_port)?];
            to.set_port(ports[0].number.unwrap_or_default() as u16);
        } else if let Some(Some(open)) =
            self.directory.ports.lock().get(&(to.ip(), service.to_owned()))
        {
            let is_open = |port: &Port| port.number.is_some_and(|it| open.contains(&it));
            match ports.iter().any(is_open) {
                true => ports.retain(is_open),
                false => closed = ports.first().and_then(|it| it.number),
            }
        }

        let is_allowed = match (from, port) {
            // A DNS service without a manifest stands for the one in kube-system.
            (Some(from), ServicePort::Dns) if !entry.has_manifest => self.reaches_cluster_dns(from),
            (Some(from), _) => {
                self.is_allowed(&self.directory.pods.end(from), service, to.ip(), &ports)
            }
            (None, _) => {
                let user = End::of_user(entry.has_ingress, is_local_only, self.node.1);
                self.is_allowed(&user, service, to.ip(), &ports)
            }
        };
        match closed {
            _ if !is_allowed => Err((
                FailureReason::TimedOut,
                FailureKind::PolicyDrop,
                "a NetworkPolicy drops the packets".to_owned(),
            )),
            Some(first) => Err((
                FailureReason::Refused,
                FailureKind::ClosedTargetPort,
                format!("its pods do not listen on the targetPort {first}"),
            )),
            None => Ok(to),
        }
    }

    /// Returns the names of a Service's ports with these numbers, by which its endpoints list them.
    fn port_names(
        &self,
        service: &str,
        entry: &Entry,
        numbers: &[u16],
    ) -> Result<Vec<String>, Unrouted> {
        // Workers watch Services only if a step can change one.
        let object = self.service_object(service).unwrap_or(entry.initial.clone());
        let ports = items(&object, "/spec/ports")
            .iter()
            .map(Port::of)
            .filter(|port| port.is_among(numbers));
        let names = Vec::from_iter(ports.map(|port| port.name.to_owned()));
        if names.is_empty() {
            let why = format!("its Service has no port {}", numbers[0]);
            return Err((FailureReason::Refused, FailureKind::ClosedTargetPort, why));
        }
        Ok(names)
    }

    /// Returns the endpoint's port for a Service port. If the Service lacks that number, its HTTP port or its first
    /// port takes the call.
    fn target_port<'v>(
        &self,
        service: &str,
        wanted: ServicePort,
        targets: &'v [Value],
    ) -> Option<Port<'v>> {
        let wanted = match wanted {
            ServicePort::Http(number) => Port::tcp(Some(number.into())),
            ServicePort::Named(numbers) => Port::tcp(Some(numbers[0].into())),
            ServicePort::Dns => Port::DNS,
        };
        if targets.is_empty() {
            return Some(wanted);
        }
        let object = self.service_object(service);
        let ports =
            object.as_ref().map_or(targets, |it| items(it, "/spec/ports")).iter().map(Port::of);
        let ports = ports.filter(|it| it.protocol == wanted.protocol);
        let port = ports.min_by_key(|it| (it.number != wanted.number, !it.is_http))?;
        targets.iter().map(Port::of).find(|it| it.name == port.name)
    }

    /// Whether the NetworkPolicies allow a TCP connection to a pod of `service`.
    pub fn allows(&self, from: IpAddr, service: &str, to: SocketAddr) -> bool {
        let port = Port::tcp(Some(to.port().into()));
        self.is_allowed(&self.directory.pods.end(from), service, to.ip(), &[port])
    }

    /// Whether the NetworkPolicies let a pod query a DNS server that the manifests lack.
    pub fn reaches_cluster_dns(&self, from: IpAddr) -> bool {
        self.policies().is_none_or(|policies| {
            let verdict =
                policies.decide_dns(&self.directory.pods.end(from), &self.directory.workloads);
            self.directory.enforce(verdict, format_args!("DNS queries"))
        })
    }

    fn is_allowed(&self, from: &End, service: &str, to: IpAddr, ports: &[Port]) -> bool {
        self.policies().is_none_or(|policies| {
            let to = self.directory.pods.end(to);
            let verdict = match ports {
                [] => policies.decide(from, &to, &any_port(&to)),
                ports => policies.decide(from, &to, ports),
            };
            self.directory.enforce(verdict, format_args!("calls to {service}"))
        })
    }

    fn policies(&self) -> Option<Arc<Policies>> {
        let Tables { policies, policy_index, .. } = &mut *self.tables.lock();
        let build = || Arc::new(Policies::new(policies.all()));
        (policies.count() > 0).then(|| policy_index.get_or_insert_with(build).clone())
    }
}

/// Waits for the timeout of a caller whose packets are dropped.
pub async fn await_dropped(reason: FailureReason, timeout: Duration) {
    if reason == FailureReason::TimedOut {
        sleep(timeout).await;
    }
}

/// Notes why a call without a proxy has failed, if no service can.
pub fn explain(trace: Trace<'_>, kind: FailureKind, result: &Result<Answer, RequestError>) {
    if let Err(RequestError::Handshake(why)) = result {
        trace.fails_as(FailureReason::Refused, FailureKind::Handshake, why);
    } else if let Err(RequestError::Connect(..)) = result {
        let detail = match kind {
            FailureKind::StaleRoute => "a stale route leads to a former endpoint",
            _ => "the connection to the pod fails",
        };
        trace.fails_as(FailureReason::Refused, kind, detail);
    }
}
