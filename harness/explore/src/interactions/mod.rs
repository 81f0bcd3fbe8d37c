//! Finds the faults and routine operations that cause an outage, alone or in pairs, and tests fixes.
//!
//! * What to try: `candidates`, ranked by `call_graph`, classified by `disruption` and narrowed by `selection`.
//! * How to run it: `stage` builds the scenarios, with `objects` and `yaml`, and `runner` executes them.
//! * `search` drives the phases: `screening` in the order of `planner`, then `suspects`, `confirmation`
//!   (with `roles` and `diagnosis`), `blocked` and `fixes`. `check` compares with an earlier result.
//! * `comparison` runs no search. It compares each workload with its earlier version, for `--fail-on worse`.
//! * `result` and `weakness` hold what the runs show.
//!
//! The result depends only on the scenario and the options, not on the cache or the number of workers.

mod blocked;
mod call_graph;
mod candidates;
mod check;
pub mod comparison;
mod confirmation;
mod diagnosis;
mod disruption;
mod fixes;
mod objects;
mod planner;
mod restart;
mod result;
mod roles;
mod runner;
mod screening;
mod search;
mod selection;
mod stage;
mod suspects;
mod weakness;
mod yaml;

#[cfg(test)]
mod tests;

pub use candidates::Candidate;
pub use check::{Earlier, Recheck, Status};
pub use fixes::{Combination, Edit, Fix, FixVerdict, save_fixes};
pub use objects::is_valid_with;
pub use result::{Cell, Coverage, Finding, Interactions, Single, Trial};
pub use search::{Options, SearchError, search};
pub use selection::Selection;
pub use stage::{Stage, Timing};
pub use weakness::{Case, Point, Weakness};
