//! Runs an operator test.
//!
//! [`builder`] is the public API, and [`subject`] connects a test to the search. A [`single_run`] builds a
//! [`stage`], on which the [`director`] plays the workload and waits for a steady state. If that state differs
//! from the [`expected`] one, [`excuses`] and [`controls`] decide with further runs whether it is a violation.
//! [`writes`] annotates the history for the report.
//!
//! [`changes`] judges each [`spec_change`], and the [`upgrade`] step with its [`hooks`], by [`trials`]: runs that follow
//! a [`course`]. [`rollouts`] lets these runs converge without nodes. [`hook_needs`] finds hooks that Helm starts too early.

#![expect(clippy::result_large_err, reason = "a violation ends its run, so it is moved only once")]

mod builder;
mod changes;
mod controls;
mod course;
mod director;
mod excuses;
pub(crate) mod expected;
mod hook_needs;
mod hooks;
mod rollouts;
mod single_run;
mod spec_change;
mod stage;
pub(crate) mod subject;
mod trials;
mod untested;
mod upgrade;
mod writes;
