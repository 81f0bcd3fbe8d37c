//! Access to the simulated kernels of `turmoil-net` and their connections.
//!
//! The network is a thread-local of its own, apart from the state of the run: a call into a kernel
//! can wake tasks and drop sockets, and these borrow the state.

use std::cell::{Cell, RefCell};
use std::net::{IpAddr, SocketAddr};
use std::task::Waker;

use turmoil_net::{
    EnterGuard, Net, NetstatEntry, NetstatState, Packet, TcpFlags, TcpSegment, Transport,
};

use crate::state::with_state;

thread_local! {
    static NET: RefCell<Option<EnterGuard>> = const { RefCell::new(None) };
    /// Whether a kernel may have packets to send.
    static DIRTY: Cell<bool> = const { Cell::new(false) };
    static DRIVER: RefCell<Option<Waker>> = const { RefCell::new(None) };
}

/// Sets the network of this thread.
pub(crate) fn install(net: Net) {
    NET.with(|slot| *slot.borrow_mut() = Some(net.enter()));
}

/// Drops the network. All sockets must be dropped before.
pub(crate) fn forget_net() {
    NET.with(|slot| *slot.borrow_mut() = None);
}

pub(crate) fn with_net<R>(f: impl FnOnce(&EnterGuard) -> R) -> Option<R> {
    NET.with(|net| net.borrow().as_ref().map(f))
}

/// Wakes the driver, because a socket may have produced packets.
pub(crate) fn wake_driver() {
    if !DIRTY.replace(true) {
        DRIVER.with(|driver| {
            if let Some(driver) = driver.borrow().as_ref() {
                driver.wake_by_ref();
            }
        });
    }
}

pub(crate) fn clear_dirty() {
    DIRTY.set(false);
}

pub(crate) fn is_dirty() -> bool {
    DIRTY.get()
}

/// Removes closed sockets, which otherwise keep their ports until packets are next collected.
pub(crate) fn remove_closed_sockets() {
    if !is_dirty() {
        // The kernels have only acknowledgements that the fabric would discard.
        with_net(|net| net.egress_all(&mut Vec::new()));
    }
}

pub(crate) fn set_driver(waker: &Waker) {
    DRIVER.with(|driver| {
        let mut driver = driver.borrow_mut();
        if !driver.as_ref().is_some_and(|old| old.will_wake(waker)) {
            *driver = Some(waker.clone());
        }
    });
}

/// Removes the waker of the driver at the end of the run.
pub(crate) fn forget_driver() {
    DRIVER.with(|driver| *driver.borrow_mut() = None);
}

/// Returns whether the kernel at `local` still has this connection.
pub(crate) fn socket_exists(local: SocketAddr, peer: SocketAddr) -> bool {
    find_socket(local, peer).is_some()
}

/// Returns whether the kernel at `local` has data of this connection that its program has not read.
pub(crate) fn has_unread_data(local: SocketAddr, peer: SocketAddr) -> bool {
    find_socket(local, peer).is_some_and(|entry| entry.recv_q > 0)
}

/// Returns whether the kernel at `local` has data of this connection that its peer has not acknowledged.
pub(crate) fn has_queued_data(local: SocketAddr, peer: SocketAddr) -> bool {
    find_socket(local, peer).is_some_and(|entry| entry.send_q > 0)
}

fn find_socket(local: SocketAddr, peer: SocketAddr) -> Option<NetstatEntry> {
    let mut entries = turmoil_net::netstat(local.ip()).entries.into_iter();
    entries.find(|entry| entry.local == local && entry.peer == Some(peer))
}

/// Removes all connections of a host on one of `ips`, without sending a packet.
///
/// Half-open connections stay: the kernel removes them when their listener closes. If they were
/// reset before, it would keep them and their port forever.
pub(crate) fn purge_connections(ips: &[IpAddr]) {
    let Some(first) = ips.first() else { return };
    for entry in turmoil_net::netstat(*first).entries {
        if let Some(peer) = entry.peer
            && entry.state != Some(NetstatState::SynReceived)
            && ips.contains(&entry.local.ip())
        {
            reset_connection(peer, entry.local);
        }
    }
}

/// Delivers a reset from `peer` to the kernel at `local`. Packets that this kernel has sent still arrive.
pub(crate) fn reset_connection(peer: SocketAddr, local: SocketAddr) {
    with_state(|state| state.fabric.mark_gone(local, peer));
    with_net(|net| net.deliver(reset(peer, local)));
    // The kernel removes a closed socket when its packets are collected.
    wake_driver();
}

/// Returns whether a packet is delivered to the kernel.
///
/// A reset for a half-open connection is not. Linux would remove the connection, but `turmoil-net`
/// would keep it and its port forever. Without the reset, it goes away when its listener closes.
pub(crate) fn is_delivered(packet: &Packet) -> bool {
    let Transport::Tcp(segment) = &packet.payload else { return true };
    if !segment.flags.rst {
        return true;
    }
    let local = SocketAddr::new(packet.dst, segment.dst_port);
    let peer = SocketAddr::new(packet.src, segment.src_port);
    !turmoil_net::netstat(packet.dst).entries.iter().any(|entry| {
        entry.state == Some(NetstatState::SynReceived)
            && (entry.local, entry.peer) == (local, Some(peer))
    })
}

/// Builds a reset from `from` to `to`.
fn reset(from: SocketAddr, to: SocketAddr) -> Packet {
    Packet {
        src: from.ip(),
        dst: to.ip(),
        ttl: 64,
        payload: Transport::Tcp(TcpSegment {
            src_port: from.port(),
            dst_port: to.port(),
            seq: 0,
            ack: 0,
            flags: TcpFlags { rst: true, ..TcpFlags::default() },
            window: 0,
            payload: bytes::Bytes::new(),
        }),
    }
}
