//! Looks up the name of a service before a pod calls it.
//!
//! The answer would be the stable address of a Service, so only its success matters. The node's proxy
//! stands for kube-proxy: it carries the queries, and then the call. A real server gets real queries.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use bytes::Bytes;
use harness_env::Lock;
use harness_scenario::outcome::FailureReason;
use harness_scenario::outcome::event_kind::DNS_FAILED;
use http::{Method, StatusCode};
use tokio::time::Instant;

use super::container::Container;
use super::lookup_error::LookupError;
use super::name_query;
use super::occupants::RealPod;
use crate::base::http::{Client, OutgoingRequest};
use crate::record::telemetry::{Trace, Visit, visit_paused};
use crate::services::network::routes::ServicePort;

/// The default of `attempts` in resolv.conf(5).
const ATTEMPTS: usize = 2;
/// The first port from which queries are sent, as in `ip_local_port_range` of Linux, and the number of those ports.
const FIRST_PORT: u16 = 32_768;
const PORTS: u16 = 16_384;

pub struct Resolver {
    container: Arc<Container>,
    client: Client,
    proxy: SocketAddr,
    /// When each name was last resolved.
    cache: Lock<BTreeMap<String, Instant>>,
    /// The number of ports that queries have taken.
    ports: AtomicU16,
}

impl Resolver {
    pub fn new(container: &Arc<Container>, proxy: SocketAddr) -> Arc<Self> {
        let client = Client::new(&container.env);
        let (cache, ports) = Default::default();
        Arc::new(Resolver { container: container.clone(), client, proxy, cache, ports })
    }

    /// Whether a NetworkPolicy keeps the pod from the DNS server, in a scenario that simulates none.
    pub fn is_blocked(&self) -> bool {
        let Container { dns, routes, pod_ip, .. } = &*self.container;
        dns.is_none() && routes.as_ref().is_some_and(|it| !it.reaches_cluster_dns(*pod_ip))
    }

    /// Resolves a name, if the cluster has DNS.
    pub async fn resolve(self: &Arc<Self>, name: &str, trace: Trace<'_>) -> Result<(), String> {
        let profile = &self.container.profile;
        if self.is_blocked() {
            trace.classify(LookupError::Dropped.kind());
            tokio::time::sleep(profile.dns_timeout * ATTEMPTS as u32).await;
            return Err(format!("cannot resolve {name}: {}", LookupError::Dropped.describe()));
        }
        let Some(dns) = self.container.dns.clone().filter(|_| profile.dns_lookups > 0) else {
            return Ok(());
        };
        let age = self.cache.lock().get(name).map(Instant::elapsed);
        match age {
            Some(age) if profile.dns_cache.is_some_and(|lifetime| age < lifetime) => Ok(()),
            Some(_) if profile.uses_stale_dns => {
                let (resolver, name) = (self.clone(), name.to_owned());
                self.container.spawn(async move { _ = resolver.ask(&dns, &name, Trace("")).await });
                Ok(())
            }
            _ => Box::pin(self.ask(&dns, name, trace)).await.map_err(|why| {
                let what = format!("cannot resolve {name}");
                self.container.report_why(DNS_FAILED, &what, why.describe());
                trace.classify(why.kind());
                format!("{what}: {}", why.describe())
            }),
        }
    }

    /// Classifies `trace` before each wait, because the caller can give up first.
    async fn ask(&self, dns: &str, name: &str, trace: Trace<'_>) -> Result<(), LookupError> {
        let (profile, mut why) = (&self.container.profile, LookupError::NoResponse);
        let host = self.container.routes.as_ref().and_then(|routes| routes.host_name(name));
        let path = &format!("/{}/{}", host.as_deref().unwrap_or(name), profile.dns_lookups);
        for _ in 0..ATTEMPTS {
            let selection = &mut self.container.selection(None);
            let to = match self.container.route(dns, ServicePort::Dns, self.proxy, selection) {
                Ok(to) => to,
                Err((FailureReason::TimedOut, kind, _)) => {
                    why = LookupError::unrouted(kind).unwrap_or(LookupError::NoResponse);
                    trace.classify(why.kind());
                    tokio::time::sleep(profile.dns_timeout).await;
                    continue;
                }
                Err((_, kind, _)) => {
                    return Err(LookupError::unrouted(kind).unwrap_or(LookupError::NoServer));
                }
            };
            let routes = self.container.routes.as_ref();
            let kind = routes.map_or_default(|it| it.failure_kind(dns, to.ip()));
            trace.classify(kind);
            let real = routes.and_then(|it| it.real_pod(dns, to.ip()));
            let result = match real {
                Some(pod) => {
                    self.ask_program(&pod, to, (name, host.as_deref().unwrap_or(name))).await
                }
                None => self.ask_model(dns, to, path).await,
            };
            match result {
                Ok(()) => {
                    self.cache.lock().insert(name.to_owned(), Instant::now());
                    return Ok(());
                }
                Err(error) if error.is_final() => return Err(error),
                Err(error) => why = LookupError::unrouted(kind).unwrap_or(error),
            }
        }
        Err(why)
    }

    async fn ask_model(&self, dns: &str, to: SocketAddr, path: &str) -> Result<(), LookupError> {
        let (method, body, within) =
            (Method::GET, Bytes::new(), self.container.profile.dns_timeout);
        let query = OutgoingRequest { method, to, host: dns, path, body, within };
        let target = self.container.routes.as_ref().map(|_| to.ip());
        let unread = visit_paused(&self.container.env.identity().machine, dns, target);
        let answer = self.client.send(query).await;
        if let (Some(mut visit), Ok(_)) = (unread, &answer) {
            visit.discard();
        }
        match answer.map(|answer| answer.status) {
            Ok(StatusCode::OK) => Ok(()),
            Ok(StatusCode::NOT_FOUND) => Err(LookupError::NxDomain),
            Ok(StatusCode::SERVICE_UNAVAILABLE) => Err(LookupError::ServFail),
            _ => Err(LookupError::NoResponse),
        }
    }

    /// Asks a real server for a service, whose `host` is relative to `svc.cluster.local`.
    async fn ask_program(
        &self,
        pod: &RealPod,
        to: SocketAddr,
        (service, host): (&str, &str),
    ) -> Result<(), LookupError> {
        let Container { env, profile, routes, .. } = &*self.container;
        let mut numbers = (0..PORTS).map(|_| self.ports.fetch_add(1, Ordering::Relaxed) % PORTS);
        let port = numbers
            .find_map(|n| env.bind_datagrams(FIRST_PORT + n).ok())
            .ok_or(LookupError::NoResponse)?;
        let name = format!("{host}.svc.cluster.local");
        let is_right = |address| routes.as_ref().is_none_or(|it| it.leads_to(address, service));
        let mut visit = Visit::begin(&pod.service, pod.container);
        let answers = name_query::ask(&*port, to, (&name, is_right), profile.dns_lookups as u16);
        let result = tokio::time::timeout(profile.dns_timeout, answers)
            .await
            .unwrap_or(Err(LookupError::NoResponse));
        visit.set_ok(result.is_ok());
        result
    }
}
