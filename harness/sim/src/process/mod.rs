//! Simulated processes and their tasks: starts, polls, pauses, panics and exits.
//!
//! `task` wraps the tasks that a program starts through its `Env` (`host`), and `own_task` queues them.
//! `foreign_task` does the same for `tokio::spawn`, through tokio's hooks. `lifecycle` starts and ends processes.

pub(crate) mod busy_loop;
pub(crate) mod foreign_task;
pub(crate) mod handle;
pub(crate) mod host;
pub(crate) mod instant;
pub(crate) mod lifecycle;
pub(crate) mod own_task;
pub(crate) mod panics;
pub mod program_driver;
pub(crate) mod refused_call;
pub(crate) mod stalls;
pub(crate) mod task;
pub(crate) mod tokio_check;
