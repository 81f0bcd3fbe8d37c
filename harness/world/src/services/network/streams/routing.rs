//! Applies subscriptions to a call. The pod's routes take precedence over its worker's, and those over kube-proxy's.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use harness_env::Env;
use harness_scenario::outcome::FailureReason;
use harness_sim::World;
use tokio::time::sleep;

use super::{HEARTBEAT, Subscription};
use crate::record::telemetry::FailureKind;
use crate::services::network::routes::{Balancer, Routes, ServicePort, Unrouted};

impl Subscription {
    fn covers_all(&self) -> bool {
        self.settings.destinations.is_empty()
    }

    fn lists(&self, service: &str) -> bool {
        self.settings.destinations.iter().any(|it| it == service)
    }
}

impl Routes {
    /// Whether any pod or worker can take its routes from `service`.
    pub fn is_route_source(&self, service: &str) -> bool {
        self.directory.streams.sources.contains_key(service)
    }

    /// Returns the worker's subscription.
    pub fn subscription(&self) -> Option<&Arc<Subscription>> {
        self.directory.streams.workers.get(&self.node.1)
    }

    /// Whether the worker's whole pod network still waits for its first routes.
    pub fn awaits_first_routes(&self) -> bool {
        self.subscription().is_some_and(|it| it.covers_all() && !it.has_synced())
    }

    /// Follows the worker's source for one boot. A spare worker waits until it has joined.
    pub async fn follow_source(self, world: World, env: Env) -> Result<(), String> {
        if let Some(subscription) = self.subscription().cloned() {
            subscription.reset();
            while !self.is_of_boot(world.boot(&env.identity().machine)) {
                sleep(HEARTBEAT).await;
            }
            subscription.follow(env, self, None).await;
        }
        Ok(())
    }

    /// As [`Routes::pick`], for a pod that can have a subscription of its own.
    ///
    /// # Errors
    /// Also if the pod, its worker or the destination's worker has no routes.
    pub fn pick_with(
        &self,
        own: Option<&Subscription>,
        service: &str,
        port: ServicePort,
        from: Option<IpAddr>,
        balancer: &mut dyn Balancer,
    ) -> Result<SocketAddr, Unrouted> {
        let lost = |why| (FailureReason::TimedOut, FailureKind::NodeWithoutRoutes, why);
        let mut streamed = None;
        // Sidecar proxies do not intercept DNS by default.
        let is_dns = matches!(port, ServicePort::Dns);
        if let Some(pod) = own.filter(|it| it.lists(service) || it.covers_all() && !is_dns) {
            streamed = Some(pod.current().ok_or_else(|| {
                let why = format!("the caller has no routes from {}", pod.settings.source);
                (FailureReason::NoRoute, FailureKind::PodWithoutRoutes, why)
            })?);
        }
        if let Some(node) = self.subscription().filter(|it| it.covers_all() || it.lists(service)) {
            streamed.get_or_insert(node.current().ok_or_else(|| {
                lost(format!("the calling node has no routes from {}", node.settings.source))
            })?);
        }
        let Some(store) = streamed else {
            return self.pick_in(self.table(), service, port, from, balancer);
        };
        let table = Some(self.directory.endpoints_table(store));
        let to = match self.pick_in(table, service, port, from, balancer) {
            Err((reason @ FailureReason::NoRoute, FailureKind::Other, _))
                if self.pick_in(self.table(), service, port, from, balancer).is_ok() =>
            {
                let why = "stale routes list no ready pod".to_owned();
                return Err((reason, FailureKind::StaleRoute, why));
            }
            picked => picked?,
        };
        let is_host_network = self.directory.nodes.contains(&to.ip());
        match self.directory.streams.workers.get(&to.ip()) {
            Some(node) if !is_host_network && node.covers_all() && node.current().is_none() => {
                Err(lost(format!("the pod's node has no routes from {}", node.settings.source)))
            }
            _ => Ok(to),
        }
    }

    /// Returns what kind of failure it is if a call never arrives at the address that was just picked.
    pub fn failure_kind(&self, service: &str, to: IpAddr) -> FailureKind {
        let is_current = self.directory.streams.sources.is_empty()
            || self.backends(service).is_some_and(|all| all.serving().iter().any(|it| it.ip == to));
        if is_current { FailureKind::Other } else { FailureKind::StaleRoute }
    }
}
