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
use super::name_query::{self, NO_ANSWER, NXDOMAIN};
use super::occupants::RealPod;
use crate::base::http::{Client, OutgoingRequest};
use crate::record::telemetry::Visit;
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

    /// Resolves a name, if the cluster has DNS.
    pub async fn resolve(self: &Arc<Self>, name: &str) -> Result<(), String> {
        let profile = &self.container.profile;
        let Some(dns) = self.container.dns.clone().filter(|_| profile.dns_lookups > 0) else {
            return Ok(());
        };
        let age = self.cache.lock().get(name).map(Instant::elapsed);
        match age {
            Some(age) if profile.dns_cache.is_some_and(|lifetime| age < lifetime) => Ok(()),
            Some(_) if profile.uses_stale_dns => {
                let (resolver, name) = (self.clone(), name.to_owned());
                self.container.spawn(async move { _ = resolver.ask(&dns, &name).await });
                Ok(())
            }
            _ => Box::pin(self.ask(&dns, name)).await.map_err(|why| {
                let text = format!("cannot resolve {name}: {why}");
                self.container.report(DNS_FAILED, &text);
                text
            }),
        }
    }

    async fn ask(&self, dns: &str, name: &str) -> Result<(), &'static str> {
        let (profile, mut why) = (&self.container.profile, "");
        let host = self.container.routes.as_ref().and_then(|routes| routes.host_name(name));
        let path = &format!("/{}/{}", host.as_deref().unwrap_or(name), profile.dns_lookups);
        for _ in 0..ATTEMPTS {
            let to = match self.container.route(dns, ServicePort::Dns, self.proxy) {
                Ok(to) => to,
                Err((FailureReason::TimedOut, _)) => {
                    tokio::time::sleep(profile.dns_timeout).await;
                    why = NO_ANSWER;
                    continue;
                }
                Err(_) => return Err("no DNS server is ready"),
            };
            let real = self.container.routes.as_ref().and_then(|it| it.real_pod(dns, to.ip()));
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
                Err(error) if name_query::FINAL.contains(&error) => return Err(error),
                Err(error) => why = error,
            }
        }
        Err(why)
    }

    async fn ask_model(&self, dns: &str, to: SocketAddr, path: &str) -> Result<(), &'static str> {
        let (method, body, within) =
            (Method::GET, Bytes::new(), self.container.profile.dns_timeout);
        let query = OutgoingRequest { method, to, host: dns, path, body, within };
        match self.client.send(query).await.map(|answer| answer.status) {
            Ok(StatusCode::OK) => Ok(()),
            Ok(StatusCode::NOT_FOUND) => Err(NXDOMAIN),
            Ok(StatusCode::SERVICE_UNAVAILABLE) => Err("SERVFAIL"),
            _ => Err(NO_ANSWER),
        }
    }

    /// Asks a real server for a service, whose `host` is relative to `svc.cluster.local`.
    async fn ask_program(
        &self,
        pod: &RealPod,
        to: SocketAddr,
        (service, host): (&str, &str),
    ) -> Result<(), &'static str> {
        let Container { env, profile, routes, .. } = &*self.container;
        let mut numbers = (0..PORTS).map(|_| self.ports.fetch_add(1, Ordering::Relaxed) % PORTS);
        let port =
            numbers.find_map(|n| env.bind_datagrams(FIRST_PORT + n).ok()).ok_or(NO_ANSWER)?;
        let name = format!("{host}.svc.cluster.local");
        let address = routes.as_ref().and_then(|it| it.cluster_ip(service));
        let mut visit = Visit::begin(&pod.service, pod.container);
        let answers = name_query::ask(&*port, to, (&name, address), profile.dns_lookups as u16);
        let result =
            tokio::time::timeout(profile.dns_timeout, answers).await.unwrap_or(Err(NO_ANSWER));
        visit.set_ok(result.is_ok());
        result
    }
}
