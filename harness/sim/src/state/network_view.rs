//! Finds the path of a packet in the run's state: a link, a fault, or an address without a process.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rustc_hash::FxHashMap;

use super::process::ProcessState;
use super::scopes::Scopes;
use crate::fabric::flow::FlowKey;
use crate::fabric::hairpin;
use crate::fabric::topology::{Path, Topology};
use crate::model::fault::{Fault, FaultId, Side};
use crate::model::ids::{MachineId, ProcessId};
use crate::model::link::Link;
use crate::model::machine::Machine;

/// The links between machines. `pairs` overrides the links of the zones.
#[derive(Default)]
pub(crate) struct Links {
    pub within_zone: Option<Link>,
    pub between_zones: Option<Link>,
    pub pairs: BTreeMap<(MachineId, MachineId), Link>,
}

/// Implements [`Topology`] with the state of the run.
pub(crate) struct NetworkView<'a> {
    pub machines: &'a Vec<Machine>,
    pub by_ip: &'a BTreeMap<IpAddr, MachineId>,
    pub holders: &'a FxHashMap<IpAddr, ProcessId>,
    pub links: &'a Links,
    pub path_faults: &'a [(FaultId, Fault)],
    pub scopes: &'a Scopes,
    pub processes: &'a [ProcessState],
}

impl Topology for NetworkView<'_> {
    fn machine(&self, ip: IpAddr) -> Option<MachineId> {
        self.by_ip.get(&hairpin::resolve(ip)).copied()
    }

    // Each packet needs two paths. Inlining avoids copies of the large result.
    #[inline(always)]
    fn path(&self, source: MachineId, destination: Option<MachineId>, key: FlowKey) -> Path {
        if self.machines[source].powered {
            self.path_from_link(source, destination, key)
        } else {
            Path::SourceOff
        }
    }

    #[inline(always)]
    fn path_from_link(
        &self,
        source: MachineId,
        destination: Option<MachineId>,
        key: FlowKey,
    ) -> Path {
        let Some(destination) = destination else { return Path::Blocked(None) };
        let (to, dst) = (&self.machines[destination], hairpin::resolve(key.dst().ip()));
        if !to.powered || (to.ip != dst && !self.holders.contains_key(&dst)) {
            return Path::Blocked(None);
        }
        if self.path_faults.is_empty() {
            Path::Open(self.link(source, destination), Vec::new())
        } else {
            self.path_under_faults(source, destination, key)
        }
    }
}

impl NetworkView<'_> {
    /// Returns the path between two machines that are up.
    fn path_under_faults(&self, source: MachineId, destination: MachineId, key: FlowKey) -> Path {
        let (from, to) = (&self.machines[source], &self.machines[destination]);
        let (mut held, mut link) = (None, None);
        // The probability that no fault loses a packet.
        let (mut kept, mut faults) = (1.0, Vec::new());
        for (id, fault) in self.path_faults {
            let flow = || [key.src(), key.dst()].map(hairpin::resolve_socket);
            if self.scopes.flows.get(id).is_some_and(|own| *own != flow()) {
                continue;
            }
            let matches_path =
                |a: &Side, b: &Side| a.has(&from.name, &from.zone) && b.has(&to.name, &to.zone);
            let covers = |ends| {
                self.scopes.faults.get(id).is_none_or(|scope| {
                    self.scopes.covers(scope, ends, self.processes, self.holders)
                })
            };
            let goes = |a, b| matches_path(a, b) && covers([key.src(), key.dst()]);
            let returns = |a, b| matches_path(b, a) && covers([key.dst(), key.src()]);
            match fault {
                Fault::Partition { from, to, both_ways }
                    if goes(from, to) || (*both_ways && returns(from, to)) =>
                {
                    return Path::Blocked(Some(*id));
                }
                Fault::Hold { from, to, both_ways }
                    if goes(from, to) || (*both_ways && returns(from, to)) =>
                {
                    held = held.or(Some(*id));
                }
                Fault::Degrade { from, to, link: worse } if goes(from, to) || returns(from, to) => {
                    link = Some((*worse, *id));
                }
                Fault::Loss { from, to, rate } if goes(from, to) || returns(from, to) => {
                    kept *= 1.0 - rate;
                    faults.push(*id);
                }
                _ => {}
            }
        }
        if let Some(hold) = held {
            return Path::Held(hold);
        }
        faults.extend(link.map(|(_, id)| id));
        let mut link = link.map_or_else(|| self.link(source, destination), |(link, _)| link);
        if kept < 1.0 {
            link.loss = 1.0 - kept * (1.0 - link.loss);
        }
        Path::Open(link, faults)
    }

    #[inline(always)]
    fn link(&self, from: MachineId, to: MachineId) -> Link {
        if let Some(link) = self.links.pairs.get(&(from, to)) {
            *link
        } else if self.machines[from].zone == self.machines[to].zone {
            self.links.within_zone.unwrap_or(Link::WITHIN_ZONE)
        } else {
            self.links.between_zones.unwrap_or(Link::BETWEEN_ZONES)
        }
    }
}
