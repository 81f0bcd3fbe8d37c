//! Finds the path of a packet: a link, a fault, or an address without a process.
//!
//! [`Topology`] is the only part of the state that the fabric reads.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rustc_hash::FxHashMap;

use crate::fault::{Fault, FaultId, Side};
use crate::link::Link;
use crate::machine::Machine;
use crate::process_state::ProcessId;

/// The current path between two addresses.
pub(crate) enum Path {
    /// The path is open. The faults are those that changed the link.
    Open(Link, Vec<FaultId>),
    /// The path is blocked, by a fault or by a missing destination.
    Blocked(Option<FaultId>),
    /// A hold keeps packets on the link.
    Held(FaultId),
    /// The sender has no power.
    SourceOff,
}

/// The machines and the paths between them.
pub(crate) trait Topology {
    /// Returns the machine of an address. It never changes.
    fn machine(&self, ip: IpAddr) -> Option<usize>;
    /// Returns the path from a machine to an address of another.
    fn path(&self, from: usize, to: Option<usize>, dst: IpAddr) -> Path;
    /// Returns the path of a packet that is already on the link. Its sender may be off.
    fn path_from_link(&self, from: usize, to: Option<usize>, dst: IpAddr) -> Path;
}

/// The links between machines. `pairs` overrides the links of the zones.
#[derive(Default)]
pub(crate) struct Links {
    pub within_zone: Option<Link>,
    pub between_zones: Option<Link>,
    pub pairs: BTreeMap<(usize, usize), Link>,
}

/// Implements [`Topology`] with the state of the run.
pub(crate) struct NetworkView<'a> {
    pub machines: &'a [Machine],
    pub by_ip: &'a BTreeMap<IpAddr, usize>,
    pub holders: &'a FxHashMap<IpAddr, ProcessId>,
    pub links: &'a Links,
    pub path_faults: &'a [(FaultId, Fault)],
}

impl Topology for NetworkView<'_> {
    fn machine(&self, ip: IpAddr) -> Option<usize> {
        self.by_ip.get(&ip).copied()
    }

    // Each packet needs two paths. Inlining avoids copies of the large result.
    #[inline(always)]
    fn path(&self, source: usize, destination: Option<usize>, dst: IpAddr) -> Path {
        if self.machines[source].powered {
            self.path_from_link(source, destination, dst)
        } else {
            Path::SourceOff
        }
    }

    #[inline(always)]
    fn path_from_link(&self, source: usize, destination: Option<usize>, dst: IpAddr) -> Path {
        let Some(destination) = destination else { return Path::Blocked(None) };
        let to = &self.machines[destination];
        if !to.powered || (to.ip != dst && !self.holders.contains_key(&dst)) {
            return Path::Blocked(None);
        }
        if self.path_faults.is_empty() {
            Path::Open(self.link(source, destination), Vec::new())
        } else {
            self.path_under_faults(source, destination)
        }
    }
}

impl NetworkView<'_> {
    /// Returns the path between two machines that are up.
    fn path_under_faults(&self, source: usize, destination: usize) -> Path {
        let (from, to) = (&self.machines[source], &self.machines[destination]);
        let (mut held, mut link) = (None, None);
        // The probability that no fault loses a packet.
        let (mut kept, mut faults) = (1.0, Vec::new());
        for (id, fault) in self.path_faults {
            let matches_path =
                |a: &Side, b: &Side| a.has(&from.name, &from.zone) && b.has(&to.name, &to.zone);
            match fault {
                Fault::Partition { from, to, both_ways }
                    if matches_path(from, to) || (*both_ways && matches_path(to, from)) =>
                {
                    return Path::Blocked(Some(*id));
                }
                Fault::Hold { from, to, both_ways }
                    if matches_path(from, to) || (*both_ways && matches_path(to, from)) =>
                {
                    held = held.or(Some(*id));
                }
                Fault::Degrade { from, to, link: worse }
                    if matches_path(from, to) || matches_path(to, from) =>
                {
                    link = Some((*worse, *id));
                }
                Fault::Loss { from, to, rate }
                    if matches_path(from, to) || matches_path(to, from) =>
                {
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
    fn link(&self, from: usize, to: usize) -> Link {
        if let Some(link) = self.links.pairs.get(&(from, to)) {
            *link
        } else if self.machines[from].zone == self.machines[to].zone {
            self.links.within_zone.unwrap_or(Link::WITHIN_ZONE)
        } else {
            self.links.between_zones.unwrap_or(Link::BETWEEN_ZONES)
        }
    }
}
