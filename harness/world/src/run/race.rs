//! Directs the race of the apiservers' etcd clients in the act of the rare event, with `race=directed`.

use std::time::Duration;

use harness_http::balancer::Backends;
use harness_scenario::{Act, RareEvent};
use mini_etcd::client::{Direction, Race};
use tokio::time::{sleep, timeout};

use crate::services::generated_objects::MESH;
use crate::steps::staff::StaffContext;

/// The time that the rollouts of the act get before the race, so that it freezes none of them.
const ROLLOUT_TIME: Duration = Duration::from_secs(30);
/// How long the act waits for two calls. The endpoints controller of 1.7 reads every 30 s.
const CALLS_WAIT: Duration = Duration::from_secs(45);

/// The director of the race.
pub(super) struct DirectedRace<'r> {
    pub race: Race,
    pub event: &'r RareEvent,
    pub context: &'r StaffContext,
    /// The apiservers behind their load balancer.
    pub backends: Backends,
}

impl DirectedRace<'_> {
    /// Holds the clients that reconnect, if this is the act of the event.
    pub fn begin(&self, act: &Act) -> Option<&Self> {
        (act.name == self.event.act).then_some(())?;
        for client in &self.event.lost_quota {
            self.race.direct(client, Some(Direction::Hold));
        }
        // These have calls only while pods start, so they cannot wait for the end of the steps.
        for client in &self.event.with_first_proxy {
            self.race.direct(client, self.apiserver_of_first_proxy().map(Direction::Always));
        }
        Some(self)
    }

    /// Returns the master to which the kubelet of the proxy that `restart-mesh` begins with is connected.
    fn apiserver_of_first_proxy(&self) -> Option<String> {
        let (pods, topology) = (self.context.workers.pods.lock(), &self.context.topology);
        let proxy = pods.values().find(|it| it.pod.starts_with(MESH) && it.process.is_alive())?;
        let node = topology.workers.iter().find(|it| it.host.name == proxy.machine)?;
        Some(topology.masters[self.backends.first_of(node.host.ip)?].name.clone())
    }

    /// Lets the held clients go through the race, when the steps of the act have ended.
    pub async fn finish(&self) {
        sleep(ROLLOUT_TIME).await;
        for client in &self.event.lost_quota {
            self.race.direct(client, Some(Direction::Once));
        }
        for client in &self.event.lost_quota {
            let _ = timeout(CALLS_WAIT, self.race.changed(client, &Direction::Once)).await;
            self.race.direct(client, None);
        }
    }
}
