//! The way of a request through a cluster without a mesh: kube-proxy, and the node port of a load balancer.
//!
//! Each worker has a table of ready endpoints, which its kube-proxy follows through the API. As with iptables, the
//! table routes while kube-proxy is down, and goes stale. A pod connects to the chosen pod directly.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use harness_env::{Env, Lock, Rng};
use harness_scenario::outcome::FailureReason;
use harness_scenario::{Scenario, Workload};
use harness_sim::World;
use http::{Method, StatusCode};
use mini_apiserver::rest_client::accessors::{items, text};
use mini_apiserver::rest_client::informer::{Informer, Store};
use mini_apiserver::rest_client::{Client as ApiClient, Identity};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::policy::{self, End};
use crate::base::http::{
    Answer, Client, IncomingRequest, OutgoingRequest, RequestError, listen, serve,
};
use crate::base::topology::{Host, Topology, port};
use crate::record::telemetry::{FailureKind, Trace};
use crate::services::metrics::Metrics;
use crate::services::payments::payment::Request;
use crate::services::pods::mechanisms::Mechanisms;
use crate::services::pods::occupants::{Occupant, Occupants, RealPod};
use crate::services::pods::real_call::RealCall;
use crate::services::pods::real_pods::RealPods;

/// The name of the program that follows the endpoints.
pub const KUBE_PROXY: &str = "kube-proxy";
/// The interval at which a node port looks for the first table.
const POLL: Duration = Duration::from_secs(1);

/// How long the load balancer needs to see that a node has no local pod: two checks, five seconds apart.
const LOCAL_GRACE: Duration = Duration::from_secs(10);
const SERVICES: &str = "/api/v1/services";
const POLICIES: &str = "/apis/networking.k8s.io/v1/networkpolicies";
const PODS: &str = "/api/v1/pods";
const NAMESPACES: &str = "/api/v1/namespaces";

/// The ports on which a pod listens; none for any.
pub type Ports = Option<BTreeSet<u64>>;
/// The reason for which a call reaches no pod, and its detail.
pub type Unrouted = (FailureReason, FailureKind, String);

/// The port of a Service that a call names. Only a pod with a real program tells its ports apart.
#[derive(Clone, Copy)]
pub enum ServicePort {
    Http(u16),
    Dns,
}

/// What all workers know.
pub struct Directory {
    pub real: RealPods,
    pub occupants: Occupants,
    /// Whether the scenario has a real program.
    has_programs: bool,
    /// The key of the Service of each service, and its port at the address of a node.
    services: BTreeMap<String, (String, u16)>,
    /// The ports of the last pod of each service at each address.
    ports: Lock<BTreeMap<(IpAddr, String), Ports>>,
    nodes: Vec<IpAddr>,
    api: SocketAddr,
    mechanisms: Mechanisms,
}

impl Directory {
    pub fn of(scenario: &Scenario, topology: &Topology, mechanisms: Mechanisms) -> Arc<Self> {
        let entry = |(name, port): (&String, u16)| {
            let own = || format!("{}/{name}", scenario.cluster.namespace);
            let route = scenario.manifests.workload(name).and_then(|it| it.route.clone());
            (name.clone(), (route.unwrap_or_else(own), port))
        };
        let names = scenario.services.iter().map(|service| &service.name);
        let (real, nodes) =
            (RealPods::of(scenario), Vec::from_iter(topology.workers.iter().map(|it| it.host.ip)));
        Arc::new(Directory {
            real,
            occupants: Occupants::new(nodes.clone()),
            has_programs: !scenario.manifests.images.is_empty(),
            mechanisms,
            services: names.zip(port::HOST_NETWORK..).map(entry).collect(),
            nodes,
            api: topology.api(),
            ports: Lock::default(),
        })
    }
}

/// The table of one worker. Clones share it.
#[derive(Clone)]
pub struct Routes {
    directory: Arc<Directory>,
    /// The endpoints, with the boot of the machine in which they were read.
    table: Arc<Lock<Option<(u64, Store)>>>,
    /// The other watched collections, by API path.
    others: Arc<Lock<BTreeMap<&'static str, Store>>>,
    /// When the worker last had a pod of each service that users call.
    last_local: Arc<Lock<BTreeMap<String, Instant>>>,
    /// The name and the address of the worker.
    node: (String, IpAddr),
}

