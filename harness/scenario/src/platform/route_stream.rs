//! The `routes-*` keys, which `[[service]]` and `[nodes]` share.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Nodes, Profile};
use crate::Scenario;

/// How a pod or a worker takes its routes from another service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RouteStream {
    /// The service that sends the routes: `routes-from`.
    pub source: String,
    /// Empty for all services.
    pub destinations: Vec<String>,
    /// The value of `routes-grace`.
    pub grace: Option<Duration>,
    /// The value of `routes-keepalive`.
    pub keepalive: Option<Duration>,
    /// The value of `routes-failover`.
    pub fails_over: bool,
}

macro_rules! impl_route_stream {
    ($($table:ty),*) => {$(
        impl $table {
            /// Returns the `routes-*` keys, if they name a source.
            pub fn route_stream(&self) -> Option<RouteStream> {
                Some(RouteStream {
                    source: self.routes_from.clone()?,
                    destinations: self.routes_to.clone(),
                    grace: self.routes_grace,
                    keepalive: self.routes_keepalive,
                    fails_over: self.routes_failover,
                })
            }
        }
    )*};
}
impl_route_stream!(Profile, Nodes);

impl Scenario {
    /// Returns the services that a table or a step names in `routes-from`.
    pub fn route_sources(&self) -> BTreeSet<String> {
        let of_nodes = self.platform.nodes.as_ref().and_then(|it| it.routes_from.clone());
        self.profiles().filter_map(|(_, it)| it.routes_from).chain(of_nodes).collect()
    }

    /// Whether a service is a DaemonSet.
    pub fn runs_on_every_node(&self, service: &str) -> bool {
        match self.manifests.workload(service) {
            Some(workload) => workload.replicas.is_none(),
            None if self.manifests.has_service(service) => false,
            None => self.services.iter().any(|it| it.name == service && it.replicas.is_none()),
        }
    }
}
