//! The process whose task is running, and the last event of that task.

use std::cell::Cell;

use crate::process_state::ProcessId;
use crate::state::{peek_state, with_state};

thread_local! {
    static CURRENT: Cell<Option<ProcessId>> = const { Cell::new(None) };
    /// The last event of the current task.
    static CAUSE: Cell<Option<u64>> = const { Cell::new(None) };
}

/// Returns the process whose task is being polled.
pub(crate) fn process() -> Option<ProcessId> {
    CURRENT.get()
}

/// Returns whether the running code belongs to a process that has ended.
pub(crate) fn is_dead() -> bool {
    process().and_then(|id| peek_state(|state| state.processes[id].is_alive())) == Some(false)
}

impl crate::World {
    /// Returns whether the running process was killed in the middle of this poll.
    #[doc(hidden)]
    pub fn is_caller_dead(&self) -> bool {
        is_dead()
    }

    /// Returns the [id](crate::Process::id) of the running process, or `None` in the director.
    #[doc(hidden)]
    pub fn current_process(&self) -> Option<usize> {
        process()
    }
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
