//! Stops a `tokio::spawn` task from making progress in a poll that cannot be skipped.
//!
//! Without a budget, tokio's timers and channels let the task wait. Our sockets ask [`poll_paused`].

use std::cell::Cell;
use std::mem::ManuallyDrop;
use std::task::{Context, Poll, Waker};

use tokio::task::coop;

use super::{task_order, with_state};
use crate::model::ids::ProcessId;

thread_local! {
    /// The process of the task that is being polled, if the task must not make progress.
    static POSTPONED: Cell<Option<ProcessId>> = const { Cell::new(None) };
    /// Dropping this sets the current task's budget to one unit.
    static LAST_UNIT: Cell<Option<ManuallyDrop<coop::RestoreOnPending>>> = const { Cell::new(None) };
}

/// Prevents the next poll from making progress, by using up its budget.
pub(crate) fn postpone(process: ProcessId) {
    // An unused unit restores the budget that it was taken from. Keeping the last one shortens
    // this loop from 128 rounds to one, which was most of the cost of a pause.
    drop(LAST_UNIT.take().map(ManuallyDrop::into_inner));
    for _ in (0..task_order::BUDGET_MAX).take_while(|_| coop::has_budget_remaining()) {
        if let Poll::Ready(unit) = coop::poll_proceed(&mut Context::from_waker(Waker::noop())) {
            LAST_UNIT.set(Some(ManuallyDrop::new(unit)));
        }
    }
    POSTPONED.set(Some(process));
}

/// Makes a postponed task yield, or wait until its process resumes. Sockets call this first.
#[inline(always)]
pub(crate) fn poll_paused(context: &Context<'_>) -> Poll<()> {
    let Some(process) = POSTPONED.get() else { return Poll::Ready(()) };
    if with_state(|state| state.processes[process].may_run(context.waker())) == Some(true) {
        context.waker().wake_by_ref();
    }
    Poll::Pending
}

/// Returns whether the running task has to yield or stop at its next timer, channel or socket.
pub(crate) fn is_postponed() -> bool {
    POSTPONED.get().is_some()
}

/// Calls `f` as if the task were not postponed, because a C function cannot yield.
#[inline(always)]
pub(crate) fn without_yielding<T>(f: impl FnOnce() -> T) -> T {
    let postponed = POSTPONED.take();
    let result = f();
    POSTPONED.set(postponed);
    result
}

/// Must follow each poll.
#[inline(always)]
pub(crate) fn clear() {
    POSTPONED.set(None);
}
