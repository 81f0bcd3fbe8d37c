//! Detects a process that sends data through another process's socket.
//!
//! With a shared HTTP client, the borrower never touches the socket: it wakes the owner's connection
//! task, which then writes. tokio has no hook for wakes, but its run queue is first in, first out. If
//! the queue grows from 2 to 4 tasks during a poll, that poll has woken the third and the fourth.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};

use tokio::runtime::{Handle, RuntimeMetrics};
use tokio::task::Id;

use super::with_system;
use crate::model::ids::ProcessId;
use crate::state::{current, postponed};
use crate::thread::role::{Role, role};

struct Wakes {
    runtime: RuntimeMetrics,
    /// For each task in the local run queue, the process that started its chain of wakes.
    queue: VecDeque<Option<ProcessId>>,
    /// The same for the running task.
    origin: Option<ProcessId>,
    task: Option<Id>,
    /// The same for tasks that the simulator has made yield.
    yielded: BTreeMap<Id, ProcessId>,
    /// Whether the next task comes from the global queue instead.
    is_next_global: bool,
}

thread_local! {
    static WAKES: RefCell<Wakes> = RefCell::new(Wakes {
        runtime: Handle::current().metrics(),
        queue: VecDeque::new(),
        origin: None,
        task: None,
        yielded: BTreeMap::new(),
        is_next_global: false,
    });
}

#[inline(always)]
fn update(f: impl FnOnce(&mut Wakes)) {
    if role() == Role::Run {
        WAKES.with_borrow_mut(f);
    }
}

pub(super) fn before_poll(task: Id) {
    update(|wakes| {
        let taken = usize::from(!wakes.is_next_global);
        // Timers and sockets have woken the tasks that were added since the last poll.
        wakes.queue.resize(wakes.runtime.worker_local_queue_depth(0) + taken, None);
        let waker = if wakes.is_next_global { None } else { wakes.queue.pop_front().flatten() };
        wakes.origin = wakes.yielded.remove(&task).or(waker);
        wakes.task = Some(task);
    });
}

/// Starts a chain at `process`, unless the running task continues one.
#[inline(always)]
pub(super) fn begin_turn(process: ProcessId) {
    update(|wakes| _ = wakes.origin.get_or_insert(process));
}

/// Ends the running task's chain. Wakes that pass through the network are legitimate.
#[inline(always)]
pub(super) fn end_chain() {
    update(|wakes| wakes.origin = None);
}

pub(super) fn after_poll() {
    update(|wakes| {
        let task = wakes.task.take();
        let origin = wakes.origin.take().filter(|_| task.is_some());
        if postponed::is_postponed() {
            wakes.yielded.extend(task.zip(origin));
        }
        wakes.queue.resize(wakes.runtime.worker_local_queue_depth(0), origin);
        wakes.is_next_global = wakes.runtime.global_queue_depth() > 0;
    });
}

/// Checks a write to one of `owner`'s sockets.
pub(super) fn check_write(owner: ProcessId) {
    let suspects = [current::process(), WAKES.with_borrow(|wakes| wakes.origin)];
    if let Some(user) = suspects.into_iter().flatten().find(|process| *process != owner) {
        with_system(|system| system.on_shared_socket(user, owner));
    }
}
