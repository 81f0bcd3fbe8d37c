//! Interferes with single connections. A *flow* is the addresses of a sender and its receiver, as in
//! [`Message::flow`](crate::io_events::Message::flow).

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use tokio::time::Instant;
use turmoil_net::NetstatState::Established;

use super::World;
use crate::fabric::ends::Ends;
use crate::fabric::hairpin;
use crate::fabric::kernels::wake_driver;
use crate::io::tcp::removal::{Cause, remove};
use crate::model::fault::{Fault, FaultId, Side};
use crate::process::handle::Process;
use crate::state::sockets::connection::{Ending, Replacement};
use crate::state::sockets::slot::Slot;
use crate::state::with_run;

type Flow = [SocketAddr; 2];

impl World {
    /// Starts a [`Fault::Hold`] of one flow. It includes what the sender has written in this instant.
    pub fn hold_flow(&self, flow: Flow) -> FaultId {
        let id = self.begin(Fault::Hold { from: Side::All, to: Side::All, both_ways: false });
        with_run(|state| state.scopes.flows.insert(id, flow));
        id
    }

    /// Ends TCP's backoff on all open paths, and lets the packets that an ended fault has delayed arrive as if they
    /// were sent now.
    pub fn deliver_delayed(&self) {
        with_run(|state| {
            let (fabric, topology) = state.fabric_and_topology();
            fabric.deliver_delayed(Instant::now(), &topology);
        });
        wake_driver();
    }

    /// Lets the receiver of a flow read other bytes in place of a part of the stream. Returns whether it has yet to get
    /// that part. An insertion takes no link: it arrives as soon as all bytes before it have.
    pub fn replace(&self, [sender, receiver]: Flow, replacement: Replacement) -> bool {
        let Some((_, slot)) = open_side([receiver, sender]) else {
            // A client can write before its server has accepted the connection.
            let Some(side) = open_side([sender, receiver]).map(|(ends, _)| ends.reversed()) else {
                return false;
            };
            return with_run(|state| {
                let is_early = !state.sockets.is_closed(side);
                state.sockets.early.extend(is_early.then_some((side, replacement)));
                is_early
            });
        };
        let is_replaced = slot.with_connection(|it| {
            let first_free = it.replacements.back().map_or(it.received, |last| last.part.end);
            if replacement.part.start < first_free {
                return false;
            }
            it.replacements.push_back(replacement);
            let before = it.unread.len();
            it.receive(&[]);
            if it.unread.len() > before || it.is_cut {
                slot.is_read_pending.store(false, Relaxed);
                it.reader.iter().for_each(std::task::Waker::wake_by_ref);
            }
            true
        });
        is_replaced == Some(true)
    }

    /// Does what a proxy can: the sender of a flow reads `answer` and then the end of the data, and the receiver gets
    /// a reset. Data in flight is lost. Returns whether the sender has the connection.
    pub fn answer_and_close(&self, flow: Flow, answer: &[u8]) -> bool {
        let Some((ends, slot)) = open_side(flow) else { return false };
        for side in [ends.reversed(), ends] {
            remove(side, Cause::Reset);
        }
        let answered = slot.with_connection(|connection| {
            connection.unread = [&connection.unread[..], answer].concat().into();
            connection.ending = Ending { error: None, has_fin: true, accepts_write: true };
        });
        answered.is_some()
    }

    /// Returns the flows from a process whose receiver is gone, and will never tell it so.
    pub fn dead_flows(&self, process: &Process) -> Vec<Flow> {
        with_run(|state| {
            let slots = state.processes[process.id].sockets.values();
            let all = slots.filter_map(|slot| slot.upgrade()?.with_connection(|it| it.ends));
            let is_dead = |ends: &Ends| {
                let peer = ends.reversed();
                // Unacknowledged data would bring a reset or a timeout.
                ends.entry().is_some_and(|it| it.state == Some(Established) && it.send_q == 0)
                    && !state.fabric.has_packets(peer, Instant::now())
                    && !(state.by_ip.contains_key(&peer.host) && peer.exists())
            };
            all.filter(is_dead).map(flow_of).collect()
        })
    }
}

fn flow_of(ends: Ends) -> Flow {
    [ends.local, hairpin::resolve_socket(ends.peer)]
}

/// Returns the sending side of a flow between two addresses, which is unique.
fn open_side(flow: Flow) -> Option<(Ends, Arc<Slot>)> {
    assert!(!flow[0].ip().is_loopback(), "every machine has this address");
    with_run(|state| {
        let ends = *state.sockets.sides.keys().find(|ends| flow_of(**ends) == flow)?;
        Some((ends, state.sockets.slot(ends)?))
    })
}
