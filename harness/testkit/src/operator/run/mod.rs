//! Runs an operator test.
//!
//! [`builder`] is the public API, and [`subject`] connects a test to the search. A [`single_run`] builds a
//! [`stage`], on which the [`director`] plays the workload and waits for a steady state. If that state differs
//! from the baseline's, [`excuses`] and [`controls`] decide with further runs whether it is a violation.
//! [`writes`] annotates the history for the report.

mod builder;
mod controls;
mod director;
pub(crate) mod excuses;
pub(crate) mod single_run;
pub(crate) mod stage;
mod subject;
mod writes;
