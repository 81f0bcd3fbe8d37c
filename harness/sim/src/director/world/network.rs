//! Sets links, breaks connections, and inspects sockets.

use std::net::SocketAddr;
use std::rc::Rc;

use turmoil_net::NetstatState::{Established, SynReceived, SynSent};
use turmoil_net::TcpFlags;

use super::World;
use crate::fabric::capture;
use crate::fabric::ends::{Ends, connections_of};
use crate::fabric::hairpin;
use crate::fabric::kernels::wake_driver;
use crate::io::tcp::leftover::{self, LeftoverSocket};
use crate::io::tcp::removal::{Cause, remove};
use crate::io::udp;
use crate::io::udp::faults::Fate;
use crate::model::fault::{Fault, PointFault};
use crate::model::ids::ProcessId;
use crate::model::link::Link;
use crate::process::handle::Process;
use crate::state::scopes::Scope;
use crate::state::with_run;

impl World {
    /// Sets the default links within a zone and between zones.
    pub fn set_links(&self, within_zone: Link, between_zones: Link) {
        with_run(|state| {
            state.links.within_zone = Some(within_zone);
            state.links.between_zones = Some(between_zones);
        });
    }

    /// Sets the link between two machines, in both directions.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn set_link(&self, a: &str, b: &str, link: Link) {
        with_run(|state| {
            let (a, b) = (state.machine(a), state.machine(b));
            state.links.pairs.insert((a, b), link);
            state.links.pairs.insert((b, a), link);
        });
    }

    /// Loses all further packets of the connections that exist between two machines, as if one of
    /// them had moved to another address. Neither end receives a reset. New connections work.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn drop_connections(&self, a: &str, b: &str) {
        self.drop_connections_within(a, b, &Scope::default());
    }

    /// Ends every [`World::drop_connections`] so far. The packets arrive from their next retransmission on, as after
    /// a partition. Returns the number of connections that were still affected.
    pub fn restore_connections(&self) -> usize {
        let restored = self.dropped_connections();
        with_run(|state| {
            state.fabric.restore_connections();
            state.retry_unblocked();
        });
        wake_driver();
        restored
    }

    /// Returns whether a connection that still exists loses its packets by [`World::drop_connections`].
    pub fn has_dropped_connections(&self) -> bool {
        self.dropped_connections() > 0
    }

    fn dropped_connections(&self) -> usize {
        let exists = |ends: &Ends| ends.exists() || ends.reversed().exists();
        with_run(|state| state.fabric.dropped_connections().filter(exists).count())
    }

    /// As [`World::drop_connections`], for the connections of some processes.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn drop_connections_within(&self, a: &str, b: &str, scope: &Scope) {
        let ends = self.connections_within(a, b, scope);
        with_run(|state| {
            let kind = Fault::Point(PointFault::DroppedConnections);
            let fault = state.record_fault(kind, ends.len() as u64);
            state.fabric.drop_connections(&ends, fault);
        });
    }

    /// Resets both ends of the established connections between two machines, and returns their number.
    pub fn reset_connections_within(&self, a: &str, b: &str, scope: &Scope) -> usize {
        let is_handshake = |ends: Ends| matches!(ends.state(), Some(SynSent | SynReceived));
        let mut all = self.connections_within(a, b, scope);
        // A client's `connect` returns before the server has got the last packet of the handshake.
        let is_made =
            |ends: Ends| !is_handshake(ends) || ends.reversed().state() == Some(Established);
        all.retain(|ends| is_made(*ends) && !with_run(|state| state.is_local(*ends)));
        for ends in &all {
            for side in [*ends, ends.reversed()] {
                let reset = TcpFlags { rst: true, ..TcpFlags::default() };
                capture::packet(self.now(), &side.reversed().packet(reset, 0, 0));
                capture::remark("injected by a fault");
                remove(side, Cause::Reset);
            }
        }
        all.len()
    }

    /// Returns the connections that a process has open, with the peer's process if it is known.
    pub fn peers(&self, process: &Process) -> Vec<(SocketAddr, Option<ProcessId>)> {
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

    /// Calls `listener` with the sender and the receiver of each datagram.
    pub fn on_datagram(&self, listener: impl Fn(SocketAddr, SocketAddr) -> Fate + 'static) {
        udp::faults::set_listener(Some(Rc::new(listener)));
    }

    /// Sends the reordered datagrams that still wait for a successor.
    pub fn release_reordered(&self) {
        with_run(|state| {
            for datagram in std::mem::take(&mut state.datagrams.reordered).into_values() {
                state.send_datagram(datagram);
            }
        });
        wake_driver();
    }

    /// Returns the sockets that no process holds or will accept, ordered by machine and addresses.
    pub fn leftover_sockets(&self) -> Vec<LeftoverSocket> {
        with_run(|state| leftover::list(state))
    }

    /// Returns the socket table of a machine as text.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn netstat(&self, machine: &str) -> String {
        turmoil_net::netstat(self.ip(machine)).to_string()
    }

    /// Returns the connections (local, peer) of a machine.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn connections(&self, machine: &str) -> Vec<(SocketAddr, SocketAddr)> {
        connections_of(self.ip(machine)).map(|(ends, _)| (ends.local, ends.peer)).collect()
    }
}
