//! The only way in which lower layers reach `posix`.
//!
//! The libc layer is built on processes and sockets, so these cannot import it. It installs itself
//! here instead. Most runs do not simulate the C library, and then pay only for one check.

use std::cell::Cell;
use std::io;
use std::net::{IpAddr, SocketAddr};

use crate::model::ids::ProcessId;

/// What the libc layer has to know or decide.
pub(crate) trait LibcLayer {
    /// tokio is about to poll a task.
    fn before_poll(&self, task: tokio::task::Id);
    /// The poll of a task or of the director has ended.
    fn after_poll(&self);
    /// The running task is the network driver.
    fn on_driver_poll(&self);
    /// A process starts to run.
    fn begin_turn(&self, process: ProcessId);
    /// It has stopped, and `outer` or the director continues.
    fn end_turn(&self, outer: Option<ProcessId>);
    /// A process has ended.
    fn on_exit(&self, process: ProcessId);
    /// Returns the wire address for a connection through an `Env`.
    fn route(&self, process: ProcessId, from: IpAddr, to: SocketAddr) -> io::Result<SocketAddr>;
    /// Fails the run if the director has made the refused call. Returns whether it has.
    fn refuse_for_director(&self, explanation: &str) -> bool;
}

thread_local! {
    static LAYER: Cell<Option<&'static dyn LibcLayer>> = const { Cell::new(None) };
}

/// Sets or removes the layer of this thread's run.
pub(crate) fn set_libc(layer: Option<&'static dyn LibcLayer>) {
    LAYER.set(layer);
}

/// Calls `f` if the run simulates the C library.
#[inline(always)]
pub(crate) fn with_libc<T>(f: impl FnOnce(&dyn LibcLayer) -> T) -> Option<T> {
    LAYER.get().map(f)
}
