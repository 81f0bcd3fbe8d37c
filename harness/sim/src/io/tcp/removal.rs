//! Removes one side of a connection from its kernel, in any state.
//!
//! `turmoil-net` has no call for this, so the side gets a reset that never was on a link.

use std::io::ErrorKind;
use std::sync::atomic::Ordering::Relaxed;

use turmoil_net::NetstatState::{self, CloseWait, Closing, LastAck, SynReceived};
use turmoil_net::TcpFlags;

use crate::fabric::ends::Ends;
use crate::fabric::kernels::{deliver, wake_driver};
use crate::state::sockets::connection::Ending;
use crate::state::sockets::slot::AcceptQueue;
use crate::state::sockets::table::Side;
use crate::state::with_state;

/// Why a side ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    Reset,
    Timeout,
    /// The peer on the same machine is gone, and would answer the next packet with a reset.
    PeerGone,
}

/// Removes a side. Its program can still read what has arrived, and the packets that it has sent still arrive.
/// Returns whether the kernel had the connection.
pub(crate) fn remove(ends: Ends, cause: Cause) -> bool {
    let state = ends.state();
    let side = with_state(|state| state.sockets.sides.get(&ends).cloned()).flatten();
    let slot = match (state, side) {
        (Some(SynReceived), Some(Side::Handshake { ack, .. })) => {
            // The kernel would keep a handshake that is reset, and its port, forever. So it is completed, and
            // accepted before the program can see it.
            deliver(ends.reversed().packet(TcpFlags { ack: true, ..TcpFlags::default() }, 0, ack));
            let take_last = |queue: &mut AcceptQueue| {
                queue.take_all();
                queue.taken.pop_back()
            };
            AcceptQueue::at(ends.host, ends.local, take_last).flatten().map(|(_, slot)| slot)
        }
        // The answer to the SYN has not left the kernel, so the number to acknowledge is unknown. It will expire.
        (Some(SynReceived), _) => return true,
        (Some(_), None) => {
            AcceptQueue::at(ends.host, ends.local, AcceptQueue::take_all);
            with_state(|state| state.sockets.slot(ends)).flatten()
        }
        _ => with_state(|state| state.sockets.slot(ends)).flatten(),
    };
    let stream = slot.and_then(|slot| {
        slot.is_read_pending.store(false, Relaxed);
        slot.with_connection(|connection| connection.end(ending(state, cause)))
    });
    with_state(|state| {
        state.sockets.sides.remove(&ends);
        state.fabric.mark_gone(ends);
    });
    // No packet reaches a loopback address. There the drop of both sockets ends the connection.
    deliver(ends.reversed().packet(TcpFlags { rst: true, ..TcpFlags::default() }, 0, 0));
    drop(stream);
    // The kernel removes a closed socket when its packets are collected.
    wake_driver();
    state.is_some()
}

/// Returns what Linux reports to the program of a side that ends in `state`.
fn ending(state: Option<NetstatState>, cause: Cause) -> Ending {
    let error = match (state, cause) {
        (None, _) | (Some(CloseWait), Cause::Reset | Cause::PeerGone) => None,
        (_, Cause::Timeout) => Some(ErrorKind::TimedOut),
        _ => Some(ErrorKind::ConnectionReset),
    };
    Ending {
        error,
        has_fin: matches!(state, None | Some(CloseWait | LastAck | Closing)),
        accepts_write: state == Some(CloseWait) && cause == Cause::PeerGone,
    }
}
