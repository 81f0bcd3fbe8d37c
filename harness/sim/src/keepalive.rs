//! TCP keepalive: ends idle connections whose other end does not answer.
//!
//! While the other end answers, a probe has no effect, so the fabric carries no packets for it.

use std::net::SocketAddr;

use tokio::time::Instant;

use crate::fabric::NetworkEvent;
use crate::fault::FaultId;
use crate::flow::Probe;
use crate::net::{reset_connection, socket_exists, wake_driver};
use crate::process_state::ProcessId;
use crate::state::{State, with_state};
use crate::topology::{Path, Topology};

/// The number of unanswered probes that end a connection (Linux, `tcp_keepalive_probes`).
const PROBES: u32 = 9;

/// Begins to probe a new connection, if [`Process::keepalive`](crate::Process::keepalive) says so.
pub(crate) fn start(process: ProcessId, local: SocketAddr, peer: SocketAddr) {
    let is_probed = with_state(|state| {
        let interval = *state.process(process)?.keepalive.get(&peer)?;
        state.fabric.schedule(Probe { local, peer, interval, unanswered: 0 }.next(Instant::now()));
        Some(())
    });
    if is_probed.flatten().is_some() {
        wake_driver();
    }
}

impl Probe {
    fn next(self, now: Instant) -> (Instant, NetworkEvent) {
        (now + self.interval, NetworkEvent::Probe(self))
    }

    /// Sends the probe, and schedules the next one unless the connection has ended.
    pub fn send(mut self, now: Instant) {
        let (local, peer) = (self.local, self.peer);
        if !socket_exists(local, peer) {
            return;
        }
        let path = with_state(|state| path(state, local, peer)).expect("the driver runs in a run");
        match path {
            PathState::Busy => {}
            PathState::Blocked => self.unanswered += 1,
            PathState::Open if socket_exists(peer, local) => self.unanswered = 0,
            // The peer has booted since.
            PathState::Open => return reset_connection(peer, local),
        }
        if self.unanswered > PROBES {
            with_state(|state| state.fabric.mark_timed_out(local, peer));
            return reset_connection(peer, local);
        }
        with_state(|state| state.fabric.schedule(self.next(now)));
    }
}

/// The path of a probe and of its answer.
enum PathState {
    Open,
    Blocked,
    /// Data waits for an acknowledgement, so its retransmissions decide.
    Busy,
}

fn path(state: &mut State, local: SocketAddr, peer: SocketAddr) -> PathState {
    if state.fabric.has_unacknowledged_data(local, peer) {
        return PathState::Busy;
    }
    let dropped = state.fabric.dropped_by(local, peer).map(Some);
    let (_, topology) = state.fabric_and_topology();
    let blocked = |from: SocketAddr, to: SocketAddr| -> Option<Option<FaultId>> {
        match topology.path(topology.machine(from.ip())?, topology.machine(to.ip()), to.ip()) {
            Path::Open(..) => None,
            Path::Blocked(fault) => Some(fault),
            Path::Held(fault) => Some(Some(fault)),
            Path::SourceOff => Some(None),
        }
    };
    let Some(fault) = dropped.or_else(|| blocked(local, peer)).or_else(|| blocked(peer, local))
    else {
        return PathState::Open;
    };
    if let Some(fault) = fault {
        state.count_effects(fault, 1);
    }
    PathState::Blocked
}
