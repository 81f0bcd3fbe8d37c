//! Lets a side find out that its peer is gone, by retransmitting what the peer never acknowledged.
//!
//! While the peer answers, such a packet has no effect, so the fabric does not carry it.

use std::net::IpAddr;

use tokio::time::Instant;
use turmoil_net::NetstatState::{Closing, FinWait1, LastAck, SynReceived};

use super::removal::{Cause, remove};
use super::timers::outlasts_retransmissions;
use crate::fabric::ends::{Ends, connections_of};
use crate::fabric::event::Timer;
use crate::fabric::flow::FlowKey;
use crate::fabric::retransmission::{data_give_up, retransmission_after};
use crate::fabric::topology::{Path, Topology};
use crate::model::fault::FaultId;
use crate::state::{State, with_state};

/// Removes a side without a reset for its peer, which finds out when it next sends.
pub(crate) fn remove_silently(ends: Ends, cause: Cause) {
    remove(ends, cause);
    if with_state(|state| state.is_local(ends)) == Some(true) {
        remove(ends.reversed(), Cause::PeerGone);
    } else {
        with_state(|state| start_retransmission(state, ends.reversed()));
    }
}

/// Removes all connections of a machine on one of `ips`, without sending a packet.
pub(crate) fn purge_connections(ips: &[IpAddr]) {
    let Some(first) = ips.first() else { return };
    for (ends, _) in connections_of(*first).filter(|(ends, _)| ips.contains(&ends.local.ip())) {
        remove_silently(ends, Cause::Reset);
    }
}

/// Starts the retransmissions of a side whose peer is gone, if it waits for an answer. The fabric itself repeats only
/// packets that have not arrived.
pub(crate) fn start_retransmission(state: &mut State, ends: Ends) {
    if state.by_ip.contains_key(&ends.host) && awaits_answer(state, ends) {
        schedule_retransmission(state, Instant::now(), ends, Instant::now());
    }
}

fn schedule_retransmission(state: &mut State, now: Instant, ends: Ends, since: Instant) {
    let timer = Timer::Retransmission { ends: Box::new(ends), since };
    state.fabric.schedule(retransmission_after(since, now, false), timer);
}

/// Returns whether a side waits for an acknowledgement, or for the window of its peer to open.
fn awaits_answer(state: &State, ends: Ends) -> bool {
    ends.entry().is_some_and(|entry| {
        entry.send_q > 0
            || matches!(entry.state, Some(SynReceived | FinWait1 | LastAck | Closing))
            || state.fabric.has_filled_window(ends)
    })
}

/// Retransmits, and schedules the next time unless the connection has ended.
pub(crate) fn retransmit(now: Instant, ends: Ends, since: Instant) {
    if with_state(|state| awaits_answer(state, ends)) != Some(true) || ends.reversed().exists() {
        return;
    }
    match path(ends) {
        PathState::Busy => {}
        PathState::Open if !has_packets(ends, now) => _ = remove(ends, Cause::Reset),
        PathState::Blocked if now >= since + data_give_up() && !outlasts_retransmissions(ends) => {
            _ = remove(ends, Cause::Timeout)
        }
        _ => _ = with_state(|state| schedule_retransmission(state, now, ends, since)),
    }
}

/// Returns whether packets of a connection are still to arrive. A reset must not overtake them.
pub(super) fn has_packets(ends: Ends, now: Instant) -> bool {
    let has_packets = |ends| with_state(|state| state.fabric.has_packets(ends, now)) == Some(true);
    has_packets(ends) || has_packets(ends.reversed())
}

/// The path of a probe and of its answer.
pub(super) enum PathState {
    Open,
    Blocked,
    /// Packets of this side wait in the fabric, so their retransmissions decide.
    Busy,
}

pub(super) fn path(ends: Ends) -> PathState {
    with_state(|state| path_in(state, ends)).expect("the driver runs in a run")
}

fn path_in(state: &mut State, ends: Ends) -> PathState {
    if state.fabric.has_waiting_packets(ends) {
        return PathState::Busy;
    }
    round_trip(state, ends)
}

/// Returns whether a packet and its response would get through.
pub(super) fn round_trip(state: &mut State, ends: Ends) -> PathState {
    let dropped = state.fabric.dropped_by(ends).map(Some);
    let (_, topology) = state.fabric_and_topology();
    let blocked = |ends: Ends| -> Option<Option<FaultId>> {
        let (to, key) = (ends.peer.ip(), FlowKey::new(ends.local, ends.peer));
        match topology.path(topology.machine(ends.host)?, topology.machine(to), key) {
            Path::Open(..) => None,
            Path::Blocked(fault) => Some(fault),
            Path::Held(fault) => Some(Some(fault)),
            Path::SourceOff => Some(None),
        }
    };
    let Some(fault) = dropped.or_else(|| blocked(ends)).or_else(|| blocked(ends.reversed())) else {
        return PathState::Open;
    };
    if let Some(fault) = fault {
        state.count_effects(fault, 1);
    }
    PathState::Blocked
}
