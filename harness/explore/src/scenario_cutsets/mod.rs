//! Finds the combinations of conditions that cause the outage of a scenario.
//!
//! Each cell is a set of present factors; all others are absent. A cell is evaluated by runs over
//! seeds, and [`harness_analysis::cutsets`] decides which cells to evaluate.
//!
//! The steps of operators are both causes and effects: a restart can be a reaction to a symptom. So
//! there are two searches, one with reactive operators and one in which the relevant steps are
//! forced. The first shows what triggers a step, the second what makes the step harmful.

pub mod analysis;
pub mod condition;
mod confirmation;
pub mod evidence;
pub mod factors;
mod plan;
pub mod run_evaluator;
pub mod search;

#[cfg(test)]
pub(crate) mod tests;
#[cfg(test)]
mod varying_tests;

pub use analysis::{CutSetAnalysis, analyze_cut_sets};
pub use search::{CutSetSearchReport, Plan};
