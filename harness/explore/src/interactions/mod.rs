//! Finds pairs of faults and routine operations that do little harm alone and much harm together.
//!
//! * `candidates` derives the faults and operations from a scenario, and `selection` narrows them.
//! * `stage` builds the scenarios that inject them.
//! * `planner` orders the pairs, so that every pair of kinds comes before any second choice of targets.
//! * `search` executes the runs, and `result` holds what they show.
//!
//! The result depends only on the scenario and the options, not on the cache or the number of workers.

mod candidates;
mod planner;
mod result;
mod search;
mod selection;
mod stage;

#[cfg(test)]
mod tests;

pub use candidates::Candidate;
pub use result::{Cell, Coverage, Finding, Interactions, Single, Trial};
pub use search::{Options, SearchError, search};
pub use selection::Selection;
pub use stage::{Stage, Timing};
