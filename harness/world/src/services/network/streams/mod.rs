//! Routes that a pod or a worker takes from another service over one TCP stream (`routes-from`).
//!
//! * `source`: pushes endpoints to subscribers; `update`: the messages
//! * `subscription`: holds the routes and logs what happens to them; `freshness`: decides when they freeze or drop
//! * `connection`: chooses a source pod, reads its stream and reconnects
//! * `routing`: applies the subscriptions to a call
//!
//! A stream finds its source through kube-proxy, never through streamed routes, so dropped routes can come back.

mod connection;
mod freshness;
mod routing;
mod source;
mod subscription;
mod update;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_scenario::Scenario;
use harness_scenario::platform::Nodes;

use crate::base::topology::Topology;
pub use source::serve_routes;
pub use subscription::Subscription;

/// How often a source writes to an idle stream.
const HEARTBEAT: Duration = Duration::from_secs(1);
/// A source serves streams this far above its request port, which keeps hostNetwork pods apart.
const PORT_OFFSET: u16 = 10_000;

/// Which pod of a source serves a subscriber.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Placement {
    SameNode,
    BehindService,
}

/// A scenario's route sources, and the workers' subscriptions.
pub struct Streams {
    sources: BTreeMap<String, Placement>,
    /// Each worker's subscription, under its own address and under its pod addresses.
    workers: BTreeMap<IpAddr, Arc<Subscription>>,
}

impl Streams {
    pub fn of(scenario: &Scenario, topology: &Topology) -> Self {
        let place = |name: String| match scenario.runs_on_every_node(&name) {
            true => (name, Placement::SameNode),
            false => (name, Placement::BehindService),
        };
        let mut workers = BTreeMap::new();
        if let Some(settings) = topology.nodes.as_ref().and_then(Nodes::route_stream) {
            for worker in &topology.workers {
                let subscription = Subscription::new(settings.clone());
                let addresses = worker.pod_ips.iter().chain([&worker.host.ip]);
                workers.extend(addresses.map(|ip| (*ip, subscription.clone())));
            }
        }
        Streams { sources: scenario.route_sources().into_iter().map(place).collect(), workers }
    }
}
