//! Looks at each segment between two machines, and handles those that `turmoil-net` treats unlike Linux.

use tokio::time::Instant;
use turmoil_net::{Packet, TcpSegment, Transport};

use super::expiry;
use super::removal::{Cause, remove};
use crate::fabric::ends::Ends;
use crate::fabric::kernels::{deliver, wake_driver};
use crate::fabric::retransmission::SYN_RTO;
use crate::state::sockets::table::{Close, Side};
use crate::state::{State, with_state};

/// Records a packet that a kernel sends.
#[inline(always)]
pub(crate) fn record_sent(state: &mut State, now: Instant, packet: &Packet) {
    if let Transport::Tcp(segment) = &packet.payload
        && segment.flags.syn
    {
        let ends = Ends::sender(packet, segment);
        if segment.flags.ack {
            let ack = segment.seq.wrapping_add(1);
            state.sockets.sides.insert(ends, Side::Handshake { since: now, ack });
            expiry::schedule(state);
        } else {
            // An earlier connection may have had the same addresses.
            state.sockets.sides.remove(&ends);
            state.sockets.early.retain(|(side, _)| *side != ends.reversed());
        }
    }
}

/// Passes an arriving packet to its kernel.
pub(crate) fn receive(packet: Packet) {
    let Transport::Tcp(segment) = &packet.payload else { return deliver(packet) };
    let ends = Ends::sender(&packet, segment).reversed();
    if segment.flags.rst {
        remove(ends, Cause::Reset);
    } else if with_state(|state| record_received(state, ends, segment)) == Some(Addresses::Reused)
        && remove(ends, Cause::Reset)
    {
        // On Linux, the old connection answers the SYN, gets a reset, and makes room for the next SYN.
        with_state(|state| {
            state.fabric.repeat(Instant::now() + SYN_RTO, packet, state.by_ip[&ends.host]);
        });
    } else {
        deliver(packet);
    }
}

/// Whether a segment starts a new connection with the addresses of an earlier one.
#[derive(PartialEq, Eq)]
enum Addresses {
    Reused,
    Unique,
}

#[inline(always)]
fn record_received(state: &mut State, ends: Ends, segment: &TcpSegment) -> Addresses {
    match state.sockets.sides.get(&ends) {
        Some(_) if segment.flags.syn && !segment.flags.ack => return Addresses::Reused,
        Some(Side::Handshake { ack, .. }) if segment.flags.ack && segment.ack == *ack => {
            state.sockets.sides.remove(&ends);
        }
        Some(Side::Closed { .. }) if !segment.payload.is_empty() => {
            state.sockets.closes.push(Close::Reset(ends, None));
            wake_driver();
        }
        _ => {}
    }
    Addresses::Unique
}
