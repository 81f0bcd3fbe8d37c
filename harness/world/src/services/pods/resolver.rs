//! Looks up the name of a service before a pod calls it.
//!
//! The answer would be the stable address of a Service, so only its success matters. The node's proxy
//! stands for kube-proxy: it carries the queries, and then the call.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use harness_env::Lock;
use harness_scenario::outcome::FailureReason;
use harness_scenario::outcome::event_kind::DNS_FAILED;
use http::{Method, StatusCode};
use tokio::time::Instant;

use super::container::Container;
use crate::base::http::{Client, OutgoingRequest};

/// The default of `attempts` in resolv.conf(5).
const ATTEMPTS: usize = 2;

pub struct Resolver {
    container: Arc<Container>,
    client: Client,
    proxy: SocketAddr,
    /// When each name was last resolved.
    cache: Lock<BTreeMap<String, Instant>>,
}

impl Resolver {
    pub fn new(container: &Arc<Container>, proxy: SocketAddr) -> Arc<Self> {
        let client = Client::new(&container.env);
        Arc::new(Resolver { container: container.clone(), client, proxy, cache: Lock::default() })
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
            let to = match self.container.route(dns, self.proxy) {
                Ok(to) => to,
                Err((FailureReason::TimedOut, _)) => {
                    tokio::time::sleep(profile.dns_timeout).await;
                    why = "no DNS server answers";
                    continue;
                }
                Err(_) => return Err("no DNS server is ready"),
            };
            let (method, body, within) = (Method::GET, Bytes::new(), profile.dns_timeout);
            let query = OutgoingRequest { method, to, host: dns, path, body, within };
            why = match self.client.send(query).await.map(|answer| answer.status) {
                Ok(StatusCode::OK) => {
                    self.cache.lock().insert(name.to_owned(), Instant::now());
                    return Ok(());
                }
                Ok(StatusCode::NOT_FOUND) => return Err("NXDOMAIN"),
                Ok(StatusCode::SERVICE_UNAVAILABLE) => "SERVFAIL",
                _ => "no DNS server answers",
            };
        }
        Err(why)
    }
}
