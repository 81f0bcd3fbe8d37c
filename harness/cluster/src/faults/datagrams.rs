//! Duplicated and reordered datagrams.

use std::net::IpAddr;
use std::time::Duration;

use harness_sim::Fate;

use super::Lasting;
use crate::report::Effect;
use crate::{ActiveFault, Sim, Target};

/// # Datagram faults
///
/// They affect the UDP datagrams that `target` sends and receives.
impl Sim {
    /// Delivers each datagram twice.
    #[track_caller]
    pub fn duplicate_datagrams(self, target: impl Into<Target>) -> ActiveFault {
        self.disturb_datagrams("duplication", self.checked(target), Fate::Duplicate)
    }

    /// Holds back every other datagram until the next one between the same hosts has overtaken it, or
    /// the fault ends.
    #[track_caller]
    pub fn reorder_datagrams(self, target: impl Into<Target>) -> ActiveFault {
        self.disturb_datagrams("reordering", self.checked(target), Fate::Reorder)
    }

    fn disturb_datagrams(self, name: &str, target: Target, fate: Fate) -> ActiveFault {
        self.observe_datagrams();
        let entry = self.log(format!("{name} of the datagrams of {target}"), Effect::Known(false));
        self.activate(entry, Lasting::Datagrams(target, fate))
    }

    pub(crate) fn observe_datagrams(self) {
        self.world.on_datagram(|from, to| {
            Sim::current().map_or(Fate::Normal, |sim| sim.fate_of([from.ip(), to.ip()]))
        });
    }

    fn fate_of(self, ends: [IpAddr; 2]) -> Fate {
        let state = self.state();
        state.datagrams.borrow_mut().extend(ends.map(|ip| (ip, self.elapsed())));
        for (entry, fault) in state.faults.borrow().iter() {
            if let Lasting::Datagrams(target, fate) = fault
                && self.addresses_of(target).iter().any(|ip| ends.contains(ip))
            {
                self.mark_effective(*entry);
                return *fate;
            }
        }
        Fate::Normal
    }

    /// Returns when `target` has last sent or been sent a datagram.
    pub(crate) fn last_datagram(self, target: &Target) -> Option<Duration> {
        let state = self.state();
        let times = state.datagrams.borrow();
        self.addresses_of(target).iter().filter_map(|ip| times.get(ip)).max().copied()
    }

    fn addresses_of(self, target: &Target) -> Vec<IpAddr> {
        let mut hosts = self.hosts_of(target);
        hosts.retain(|host| target.covers_host(self, host));
        let mut addresses = Vec::from_iter(hosts.iter().map(|host| self.world.ip(host)));
        for unit in self.units_of(target) {
            addresses
                .push(unit.pod.as_ref().map_or_else(|| self.world.ip(&unit.host), |pod| pod.ip));
        }
        addresses
    }
}
