//! Limits faults of the network to the connections of some processes.
//!
//! All processes of a machine connect from its address, so a packet belongs to the owner of its port.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::process::ProcessState;
use crate::fabric::hairpin;
use crate::model::fault::FaultId;
use crate::model::ids::ProcessId;

/// Selects processes by their name. It must not use the [`World`](crate::World).
pub type ProcessFilter = Arc<dyn Fn(&str) -> bool + Send + Sync>;

/// The processes on the two sides of a fault. `None` is the whole machine.
pub type Scope = [Option<ProcessFilter>; 2];

type Holders = FxHashMap<IpAddr, ProcessId>;

#[derive(Default)]
pub(crate) struct Scopes {
    /// The process that used an address last.
    pub owners: FxHashMap<SocketAddr, ProcessId>,
    /// The active faults that have a filter.
    pub faults: BTreeMap<FaultId, Scope>,
    /// The active faults that affect one direction of one connection, with its sender and receiver.
    pub flows: BTreeMap<FaultId, [SocketAddr; 2]>,
    /// See [`Config::separate_pods`](crate::Config::separate_pods).
    pub separates_pods: bool,
}

impl Scopes {
    /// Returns the process behind an address. An unused port of a separate pod belongs to that pod.
    pub fn owner(&self, address: SocketAddr, holders: &Holders) -> Option<ProcessId> {
        let address = hairpin::resolve_socket(address);
        let pod = || holders.get(&address.ip()).filter(|_| self.separates_pods);
        self.owners.get(&address).or_else(pod).copied()
    }

    /// Whether each of two addresses belongs to its side of a scope.
    pub fn covers(
        &self,
        scope: &Scope,
        ends: [SocketAddr; 2],
        processes: &[ProcessState],
        holders: &Holders,
    ) -> bool {
        scope.iter().zip(ends).all(|(filter, end)| {
            let owner = self.owner(end, holders).map(|id| processes[id.0].name.as_str());
            // A filter for everything except some pods has to include the machine's unused ports.
            let owner = owner.or(self.separates_pods.then_some(""));
            filter.as_ref().is_none_or(|filter| owner.is_some_and(&**filter))
        })
    }
}
