//! Limits faults of the network to the connections of some processes.
//!
//! All processes of a machine connect from its address, so a packet belongs to the owner of its port.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use rustc_hash::FxHashMap;

use crate::fault::FaultId;
use crate::process_state::{ProcessId, ProcessState};

/// Selects processes by their name. It must not use the [`World`](crate::World).
pub type ProcessFilter = Arc<dyn Fn(&str) -> bool + Send + Sync>;

/// The processes on the two sides of a fault. `None` is the whole machine.
pub type Scope = [Option<ProcessFilter>; 2];

#[derive(Default)]
pub(crate) struct Scopes {
    /// The process that used an address last.
    pub owners: FxHashMap<SocketAddr, ProcessId>,
    /// The active faults that have a filter.
    pub faults: BTreeMap<FaultId, Scope>,
}

impl Scopes {
    /// Whether each of two addresses belongs to its side of a scope.
    pub fn covers(&self, scope: &Scope, ends: [SocketAddr; 2], processes: &[ProcessState]) -> bool {
        scope.iter().zip(ends).all(|(filter, end)| {
            let owner = self.owners.get(&end).map(|id| processes[*id].name.as_str());
            filter.as_ref().is_none_or(|filter| owner.is_some_and(&**filter))
        })
    }
}
