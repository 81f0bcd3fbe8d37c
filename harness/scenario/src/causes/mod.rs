//! The cause graph of a run. The screen, the sentences, the HTML report, and `chain` and `armed` in
//! the JSON are its views.
//!
//! * `records`: the parts of an outcome that the graph refers to
//! * `graph`: steps and states, their edges, and their one order
//! * `recorded`: builds the graph from what a single run recorded

mod graph;
pub mod recorded;
mod records;

pub use graph::{Evidence, Graph, LinkedEntry, Node, NodeId, NodeKind, Place, StateId, StepId};
pub use records::{Records, announcements};
