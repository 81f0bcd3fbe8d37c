//! Injects random faults and operations into a healthy scenario, and shrinks each failure to a
//! minimal schedule.
//!
//! Each seed first selects which kinds of injections occur at all (Groce et al., "Swarm Testing",
//! ISSTA 2012), because some failures need many injections of one kind, or none of another. A
//! failing schedule is shrunk by runs with fewer injections
//! ([`shrink`](mod@harness_analysis::shrink)) and saved as a scenario file. Every schedule is a
//! scenario text with its own run cache ([`runs`](mod@super::runs)), so an interrupted search
//! continues without repeating runs. With real programs, the `simple` schedules come first.

mod attempts;
mod campaign;
mod client_generators;
mod feasible;
pub(crate) mod generators;
mod lasting;
mod manifest_generators;
pub mod odds;
mod platform_generators;
mod profile;
mod real_programs;
pub mod schedule;
pub mod search;
mod silent_exits;
mod simple;
mod triggers;

#[cfg(test)]
mod tests;

pub use lasting::LastingSearch;
pub(crate) use real_programs::draw as draw_for_real_programs;
pub use search::{
    Failure, Finding, Plan, SavedFinding, Search, check_baseline, fuzz_seed, fuzz_simple,
};
pub use silent_exits::ExpectedExits;
pub use simple::simple_schedules;
