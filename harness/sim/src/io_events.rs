//! Tells the director when a process has sent, received or synced, so that it can inject a fault there.
//!
//! The listener runs inside the process's call. If it stops that process, the code continues up to
//! its next socket, timer or channel, as if the fault had come a moment later.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::Rc;

use crate::process_state::{ProcessId, is_running};
use crate::state::with_state;
use crate::{World, current, foreign_task};

/// The number of bytes in [`Message::head`].
const HEAD_SIZE: usize = 96;

/// The kind of an [`IoEvent`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Operation {
    Write,
    Read,
    Sync,
    /// A real file is about to be created, written, renamed or removed.
    FileChange,
}

/// A call that has just succeeded, or an imminent file change.
pub struct IoEvent {
    pub process: usize,
    pub operation: Operation,
    /// `None` for a file operation.
    pub message: Option<Message>,
}

/// What was read from or written to a socket.
pub struct Message {
    pub peer: usize,
    /// Whether the process opened the connection. For UDP, whether it is the sender.
    pub is_client: bool,
    pub size: usize,
    /// The first bytes.
    pub head: Vec<u8>,
}

type Listener = Rc<dyn Fn(IoEvent)>;

thread_local! {
    static HAS_LISTENER: Cell<bool> = const { Cell::new(false) };
    static LISTENER: RefCell<Option<Listener>> = const { RefCell::new(None) };
    static PENDING: Cell<Option<IoEvent>> = const { Cell::new(None) };
}

impl World {
    /// Calls `listener` after each transfer between two processes, and after each sync.
    #[doc(hidden)]
    pub fn on_io(&self, listener: impl Fn(IoEvent) + 'static) {
        HAS_LISTENER.set(true);
        LISTENER.set(Some(Rc::new(listener)));
    }
}

/// Records a transfer for [`deliver`].
#[inline(always)]
pub(crate) fn record(
    process: ProcessId,
    operation: Operation,
    peer: SocketAddr,
    is_client: bool,
    bytes: &[u8],
) {
    if HAS_LISTENER.get()
        && !bytes.is_empty()
        && let Some(Some(peer)) = with_state(|state| state.scopes.owner(peer, &state.holders))
    {
        let head = bytes[..bytes.len().min(HEAD_SIZE)].to_vec();
        let message = Some(Message { peer, is_client, size: bytes.len(), head });
        PENDING.set(Some(IoEvent { process, operation, message }));
    }
}

pub(crate) fn report_sync(process: ProcessId) {
    report(process, Operation::Sync);
}

pub(crate) fn report(process: ProcessId, operation: Operation) {
    PENDING.set(HAS_LISTENER.get().then_some(IoEvent { process, operation, message: None }));
    deliver();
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
        foreign_task::postpone(process);
    }
}

/// Never returns if the listener has killed the caller.
pub(crate) async fn stop_if_interrupted() {
    if foreign_task::is_postponed() && current::is_dead() {
        std::future::pending().await
    }
}

pub(crate) fn drop_listener() {
    HAS_LISTENER.set(false);
    drop(LISTENER.take());
}
