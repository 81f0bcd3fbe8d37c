//! Tells the director when a process has sent, received or synced, so that it can inject a fault there.
//!
//! The listener runs inside the process's call. Async code cannot be suspended there, so it continues
//! up to its next socket, timer or channel even if the listener stops its process. See
//! [`IoEvent::can_stop`].

use std::cell::{Cell, RefCell};
use std::future::{pending, poll_fn};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::rc::Rc;

use super::process::is_running;
use super::{current, postponed, with_state};
use crate::fabric::hairpin;
use crate::model::ids::ProcessId;
use crate::thread::handoff::is_serving_job;

/// The kind of an [`IoEvent`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Operation {
    /// Bytes were written to a socket.
    Write,
    /// Bytes were read from a socket.
    Read,
    /// A file or directory was synced.
    Sync,
    /// A file or directory is about to be synced.
    SyncStart,
    /// A real file is about to change.
    FileChange(Edit),
}

/// The way in which a file changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Edit {
    /// It gets further data, or data at an unknown place.
    Write,
    /// A write or a truncation destroys some of its data.
    Overwrite,
    /// Another file takes its name.
    Rename,
    /// It is created or removed.
    Name,
}

/// A call that has just succeeded, or an imminent file change or sync.
pub struct IoEvent {
    /// The caller.
    pub process: ProcessId,
    /// What it has called.
    pub operation: Operation,
    /// `None` for a file operation.
    pub message: Option<Message>,
    /// The file of such an operation, if it concerns one.
    pub file: Option<PathBuf>,
    /// Whether a kill or a pause would stop the code at this call. That is true for blocking jobs,
    /// real programs and the simulated disk.
    pub can_stop: bool,
}

/// What was read from or written to a socket.
pub struct Message {
    /// The process at the other end.
    pub peer: ProcessId,
    /// Whether the process opened the connection. For UDP, whether it is the sender.
    pub is_client: bool,
    /// Whether it is UDP.
    pub is_datagram: bool,
    /// The addresses of the sender and the receiver.
    pub flow: [SocketAddr; 2],
    /// All that the call has transferred.
    pub bytes: Vec<u8>,
}

type Listener = Rc<dyn Fn(IoEvent)>;

thread_local! {
    static HAS_LISTENER: Cell<bool> = const { Cell::new(false) };
    static LISTENER: RefCell<Option<Listener>> = const { RefCell::new(None) };
    static PENDING: Cell<Option<IoEvent>> = const { Cell::new(None) };
}

pub(crate) fn set_listener(listener: Option<Listener>) {
    HAS_LISTENER.set(listener.is_some());
    drop(LISTENER.replace(listener));
}

/// The socket of a transfer.
#[derive(Clone, Copy)]
pub(crate) struct Channel {
    pub local: SocketAddr,
    pub peer: SocketAddr,
    pub is_client: bool,
    pub is_datagram: bool,
}

/// Records a transfer for [`deliver`].
#[inline(always)]
pub(crate) fn record(process: ProcessId, operation: Operation, channel: Channel, bytes: &[u8]) {
    if HAS_LISTENER.get()
        && !bytes.is_empty()
        && let Some(Some(peer)) =
            with_state(|state| state.scopes.owner(channel.peer, &state.holders))
    {
        let mut flow = [channel.local, channel.peer].map(hairpin::resolve_socket);
        if operation == Operation::Read {
            flow.reverse();
        }
        let message = Message {
            peer,
            is_client: channel.is_client,
            is_datagram: channel.is_datagram,
            flow,
            bytes: bytes.to_vec(),
        };
        let can_stop = can_stop();
        let message = Some(message);
        PENDING.set(Some(IoEvent { process, operation, message, file: None, can_stop }));
    }
}

fn can_stop() -> bool {
    current::is_driving() || is_serving_job()
}

/// Reports a sync of the simulated disk. The caller then awaits [`stop_if_interrupted`].
pub(crate) fn report_sync(
    process: ProcessId,
    operation: Operation,
    file: impl FnOnce() -> PathBuf,
) {
    if HAS_LISTENER.get() {
        let file = Some(file());
        call_listener(IoEvent { process, operation, message: None, file, can_stop: true });
    }
}

pub(crate) fn report(
    process: ProcessId,
    operation: Operation,
    file: impl FnOnce() -> Option<PathBuf>,
) {
    if HAS_LISTENER.get() {
        let (file, can_stop) = (file(), can_stop());
        call_listener(IoEvent { process, operation, message: None, file, can_stop });
    }
}

/// Passes the recorded event to the listener. No socket may be borrowed, because a kill closes them.
#[inline(always)]
pub(crate) fn deliver() {
    if HAS_LISTENER.get()
        && let Some(event) = PENDING.take()
    {
        call_listener(event);
    }
}

fn call_listener(event: IoEvent) {
    let Some(listener) = LISTENER.with_borrow(Option::clone) else { return };
    current::as_world(|| listener(event));
    if let Some(process) = current::process().filter(|process| !is_running(*process)) {
        postponed::postpone(process);
    }
}

/// Never returns if the listener has killed the caller, and waits while it has paused the caller.
pub(crate) async fn stop_if_interrupted() {
    if !postponed::is_postponed() || current::process().is_none_or(is_running) {
        return;
    }
    if current::is_dead() {
        pending().await
    } else {
        poll_fn(|cx| postponed::poll_paused(cx)).await
    }
}