impl Routes {
    pub fn new(directory: Arc<Directory>, worker: &Host) -> Self {
        let node = (worker.name.clone(), worker.ip);
        Routes {
            directory,
            table: Arc::default(),
            others: Arc::default(),
            last_local: Arc::default(),
            node,
        }
    }

    /// Returns the name of a service in DNS, relative to `svc.cluster.local`.
    pub fn host_name(&self, service: &str) -> Option<String> {
        let (namespace, name) = self.directory.services.get(service)?.0.split_once('/')?;
        Some(format!("{name}.{namespace}"))
    }

    /// Returns the port on which a pod of a service listens at an address.
    pub fn port_at(&self, service: &str, ip: IpAddr) -> Option<u16> {
        match self.directory.nodes.contains(&ip) {
            true => self.directory.services.get(service).map(|(_, port)| *port),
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
    pub fn port_of(&self, journey: &str, service: &str) -> ServicePort {
        ServicePort::Http(self.directory.real.port(journey, service))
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

    /// Returns the address of the Service of a service, if the worker knows one.
    pub fn cluster_ip(&self, service: &str) -> Option<Ipv4Addr> {
        text(&*self.service_object(service)?, "/spec/clusterIP").parse().ok()
    }

    fn service_object(&self, service: &str) -> Option<Arc<Value>> {
        self.others.lock().get(SERVICES)?.get(&self.directory.services.get(service)?.0)
    }

    /// Whether the NetworkPolicies allow a connection of TCP.
    pub fn allows(&self, from: IpAddr, to: SocketAddr) -> bool {
        self.is_allowed(from, to.ip(), &[json!({ "port": to.port() })])
    }

    /// Returns the port of Endpoints for a port of the Service. Without that number, it is the first one with a usual
    /// name of HTTP, or else the first one.
    fn target_port<'v>(
        &self,
        service: &str,
        wanted: ServicePort,
        targets: &'v [Value],
    ) -> Option<&'v Value> {
        let (number, protocol) = match wanted {
            ServicePort::Http(number) => (number, "TCP"),
            ServicePort::Dns => (53, "UDP"),
        };
        let object = self.service_object(service);
        let ports = object.as_ref().map_or(targets, |it| items(it, "/spec/ports")).iter();
        let rank = |it: &&Value| {
            let is_http =
                ["http", "web"].contains(&text(it, "/name")) || it["appProtocol"] == "http";
            (it["port"] != number, !is_http)
        };
        let port = ports.filter(|it| it["protocol"] == protocol).min_by_key(rank)?;
        targets.iter().find(|it| text(it, "/name") == text(port, "/name"))
    }

    /// Draws a ready pod of a service, for the pod at `from` or else for a user.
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
        let no_route = |why: &str| (FailureReason::NoRoute, FailureKind::Other, why.to_owned());
        let table = self.table.lock().as_ref().map(|(_, table)| table.clone());
        let table = table.ok_or_else(|| no_route("kube-proxy has no routes yet"))?;
        let endpoints = self.directory.services.get(service).and_then(|(key, _)| table.get(key));
        let endpoints = endpoints.ok_or_else(|| no_route("it has no Service or no Endpoints"))?;
        let subsets = items(&endpoints, "/subsets").iter();
        let mut ready: Vec<_> = subsets
            .flat_map(|subset| items(subset, "/addresses").iter().map(move |it| (it, subset)))
            .collect();
        if self.is_local_only(service, from.is_none()) && !ready.is_empty() {
            let is_local = |(address, _): &(&Value, &Value)| address["nodeName"] == self.node.0;
            // Once its checks fail, the load balancer sends the request to a node that has a pod.
            let is_checked = from.is_none()
                && self.last_local.lock().get(service).is_none_or(|at| at.elapsed() > LOCAL_GRACE);
            if ready.iter().any(is_local) {
                ready.retain(is_local);
            } else if !is_checked {
                return Err((
                    FailureReason::TimedOut,
                    FailureKind::Other,
                    "its traffic policy is Local, and the node has no pod of it".to_owned(),
                ));
            }
        }
        let chosen = rng.pick(&ready).and_then(|(address, subset)| {
            let ip = text(address, "/ip").parse().ok()?;
            Some((SocketAddr::new(ip, self.port_at(service, ip)?), items(subset, "/ports")))
        });
        let (mut to, mut targets) =
            chosen.ok_or_else(|| no_route("its Service has no ready pod"))?;
        let is_real = self.real_pod(service, to.ip()).is_some();
        if is_real {
            let target = self.target_port(service, port, targets);
            let target = target.ok_or_else(|| no_route("its Service has no port for the call"))?;
            to.set_port(target["port"].as_u64().unwrap_or_default() as u16);
            targets = std::slice::from_ref(target);
        }
        if !self.is_allowed(from.unwrap_or(self.node.1), to.ip(), targets) {
            return Err((
                FailureReason::TimedOut,
                FailureKind::PolicyDrop,
                "a NetworkPolicy drops the packets".to_owned(),
            ));
        }
        let mut targets = targets.iter().filter_map(|it| it["port"].as_u64());
        let ports = self.directory.ports.lock();
        match (targets.clone().next(), ports.get(&(to.ip(), service.to_owned()))) {
            (Some(first), Some(Some(open)))
                if !is_real && !targets.any(|port| open.contains(&port)) =>
            {
                Err((
                    FailureReason::Refused,
                    FailureKind::ClosedTargetPort,
                    format!("its pods do not listen on the targetPort {first}"),
                ))
            }
            _ => Ok(to),
        }
    }

