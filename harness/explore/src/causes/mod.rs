//! The cause graph of a run. The screen, the sentences, the JSON and the HTML report are its views.
//!
//! * `graph`: steps and states, their edges, and their one order
//! * `recorded`: builds the graph from what a single run recorded
//! * `chain`: finds the timeline entries of steps
//! * `amount`, `mechanism`: compare states between two runs, and between four

pub(crate) mod amount;
pub(crate) mod chain;
pub(crate) mod graph;
pub(crate) mod mechanism;
pub(crate) mod recorded;
