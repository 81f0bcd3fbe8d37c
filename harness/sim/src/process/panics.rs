//! Reports panics to the director.
//!
//! The panic hook only queues them, because the panicking code may hold a lock or borrow the run's
//! state. Listeners are called after the poll.

use std::cell::{Cell, RefCell};
use std::panic::PanicHookInfo;
use std::rc::Rc;
use std::sync::Once;

use super::{refused_call, task};
use crate::logging::logs::event_in;
use crate::model::ids::ProcessId;
use crate::model::record::Event;
use crate::state::current;
use crate::thread::entropy;
use crate::thread::handoff::on_run_thread;
use crate::thread::role::is_inside;

/// Takes a panic and its source location.
type Listener = Rc<dyn Fn(&Event, Option<&str>)>;

struct Queued {
    process: Option<ProcessId>,
    message: String,
    location: Option<String>,
}

thread_local! {
    /// Checked after every poll, so it is cheaper to read than the queue.
    static HAS_QUEUED: Cell<bool> = const { Cell::new(false) };
    static QUEUE: RefCell<Vec<Queued>> = const { RefCell::new(Vec::new()) };
    static LISTENERS: RefCell<Vec<Listener>> = const { RefCell::new(Vec::new()) };
}

/// Installs a hook that records a panic in a process instead of printing it.
pub(crate) fn install_hook() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let default = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            if !entropy::is_armed() {
                return default(info);
            }
            refused_call::refuse_panic(task::payload_text(info.payload()));
            if on_run_thread(|| record(info)).is_none() {
                default(info);
            }
        }));
    });
}

/// Returns the process that has panicked.
fn record(info: &PanicHookInfo<'_>) -> Option<ProcessId> {
    let process = current::process();
    // A killed process's code would not have run on a real machine, and gets false results here.
    if !(is_inside() && current::is_dead()) {
        let message = task::describe_panic(info);
        let location = info.location().map(ToString::to_string);
        QUEUE.with_borrow_mut(|queue| queue.push(Queued { process, message, location }));
        HAS_QUEUED.set(true);
    }
    process.inspect(|_| task::record_panic(info))
}

/// Passes the queued panics to the listeners.
#[inline(always)]
pub(crate) fn deliver() {
    if HAS_QUEUED.get() {
        deliver_queued();
    }
}

#[cold]
fn deliver_queued() {
    HAS_QUEUED.set(false);
    for Queued { process, message, location } in QUEUE.take() {
        let Some(panic) = event_in(process, "ERROR", message) else { return };
        LISTENERS
            .with_borrow(Vec::clone)
            .iter()
            .for_each(|listener| listener(&panic, location.as_deref()));
    }
}

pub(crate) fn add_listener(listener: Listener) {
    LISTENERS.with_borrow_mut(|listeners| listeners.push(listener));
}

pub(crate) fn drop_listeners() {
    drop(LISTENERS.take());
}
