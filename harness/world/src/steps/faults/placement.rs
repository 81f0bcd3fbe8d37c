//! Selects the node or zone that runs a service.

use std::cmp::Reverse;

use harness_scenario::lists::group_by;

use super::FaultInjector;
use crate::base::topology::Host;

impl FaultInjector {
    /// Returns a host in the place with the most pods of a service. `place` gives a host's name or zone.
    /// The oldest pod breaks a tie, so a second drain hits the surviving replica instead of the replacement.
    pub(super) fn busiest(&self, service: &str, place: fn(&Host) -> &str) -> Option<&Host> {
        let places = group_by(self.pod_hosts(service), |a, b| place(a) == place(b));
        places.iter().min_by_key(|hosts| Reverse(hosts.len())).map(|hosts| hosts[0])
    }

    /// Returns the host of each running pod of a service, the oldest pod first.
    fn pod_hosts(&self, service: &str) -> Vec<&Host> {
        let pods = self.pods.lock();
        let running = pods.values().filter(|it| it.service == service && it.process.is_alive());
        let mut running = Vec::from_iter(running);
        running.sort_by_key(|it| it.process.id);
        running.iter().filter_map(|pod| self.hosts().find(|it| it.name == pod.machine)).collect()
    }
}