    /// Whether the Service of a service keeps a request on the node at which it arrives.
    fn is_local_only(&self, service: &str, is_external: bool) -> bool {
        let object = self.service_object(service);
        let field = if is_external { "externalTrafficPolicy" } else { "internalTrafficPolicy" };
        object.is_some_and(|it| it["spec"][field] == "Local")
    }

    fn is_allowed(&self, from: IpAddr, to: IpAddr, ports: &[Value]) -> bool {
        let others = self.others.lock();
        let [Some(policies), Some(pods), Some(namespaces)] =
            [POLICIES, PODS, NAMESPACES].map(|it| others.get(it))
        else {
            return true;
        };
        let (policies, pods) = (policies.all(), pods.all());
        let [source, destination] = [from, to].map(|ip| {
            let address = ip.to_string();
            let has_ip = |pod: &&Arc<Value>| {
                pod["status"]["podIP"] == address
                    && pod["spec"]["hostNetwork"] != true
                    && pod["status"]["phase"] != "Succeeded"
            };
            let pod = pods.iter().find(has_ip).cloned().unwrap_or_default();
            (ip, namespaces.get(text(&pod, "/metadata/namespace")).unwrap_or_default(), pod)
        });
        let [from, to] =
            [&source, &destination].map(|(ip, namespace, pod)| End { ip: *ip, pod, namespace });
        policy::allows(&policies, from, to, ports)
    }

    /// Notes every second whether the worker has a ready pod of a service.
    async fn watch_local(self, service: String) {
        loop {
            let table = self.table.lock().as_ref().map(|(_, table)| table.clone());
            let endpoints = table
                .zip(self.directory.services.get(&service))
                .and_then(|(table, (key, _))| table.get(key));
            let has_local = |subset: &Value| {
                items(subset, "/addresses").iter().any(|it| it["nodeName"] == self.node.0)
            };
            if endpoints.is_some_and(|it| items(&it, "/subsets").iter().any(has_local)) {
                self.last_local.lock().insert(service.clone(), Instant::now());
            }
            sleep(POLL).await;
        }
    }

    fn is_of_boot(&self, boot: u64) -> bool {
        self.table.lock().as_ref().is_some_and(|(known, _)| *known == boot)
    }

