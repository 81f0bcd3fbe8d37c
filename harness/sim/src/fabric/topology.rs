//! [`Topology`], the only part of the run's state that the fabric reads.

use std::net::IpAddr;

use super::flow::FlowKey;
use crate::model::fault::FaultId;
use crate::model::ids::MachineId;
use crate::model::link::Link;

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
    fn machine(&self, ip: IpAddr) -> Option<MachineId>;
    /// Returns the path from a machine to an address of another.
    fn path(&self, from: MachineId, to: Option<MachineId>, key: FlowKey) -> Path;
    /// Returns the path of a packet that is already on the link. Its sender may be off.
    fn path_from_link(&self, from: MachineId, to: Option<MachineId>, key: FlowKey) -> Path;
}
