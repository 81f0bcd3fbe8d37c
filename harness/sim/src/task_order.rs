//! Varies the order of a process's ready tasks with the seed.
//!
//! tokio's run queue is first in, first out, so the only way to reorder it is to let a task yield.
//! The simulator's own tasks yield before they are polled. A `tokio::spawn` task yields at its next
//! timer, channel or socket (see [`crate::foreign_task`]).

use harness_env::{Rng, rng};

use crate::process::Process;
use crate::process_state::ProcessState;
use crate::world::{World, with_run};

/// A task can yield several times in a row, so every order is possible.
const YIELD_PROBABILITY: f64 = 0.3;

impl World {
    /// Lets the seed decide the order of the ready tasks of `process`.
    #[doc(hidden)]
    pub fn shuffle_tasks(&self, process: &Process) {
        with_run(|state| {
            let process = &mut state.processes[process.id];
            process.task_order =
                Some(Rng::from_key(rng::derive(process.source.random, "task order")));
        });
    }
}

impl ProcessState {
    /// Returns whether the next task should go to the back of the queue.
    #[inline(always)]
    pub(crate) fn should_yield(&mut self) -> bool {
        self.task_order.as_mut().is_some_and(|rng| rng.chance(YIELD_PROBABILITY))
    }
}
