//! Duplicated and reordered datagrams.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use harness_sim::Fate;

use super::active::{ActiveFault, Lasting, faults};
use crate::hosts::target::Target;
use crate::state::report::{Effect, Shown, report};
use crate::state::{self, world};

/// When each address has last sent or been sent a datagram.
#[derive(Default)]
pub(crate) struct Datagrams(RefCell<BTreeMap<IpAddr, Duration>>);

pub(crate) fn duplicate(shown: Shown, target: Target) -> ActiveFault {
    disturb(shown, "duplication", target, Fate::Duplicate)
}

pub(crate) fn reorder(shown: Shown, target: Target) -> ActiveFault {
    disturb(shown, "reordering", target, Fate::Reorder)
}

fn disturb(shown: Shown, name: &str, target: Target, fate: Fate) -> ActiveFault {
    observe();
    let text = format!("{name} of the datagrams of {target}");
    let entry = report().log(shown, text, Effect::Known(false));
    faults().activate(entry, Lasting::Datagrams(target, fate))
}

pub(crate) fn observe() {
    world().on_datagram(|from, to| fate_of([from.ip(), to.ip()]));
}

fn fate_of(ends: [IpAddr; 2]) -> Fate {
    let Some(datagrams) = state::find::<Datagrams>() else { return Fate::Normal };
    datagrams.0.borrow_mut().extend(ends.map(|ip| (ip, world().now())));
    let matching = faults().matching(|fault| match fault {
        Lasting::Datagrams(target, fate) => {
            addresses(target).iter().any(|ip| ends.contains(ip)).then_some(*fate)
        }
        _ => None,
    });
    let Some(&(entry, fate)) = matching.first() else { return Fate::Normal };
    report().mark_effective(entry);
    fate
}

/// Returns when `target` has last sent or been sent a datagram.
pub(crate) fn last_use(target: &Target) -> Option<Duration> {
    let datagrams = state::get::<Datagrams>();
    let times = datagrams.0.borrow();
    addresses(target).iter().filter_map(|ip| times.get(ip)).max().copied()
}

fn addresses(target: &Target) -> Vec<IpAddr> {
    let mut hosts = target.hosts();
    hosts.retain(|host| target.covers_host(host));
    let mut addresses = Vec::from_iter(hosts.iter().map(|host| world().ip(host)));
    for unit in target.units() {
        addresses.push(unit.pod.as_ref().map_or_else(|| world().ip(&unit.host), |pod| pod.ip));
    }
    addresses
}
