//! Gives programs the names and Services of the simulation, through DNS.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use harness_sim::posix::Lookup;
use harness_vtime::{Directory, Record};

use super::drives::programs;
use crate::hosts::names::names;
use crate::hosts::services::services;
use crate::hosts::units::units;
use crate::hosts::user_code::user_code;
use crate::state;
use crate::state::report::report;

/// Its methods are called from the process that drives the program.
pub(super) struct Names;

impl Directory for Names {
    fn resolve(&self, name: &str) -> Vec<Record> {
        if !state::is_active() {
            return Vec::new();
        }
        let Lookup::Found(ips) = names().look_up(&user_code().env(), name) else {
            // Resolvers also try names that nobody expects to exist, so this cannot fail the run.
            if let Some(unit) = units().caller().filter(|_| !name.ends_with(".arpa")) {
                report().hint(format!("{} looked up the unknown host {name:?}", unit.label()));
            }
            return Vec::new();
        };
        let record = |ip| match ip {
            IpAddr::V4(ip) => Some(Record::Address(ip)),
            IpAddr::V6(_) => None,
        };
        ips.into_iter().filter_map(record).collect()
    }

    fn fails(&self, _: &str) -> bool {
        state::is_active()
            && units().caller().is_some_and(|unit| (names().fails_lookup)(Some(&unit), &unit.host))
    }

    fn route(&self, from: Ipv4Addr, to: SocketAddr) -> Option<SocketAddr> {
        let service = state::is_active().then(services)?.route(from.into(), to, false, None);
        let gateway =
            units().caller().and_then(|unit| programs().gateways.borrow().get(&unit.host).cloned());
        gateway.and_then(|it| it.route(service.unwrap_or(to))).or(service)
    }

    fn route_datagram(
        &self,
        from: Ipv4Addr,
        to: SocketAddr,
        former: Option<SocketAddr>,
    ) -> Option<SocketAddr> {
        state::is_active().then(services)?.route(from.into(), to, true, former)
    }

    fn has_shared_addresses(&self) -> bool {
        true
    }
}
