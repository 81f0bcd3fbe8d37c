//! Calls functions of the director at instants of the wall clock, before any task runs there.
//!
//! A timer would not do: tasks with an earlier timer for the same instant would run first, and it
//! would be one more timer in a run that must stay identical to one without it.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use harness_env::WallTime;

use crate::state::{current, with_state};

type Call = Box<dyn FnOnce()>;

thread_local! {
    /// The instant of the first of `CALLS`. Each poll reads it.
    static NEXT: Cell<Option<WallTime>> = const { Cell::new(None) };
    /// In order of time.
    static CALLS: RefCell<VecDeque<(WallTime, Call)>> = const { RefCell::new(VecDeque::new()) };
}

pub(crate) fn add_call(at: WallTime, call: Call) {
    CALLS.with_borrow_mut(|calls| {
        let place = calls.partition_point(|(other, _)| *other <= at);
        calls.insert(place, (at, call));
        NEXT.set(calls.front().map(|(at, _)| *at));
    });
}

/// Makes the calls that are due. The state must not be borrowed.
#[inline]
pub(crate) fn call_due() {
    while let Some(next) = NEXT.get()
        && with_state(|state| state.wall(0) >= next) == Some(true)
    {
        let (_, call) = CALLS.with_borrow_mut(|calls| {
            NEXT.set(calls.get(1).map(|(at, _)| *at));
            calls.pop_front().expect("NEXT is the instant of a call")
        });
        current::as_world(call);
    }
}

/// Drops the calls that were never due.
pub(crate) fn drop_calls() {
    NEXT.set(None);
    drop(CALLS.take());
}
