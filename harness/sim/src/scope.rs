//! Limits faults of the network to the connections of some processes.
//!
//! All processes of a machine connect from its address, so a packet belongs to the owner of its port.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use rustc_hash::FxHashMap;

use crate::ends::connections_of;
use crate::fault::{Fault, FaultId};
use crate::process_state::{ProcessId, ProcessState};
use crate::world::{World, with_run};

/// Selects processes by their name. It must not use the [`World`].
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

impl World {
    /// Starts a fault of the network that affects only the connections of some processes, also of later ones.
    pub fn begin_within(&self, fault: Fault, scope: Scope) -> FaultId {
        let id = self.begin(fault);
        if scope.iter().any(Option::is_some) {
            with_run(|state| state.scopes.faults.insert(id, scope));
        }
        id
    }

    /// As [`World::drop_connections`], for the connections of some processes.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn drop_connections_within(&self, a: &str, b: &str, scope: &Scope) {
        let all = connections_of(self.ip(a)).map(|(ends, _)| ends);
        with_run(|state| {
            let b = state.machine(b);
            let all =
                all.filter(|it| state.scopes.covers(scope, [it.local, it.peer], &state.processes));
            let ends: Vec<_> =
                all.filter(|it| state.by_ip.get(&it.peer.ip()) == Some(&b)).collect();
            let kind = Fault::Point("dropped connections".into());
            let fault = state.record_fault(kind, ends.len() as u64);
            state.fabric.drop_connections(&ends, fault);
        });
    }
}