    /// Runs kube-proxy.
    pub async fn follow(self, world: World, env: Env) -> Result<(), String> {
        let boot = world.boot(&env.identity().machine);
        self.table.lock().take_if(|(known, _)| *known != boot);
        let user = Identity::User("system:kube-proxy".to_owned());
        let (client, tasks) =
            (ApiClient::new(&env, KUBE_PROXY, self.directory.api, user), env.tasks());
        let endpoints = Informer::start_lean(&env, &tasks, &client, "/api/v1/endpoints");
        endpoints.synced().await;
        let watch = |path: &'static str| {
            let (informer, others) =
                (Informer::start_lean(&env, &tasks, &client, path), &self.others);
            async move {
                informer.synced().await;
                others.lock().insert(path, informer.store.clone());
                informer
            }
        };
        let publish = || *self.table.lock() = Some((boot, endpoints.store.clone()));
        if self.directory.mechanisms.services {
            watch(SERVICES).await;
        }
        if self.directory.mechanisms.network_policies {
            let policies = watch(POLICIES).await;
            // Watching every pod from every worker is expensive, so that waits for the first policy.
            if policies.store.all().is_empty() {
                publish();
                let (sender, mut changes) = tokio::sync::watch::channel(());
                policies.subscribe(move |_| sender.send_replace(()));
                let _ = changes.changed().await;
            }
            watch(NAMESPACES).await;
            watch(PODS).await;
        }
        publish();
        std::future::pending().await
    }

    /// Passes the requests of journeys from the ports of a node to the pods of their first services, and counts them for
    /// the monitor.
    pub async fn serve_node_ports(
        self,
        world: World,
        env: Env,
        entries: Vec<(String, u16)>,
        workload: Arc<Workload>,
    ) -> Result<(), String> {
        while !self.is_of_boot(world.boot(&env.identity().machine)) {
            sleep(POLL).await;
        }
        let tasks = env.tasks();
        for (service, port) in entries {
            let (listener, requests) = (listen(&env, port).await?, env.tasks());
            if self.directory.mechanisms.services {
                tasks.spawn(self.clone().watch_local(service.clone()));
            }
            let own = workload.journeys.iter().filter(|it| it.path.first() == Some(&service));
            let port = Arc::new(NodePort {
                metrics: Metrics::of(own.map(|journey| journey.name.as_str())),
                rng: Lock::new(env.rng(&format!("routes/{service}"))),
                client: Client::new(&env),
                routes: self.clone(),
                workload: workload.clone(),
                service,
            });
            let answer = move |incoming| port.clone().answer(incoming);
            tasks.spawn(async move { serve(&requests, listener, answer).await });
        }
        std::future::pending().await
    }
}

/// Waits for the timeout of a caller whose packets are dropped.
pub async fn await_dropped(reason: FailureReason, timeout: Duration) {
    if reason == FailureReason::TimedOut {
        sleep(timeout).await;
    }
}

/// Notes why a call without a proxy has failed, if no service can.
pub fn explain(trace: Trace<'_>, result: &Result<Answer, RequestError>) {
    if let Err(RequestError::Connect(..)) = result {
        trace.fails(FailureReason::Refused, "the connection to the pod fails");
    }
}

struct NodePort {
    service: String,
    routes: Routes,
    workload: Arc<Workload>,
    client: Client,
    metrics: Metrics,
    rng: Lock<Rng>,
}

impl NodePort {
    async fn answer(self: Arc<Self>, incoming: IncomingRequest) -> Answer {
        let mut journeys = self.workload.journeys.iter();
        let journey = journeys.find(|it| incoming.path.strip_prefix('/') == Some(&it.name));
        let request = serde_json::from_slice::<Request>(&incoming.body).ok();
        let Some((journey, request)) = journey.zip(request) else {
            return Answer::text(StatusCode::OK, self.metrics.render());
        };
        let (pending, began, trace) =
            (self.metrics.begin(&journey.name), Instant::now(), Trace(&request.id));
        let port = self.routes.port_of(&journey.name, &self.service);
        let picked = self.routes.pick(&self.service, port, None, &mut self.rng.lock());
        trace.calls(
            ("", &self.routes.node.0),
            &self.service,
            picked.as_ref().ok().map(SocketAddr::ip),
        );
        let to = match picked {
            Ok(to) => to,
            Err((reason, kind, detail)) => {
                trace.fails_as(reason, kind, &detail);
                await_dropped(reason, 2 * self.workload.patience).await;
                return Answer::text(StatusCode::SERVICE_UNAVAILABLE, "no ready pod");
            }
        };
        // The client gives up first.
        let (host, path, within) = (&self.service, &incoming.path, 2 * self.workload.patience);
        let result = match self.routes.real_call((&journey.name, host), to, within) {
            Some(call) => Box::pin(call.send(&self.client, async { Ok(()) }, &request)).await,
            None => {
                let (method, body) = (Method::POST, incoming.body);
                let result = self
                    .client
                    .send(OutgoingRequest { method, to, host, path, body, within })
                    .await;
                explain(trace, &result);
                trace.called(began, &result);
                result
            }
        };
        let answer =
            result.unwrap_or_else(|why| Answer::text(StatusCode::BAD_GATEWAY, why.to_string()));
        pending.end(answer.status == StatusCode::OK && journey.is_in_time(began.elapsed()));
        answer
    }
}
