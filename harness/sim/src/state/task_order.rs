//! Varies the order of a process's ready tasks, and the sizes of its reads, with the seed.
//!
//! tokio's run queue is first in, first out, so the only way to reorder it is to let a task yield.
//! The simulator's own tasks yield before they are polled. A `tokio::spawn` task yields at its next
//! timer, channel or socket (see [`crate::process::foreign_task`]).

use std::cell::Cell;
use std::task::{Context, Poll, Waker};

use harness_env::{Rng, rng};
use tokio::task::coop;

use super::process::ProcessState;
use super::with_state;
use crate::model::ids::ProcessId;

/// A task can yield several times in a row, so every order is possible.
const YIELD_PROBABILITY: f64 = 0.3;

/// A task with a reduced budget yields after at most this many locks, channels and timers.
const REDUCED_BUDGET_MAX: u64 = 4;
/// More than tokio's budget. An `unconstrained` future never runs out.
pub(crate) const BUDGET_MAX: usize = 256;

thread_local! {
    /// Whether any process splits reads or reduces budgets. Each read and each poll checks this.
    static HAS_VARIATIONS: Cell<bool> = const { Cell::new(false) };
}

#[inline(always)]
pub(crate) fn splits_reads(process: ProcessId) -> bool {
    HAS_VARIATIONS.get()
        && with_state(|it| it.processes[process].read_sizes.is_some()) == Some(true)
}

/// Returns how many of the `available` bytes a read gets.
pub(crate) fn read_size(process: ProcessId, available: usize) -> usize {
    if available < 2 || !HAS_VARIATIONS.get() {
        return available;
    }
    let part = with_state(|state| {
        let rng = state.processes[process].read_sizes.as_mut()?;
        rng.chance(0.5).then(|| 1 + rng.below(available as u64 - 1) as usize)
    });
    part.flatten().unwrap_or(available)
}

/// Sometimes leaves the task that is about to run only a few units of tokio's cooperative budget.
#[inline(always)]
pub(crate) fn vary_budget(process: ProcessId) {
    if !HAS_VARIATIONS.get() {
        return;
    }
    let budget = with_state(|state| {
        let rng = state.processes[process].budgets.as_mut()?;
        rng.chance(0.75).then(|| 1 + rng.below(REDUCED_BUDGET_MAX) as usize)
    });
    budget.flatten().into_iter().for_each(set_budget);
}

/// tokio has no setter, but dropping an unused unit restores the budget that it was taken from.
fn set_budget(budget: usize) {
    let mut units = Vec::new();
    while coop::has_budget_remaining()
        && units.len() < BUDGET_MAX
        && let Poll::Ready(unit) = coop::poll_proceed(&mut Context::from_waker(Waker::noop()))
    {
        units.push(unit);
    }
    for (unit, taken_from) in units.into_iter().rev().zip(1..) {
        if taken_from != budget {
            unit.made_progress();
        }
    }
}

impl ProcessState {
    pub fn split_reads(&mut self) {
        HAS_VARIATIONS.set(true);
        self.read_sizes = Some(self.stream("read sizes"));
    }

    pub fn yield_at_locks(&mut self) {
        HAS_VARIATIONS.set(true);
        self.budgets = Some(self.stream("budgets"));
    }

    pub fn shuffle_tasks(&mut self) {
        self.task_order = Some(self.stream("task order"));
    }

    fn stream(&self, name: &str) -> Rng {
        Rng::from_key(rng::derive(self.source.random, name))
    }

    /// Returns whether the next task should go to the back of the queue.
    #[inline(always)]
    pub(crate) fn should_yield(&mut self) -> bool {
        self.task_order.as_mut().is_some_and(|rng| rng.chance(YIELD_PROBABILITY))
    }
}
