//! Removes connections that programs have closed from their kernels.
//!
//! After a program closes a connection or dies, `turmoil-net` keeps the connection until the peer has
//! closed it too, possibly forever. Linux removes such an orphan after a timeout, and a listener with
//! `SO_REUSEADDR` (the default of Go and tokio) can use its port before. This module removes orphans
//! in both cases. Their packets stay in the fabric and arrive when the path is open.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::time::Instant;
use turmoil_net::{HostId, NetstatState};

use crate::fabric::NetworkEvent;
use crate::net::{has_queued_data, has_unread_data, reset_connection, wake_driver};
use crate::process_state::{ProcessId, ProcessState, Slot, Socket};
use crate::state::{State, with_state};

/// The shortest sleep. The driver collects all packets before virtual time advances.
const INSTANT: Duration = Duration::from_nanos(1);
/// An orphan ends after one to two of these intervals. Linux waits 60 s for the FIN of the peer
/// (`tcp_fin_timeout`), and about 100 s for an acknowledgement (`tcp_orphan_retries`).
const EXPIRY_SECONDS: u64 = 60;

/// Closes a socket on its own host.
pub(crate) fn close(slot: &Slot) {
    let socket = slot.socket.lock().take();
    slot.is_read_pending.store(false, Relaxed);
    if let Some(socket) = socket {
        if with_state(schedule_expiry).is_some() {
            turmoil_net::set_current(slot.host);
            drop(socket);
            wake_driver();
        } else {
            // The run has ended: a FIN would no longer arrive.
            std::mem::forget(socket);
        }
    }
}

/// Removes connections without a process from the port of `addr`.
pub(crate) async fn release_port(process: ProcessId, addr: SocketAddr) {
    // Let the driver collect the FIN of a process that was killed at this instant. This can already
    // end the last connection.
    await_driver().await;
    let orphans = with_state(|state| Some(orphans_of(state, state.process(process)?.machine)));
    let mut orphans = orphans.flatten().unwrap_or_default();
    orphans.retain(|(local, _)| {
        local.port() == addr.port() && (addr.ip().is_unspecified() || local.ip() == addr.ip())
    });
    if !orphans.is_empty() {
        orphans.into_iter().for_each(remove);
        await_driver().await;
    }
}

/// Schedules [`expire`] unless it is scheduled. It runs at fixed times, so that the end of an orphan
/// does not depend on other connections.
fn schedule_expiry(state: &mut State) {
    if state.expiring.is_none() {
        state.expiring = Some(Vec::new());
        let now = state.now();
        let next = Duration::from_secs((now.as_secs() + 1).next_multiple_of(EXPIRY_SECONDS));
        state.fabric.schedule((Instant::now() + (next - now), NetworkEvent::Expire));
    }
}

/// Removes the orphans that already existed at the last call.
pub(crate) fn expire() {
    let expired = with_state(|state| {
        let earlier = state.expiring.take().unwrap_or_default();
        let (expired, recent): (Vec<_>, Vec<_>) = (0..state.machines.len())
            .flat_map(|machine| orphans_of(state, machine))
            // An orphan stays while it has data to send. The fabric forgets the FIN of a finished flow,
            // so an empty send queue counts as well.
            .filter(|&(local, peer)| {
                state.fabric.has_sent_fin(local, peer) || !has_queued_data(local, peer)
            })
            // A later reset would make `turmoil-net` discard what the peer has received.
            .partition(|orphan| earlier.contains(orphan) && !has_unread_data(orphan.1, orphan.0));
        if !recent.is_empty() {
            schedule_expiry(state);
            state.expiring = Some(recent);
        }
        expired
    });
    expired.into_iter().flatten().for_each(remove);
}

fn remove((local, peer): (SocketAddr, SocketAddr)) {
    with_state(|state| state.orphans.insert((local, peer)));
    reset_connection(peer, local);
}

/// Returns after the driver has collected the packets of all kernels.
async fn await_driver() {
    wake_driver();
    tokio::time::sleep(INSTANT).await;
}

/// Returns the closing connections (local, peer) of a machine that belong to no process.
fn orphans_of(state: &State, machine: usize) -> Vec<(SocketAddr, SocketAddr)> {
    use NetstatState::{Closing, FinWait1, FinWait2, LastAck};
    let processes = state.processes.iter().filter(|process| process.machine == machine);
    let live = connections_of(processes, state.machines[machine].net);
    let entries = turmoil_net::netstat(state.machines[machine].ip).entries.into_iter();
    entries
        .filter(|entry| matches!(entry.state, Some(FinWait1 | FinWait2 | LastAck | Closing)))
        .filter_map(|entry| Some((entry.local, entry.peer?)))
        .filter(|connection| !live.contains(connection))
        .collect()
}

/// Returns the connections (local, peer) of processes on a host.
fn connections_of<'p>(
    processes: impl IntoIterator<Item = &'p ProcessState>,
    host: HostId,
) -> Vec<(SocketAddr, SocketAddr)> {
    let sockets = processes.into_iter().flat_map(|process| process.sockets.values());
    let slots = sockets.filter_map(std::sync::Weak::upgrade);
    turmoil_net::set_current(host);
    let ends = |socket: &Socket| -> io::Result<_> {
        match socket {
            Socket::Stream(stream) => Ok((stream.local_addr()?, stream.peer_addr()?)),
            Socket::Listener(_) => Err(io::ErrorKind::NotConnected.into()),
        }
    };
    let of_slot =
        |slot: std::sync::Arc<Slot>| slot.socket.lock().as_ref().and_then(|s| ends(s).ok());
    slots.filter_map(of_slot).collect()
}
