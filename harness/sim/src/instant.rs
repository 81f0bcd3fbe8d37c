//! Calls functions of the director at instants of the wall clock, before any task runs there.
//!
//! A timer would not do: tasks with an earlier timer for the same instant would run first, and it
//! would be one more timer in a run that must stay identical to one without it.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use harness_env::WallTime;

use crate::state::with_state;
use crate::world::World;
use crate::{current, own_task};

type Call = Box<dyn FnOnce(World)>;

thread_local! {
    /// The instant of the first of `CALLS`. Each poll reads it.
    static NEXT: Cell<Option<WallTime>> = const { Cell::new(None) };
    /// In order of time.
    static CALLS: RefCell<VecDeque<(WallTime, Call)>> = const { RefCell::new(VecDeque::new()) };
}

impl World {
    /// Calls `call` before the first task runs at or after the wall-clock time `at`, or when the
    /// wall clock jumps there. This alone changes nothing in the run.
    ///
    /// # Panics
    /// Without [`Config::refuse_tokio_spawn`](crate::Config::refuse_tokio_spawn).
    pub fn before(&self, at: WallTime, call: impl FnOnce(World) + 'static) {
        assert!(own_task::has_queue(), "World::before needs Config::refuse_tokio_spawn");
        CALLS.with_borrow_mut(|calls| {
            let place = calls.partition_point(|(other, _)| *other <= at);
            calls.insert(place, (at, Box::new(call)));
            NEXT.set(calls.front().map(|(at, _)| *at));
        });
    }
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
        current::as_world(|| call(World::new()));
    }
}

/// Drops the calls that were never due.
pub(crate) fn drop_calls() {
    NEXT.set(None);
    drop(CALLS.take());
}
