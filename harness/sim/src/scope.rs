//! Limits faults of the network to the connections of some processes.
//!
//! All processes of a machine connect from its address, so a packet belongs to the owner of its port.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use rustc_hash::FxHashMap;
use turmoil_net::NetstatState::{SynReceived, SynSent};

use crate::ends::{Ends, connections_of};
use crate::fault::{Fault, FaultId};
use crate::hairpin;
use crate::process::Process;
use crate::process_state::{ProcessId, ProcessState};
use crate::tcp::removal::{Cause, remove};
use crate::world::{World, with_run};

/// Selects processes by their name. It must not use the [`World`].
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
            let owner = self.owner(end, holders).map(|id| processes[id].name.as_str());
            // A filter for everything except some pods has to include the machine's unused ports.
            let owner = owner.or(self.separates_pods.then_some(""));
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
        let ends = self.connections_within(a, b, scope);
        with_run(|state| {
            let kind = Fault::Point("dropped connections".into());
            let fault = state.record_fault(kind, ends.len() as u64);
            state.fabric.drop_connections(&ends, fault);
        });
    }

    /// Resets both ends of the established connections between two machines, and returns their number.
    #[doc(hidden)]
    pub fn reset_connections_within(&self, a: &str, b: &str, scope: &Scope) -> usize {
        let is_handshake = |ends: Ends| matches!(ends.state(), Some(SynSent | SynReceived));
        let mut all = self.connections_within(a, b, scope);
        all.retain(|ends| !is_handshake(*ends) && !with_run(|state| state.is_local(*ends)));
        for ends in &all {
            remove(*ends, Cause::Reset);
            remove(ends.reversed(), Cause::Reset);
        }
        all.len()
    }

    /// Returns the connections that a process has open, with the peer's process if it is known.
    #[doc(hidden)]
    pub fn peers(&self, process: &Process) -> Vec<(SocketAddr, Option<usize>)> {
        with_run(|state| {
            let slots = state.processes[process.id].sockets.values();
            let peers = slots.filter_map(|slot| slot.upgrade()?.with_connection(|it| it.ends.peer));
            peers
                .map(|peer| {
                    (hairpin::resolve_socket(peer), state.scopes.owner(peer, &state.holders))
                })
                .collect()
        })
    }

    fn connections_within(&self, a: &str, b: &str, scope: &Scope) -> Vec<Ends> {
        let mut all = Vec::from_iter(connections_of(self.ip(a)).map(|(ends, _)| ends));
        with_run(|state| {
            let b = state.machine(b);
            all.retain(|it| {
                state.by_ip.get(&hairpin::resolve(it.peer.ip())) == Some(&b)
                    && state.scopes.covers(
                        scope,
                        [it.local, it.peer],
                        &state.processes,
                        &state.holders,
                    )
            });
        });
        all
    }
}
