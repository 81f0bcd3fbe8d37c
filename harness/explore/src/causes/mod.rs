//! Compares the recorded states of runs, which is how experiments test the edges of the cause graph.
//!
//! * `amount`: between two runs
//! * `mechanism`: between four

pub(crate) mod amount;
pub(crate) mod mechanism;
