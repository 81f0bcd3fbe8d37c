//! What is running now: the process, the last event of its task, and the number of polls so far.

use std::cell::Cell;

use super::{peek_state, with_state};
use crate::model::ids::ProcessId;

thread_local! {
    static CURRENT: Cell<Option<ProcessId>> = const { Cell::new(None) };
    /// The last event of the current task.
    static CAUSE: Cell<Option<u64>> = const { Cell::new(None) };
    static POLLS: Cell<u64> = const { Cell::new(0) };
    static IS_DRIVING: Cell<bool> = const { Cell::new(false) };
}

/// Returns the process whose task is being polled.
pub(crate) fn process() -> Option<ProcessId> {
    CURRENT.get()
}

/// Returns whether the running code belongs to a process that has ended.
pub(crate) fn is_dead() -> bool {
    process().and_then(|id| peek_state(|state| state.processes[id].is_alive())) == Some(false)
}

/// Returns the name of the machine whose process is running.
pub(crate) fn machine_name() -> Option<String> {
    let process = CURRENT.try_with(Cell::get).ok()??;
    with_state(|state| Some(state.machines[state.process(process)?.machine].name.clone()))?
}

/// Returns the last event of the current task, or of the task that started it.
pub(crate) fn cause() -> Option<u64> {
    CAUSE.get()
}

pub(crate) fn set_cause(event: u64) {
    CAUSE.set(Some(event));
}

/// Sets the process and the last event. Returns the previous ones.
pub(crate) fn replace(
    process: Option<ProcessId>,
    cause: Option<u64>,
) -> (Option<ProcessId>, Option<u64>) {
    (CURRENT.replace(process), CAUSE.replace(cause))
}

/// Calls `f` outside of any process, so that its events belong to no process.
pub(crate) fn as_world<T>(f: impl FnOnce() -> T) -> T {
    let process = (CURRENT.replace(None), CAUSE.get());
    let result = f();
    CURRENT.set(process.0);
    CAUSE.set(process.1);
    result
}

/// Returns the number of polls of tasks on this thread.
pub(crate) fn polls() -> u64 {
    POLLS.get()
}

/// Counts a poll of a task.
#[inline(always)]
pub(crate) fn count_poll() {
    POLLS.set(POLLS.get() + 1);
}

/// Returns whether the running task [drives a real program](crate::program_driver).
pub(crate) fn is_driving() -> bool {
    IS_DRIVING.get()
}

/// Returns the previous value.
pub(crate) fn set_driving(is_driving: bool) -> bool {
    IS_DRIVING.replace(is_driving)
}
