//! Access to the simulated kernels of `turmoil-net`.
//!
//! The network is a thread-local of its own, apart from the state of the run: a call into a kernel
//! can wake tasks and drop sockets, and these borrow the state.

use std::cell::{Cell, RefCell};
use std::task::Waker;

use turmoil_net::{EnterGuard, HostId, Net, Packet};

use super::hairpin;

thread_local! {
    static NET: RefCell<Option<EnterGuard>> = const { RefCell::new(None) };
    /// Whether a kernel may have packets to send.
    static DIRTY: Cell<bool> = const { Cell::new(false) };
    /// The number of times that the driver has collected the packets of all kernels.
    static COLLECTIONS: Cell<u64> = const { Cell::new(0) };
    static IS_RUNNING: Cell<bool> = const { Cell::new(false) };
    static DRIVER: RefCell<Option<Waker>> = const { RefCell::new(None) };
}

/// Sets the network of this thread.
pub(crate) fn install(net: Net) {
    NET.with(|slot| *slot.borrow_mut() = Some(net.enter()));
    IS_RUNNING.set(true);
}

/// Drops the network. All sockets must be dropped before.
pub(crate) fn forget_net() {
    NET.with(|slot| *slot.borrow_mut() = None);
}

fn with_net<R>(f: impl FnOnce(&EnterGuard) -> R) -> Option<R> {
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

/// Passes a packet to the kernel of its destination.
pub(crate) fn deliver(mut packet: Packet) {
    packet.src = hairpin::source(packet.src, packet.dst);
    packet.dst = hairpin::resolve(packet.dst);
    with_net(|net| net.deliver(packet));
}

/// Appends the packets that the kernels send to other machines. Packets within a machine arrive at once.
pub(crate) fn collect(packets: &mut Vec<Packet>) {
    DIRTY.set(false);
    COLLECTIONS.set(COLLECTIONS.get() + 1);
    with_net(|net| net.egress_all(packets));
}

/// Returns the number of calls of [`collect`].
pub(crate) fn collections() -> u64 {
    COLLECTIONS.get()
}

/// Returns false once the run has ended.
pub(crate) fn is_running() -> bool {
    IS_RUNNING.get()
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

/// Stops the network at the end of the run: sockets that are dropped from now on send nothing.
pub(crate) fn stop() {
    IS_RUNNING.set(false);
    DRIVER.with(|driver| *driver.borrow_mut() = None);
}

/// A socket of `turmoil-net`, which reads the calling host from a thread-local. This sets the host before each
/// call and before the drop.
pub(crate) struct OnHost<T> {
    pub host: HostId,
    socket: Option<T>,
}

impl<T> OnHost<T> {
    pub fn new(host: HostId, socket: T) -> Self {
        OnHost { host, socket: Some(socket) }
    }

    #[inline(always)]
    pub fn get(&mut self) -> &mut T {
        turmoil_net::set_current(self.host);
        self.socket.as_mut().expect("only the drop takes the socket")
    }
}

impl<T> Drop for OnHost<T> {
    fn drop(&mut self) {
        if IS_RUNNING.get() {
            turmoil_net::set_current(self.host);
            self.socket = None;
            wake_driver();
        } else {
            std::mem::forget(self.socket.take());
        }
    }
}
