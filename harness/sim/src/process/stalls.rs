//! Lets the director watch the scheduling points of simulated clients, and stall a task there.

use std::cell::Cell;

use harness_env::host::{BoxFuture, SchedulingPoint};

use crate::model::ids::ProcessId;

/// Returns what the task has to wait for.
pub(crate) type Listener = fn(ProcessId, SchedulingPoint<'_>) -> Option<BoxFuture<'static, ()>>;

thread_local! {
    pub(crate) static LISTENER: Cell<Option<Listener>> = const { Cell::new(None) };
}
