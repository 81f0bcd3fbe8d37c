//! Ends the sockets that no process holds: unanswered handshakes, and orphans.
//!
//! An orphan is a connection that its program has closed and its kernel still has. Linux removes it after a timeout,
//! and a listener with `SO_REUSEADDR` (the default of Go and tokio) can use its port before. Here it is removed in
//! both cases. Its packets stay in the fabric and arrive when the path is open.
//!
//! Nearly all of these sockets end by themselves within a round trip. So they get no timer each: one search per
//! minute finds the others. It runs at fixed times, so that the end of a socket does not depend on other sockets.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use rustc_hash::FxHashSet;
use tokio::time::Instant;
use turmoil_net::NetstatEntry;
use turmoil_net::NetstatState::{Closing, FinWait1, FinWait2, LastAck, SynReceived, SynSent};

use super::probe::remove_silently;
use super::removal::Cause;
use crate::fabric::ends::{Ends, connections_of};
use crate::fabric::event::Timer;
use crate::fabric::kernels::wake_driver;
use crate::fabric::retransmission::SYN_ACK_GIVE_UP;
use crate::io::driver::collect_now;
use crate::state::sockets::table::Side;
use crate::state::{State, with_state};

/// The shortest sleep. The driver collects all packets before virtual time advances.
const INSTANT: Duration = Duration::from_nanos(1);
/// The time between two searches. An orphan ends at the second one that sees it. Linux waits 60 s for the FIN of the
/// peer (`tcp_fin_timeout`), and about 100 s for an acknowledgement (`tcp_orphan_retries`).
const INTERVAL_SECONDS: u64 = 60;
/// The time for which an orphan keeps data that it cannot send. Linux probes the closed window of the peer until the
/// interval has grown to 120 s, which takes 325 s.
const STALLED_MAX: Duration = Duration::from_mins(5);

/// Schedules [`expire`] unless it is scheduled.
pub(crate) fn schedule(state: &mut State) {
    if !std::mem::replace(&mut state.sockets.is_expiry_scheduled, true) {
        let now = state.now();
        let next = Duration::from_secs((now.as_secs() + 1).next_multiple_of(INTERVAL_SECONDS));
        state.fabric.schedule(Instant::now() + (next - now), Timer::Expiry);
    }
}

/// Returns the sockets that no process holds on the machine with the address `machine`. Those with a loopback address
/// are left out: no packet can remove them, and they end when their peer closes.
pub(super) fn unheld(state: &State, machine: IpAddr) -> Vec<(Ends, NetstatEntry)> {
    let is_unheld = |(ends, entry): &(Ends, NetstatEntry)| {
        matches!(entry.state, Some(SynReceived | FinWait1 | FinWait2 | LastAck | Closing))
            && state.sockets.slot(*ends).is_none()
            && !ends.local.ip().is_loopback()
    };
    connections_of(machine).filter(is_unheld).collect()
}

/// Returns whether an orphan has data or a FIN that has not left its kernel.
pub(super) fn is_sending(state: &State, ends: Ends, entry: &NetstatEntry) -> bool {
    !matches!(entry.state, Some(SynReceived | FinWait2)) && !state.fabric.has_sent_fin(ends)
}

/// Removes the orphans whose time is over, and starts the timers of handshakes.
pub(crate) fn expire(now: Instant) {
    let expired = with_state(|state| {
        let all: Vec<_> = state.machines.iter().flat_map(|it| unheld(state, it.ip)).collect();
        let existing: FxHashSet<Ends> = all.iter().map(|(ends, _)| *ends).collect();
        state.sockets.sides.retain(|ends, side| match side {
            Side::Open(_) => true,
            // This close may be unfinished.
            Side::Closed { since, .. } if *since == now => true,
            _ => existing.contains(ends) || (ends.local.ip().is_loopback() && ends.exists()),
        });
        state.sockets.is_expiry_scheduled = false;
        if !all.is_empty() {
            schedule(state);
        }
        all.into_iter().filter(|(ends, entry)| has_expired(state, now, *ends, entry)).collect()
    });
    let expired: Vec<_> = expired.unwrap_or_default();
    expired.into_iter().for_each(|(ends, _)| remove_orphan(ends));
}

/// Records that a search has seen a socket. Returns whether it is an orphan whose time is over.
fn has_expired(state: &mut State, now: Instant, ends: Ends, entry: &NetstatEntry) -> bool {
    let is_sending = is_sending(state, ends, entry);
    // An abandoned attempt to connect can leave an orphan that has no entry.
    match state.sockets.sides.entry(ends).or_insert(Side::Closed { since: now, seen: None }) {
        Side::Handshake { since, .. } if now < *since + SYN_ACK_GIVE_UP => {
            state.fabric.schedule(*since + SYN_ACK_GIVE_UP, Timer::Handshake(Box::new(ends)));
            false
        }
        Side::Handshake { .. } | Side::Open(_) => false,
        Side::Closed { seen: Some(_), .. } if !is_sending => true,
        Side::Closed { seen: Some((bytes, at)), .. } if *bytes == entry.send_q => {
            now >= *at + STALLED_MAX
        }
        Side::Closed { seen, .. } => {
            *seen = Some((entry.send_q, now));
            false
        }
    }
}

/// Removes a handshake whose time is over.
pub(crate) fn expire_handshake(now: Instant, ends: Ends) {
    let side = with_state(|state| state.sockets.sides.get(&ends).cloned()).flatten();
    let Some(Side::Handshake { since, .. }) = side else { return };
    // The last SYN of a client that still connects begins the handshake anew.
    let is_repeated = ends.reversed().state() == Some(SynSent);
    let end = since + SYN_ACK_GIVE_UP * if is_repeated { 2 } else { 1 };
    if now < end {
        with_state(|state| state.fabric.schedule(end, Timer::Handshake(Box::new(ends))));
    } else {
        remove_silently(ends, Cause::Timeout);
    }
}

/// Removes the orphans from the port of `address` on the machine with the address `machine`.
pub(super) async fn release_port(machine: IpAddr, address: SocketAddr) {
    // Let the driver collect the FIN of a process that was killed at this instant. This can already
    // end the last connection.
    await_driver().await;
    if remove_orphans(machine, address) {
        await_driver().await;
    }
}

/// Like [`release_port`], without waiting.
pub(super) fn release_port_now(machine: IpAddr, address: SocketAddr) {
    collect_now();
    remove_orphans(machine, address);
    collect_now();
}

/// Returns whether there were any.
fn remove_orphans(machine: IpAddr, address: SocketAddr) -> bool {
    let mut orphans = with_state(|state| unheld(state, machine)).unwrap_or_default();
    orphans.retain(|(ends, entry)| ends.local == address && entry.state != Some(SynReceived));
    orphans.iter().for_each(|(ends, _)| remove_orphan(*ends));
    !orphans.is_empty()
}

fn remove_orphan(ends: Ends) {
    with_state(|state| state.fabric.mark_orphan(ends));
    remove_silently(ends, Cause::Timeout);
}

/// Returns after the driver has collected the packets of all kernels.
async fn await_driver() {
    wake_driver();
    tokio::time::sleep(INSTANT).await;
}
