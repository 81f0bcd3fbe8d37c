//! Finds the minimal cut sets and the maximal safe sets of a system.
//!
//! A system of twenty factors has a million cells, but a few dozen cells on the boundary between
//! failing and safe determine all others, if more harmful factors never make a failing cell safe. A
//! factor that violates this is a barrier: the search finds a failing cell within a safe one,
//! inverts the factor, so that its absence counts as harmful, and continues.
//!
//! Each reported cut set was evaluated in a cell of its own. The result also lists what is unknown:
//! undetermined cells, cells beyond the budget, and literals that may be unnecessary.

mod build_result;
mod directions;
pub mod evaluator;
pub mod forecast;
pub(crate) mod hitting_sets;
pub(crate) mod implicants;
pub mod literal;
pub mod marco;
pub mod moebius;
pub(crate) mod monotonicity;
pub mod options;
pub mod orientation;
pub mod result;
pub mod sampled;
pub mod search;
pub mod set;
pub mod shrink;
pub mod synthetic;
pub(crate) mod unexplored;

#[cfg(test)]
mod tests;

pub use evaluator::{CellEvaluator, Sampling, StopReason};
pub use forecast::Forecast;
pub use literal::{Literal, Literals};
pub use options::{BarrierSearch, Options};
pub use result::{Cut, CutSetSearchResult, Replication, SafeSet, SearchEnd};
pub use sampled::{SampledEvaluator, Sampler};
pub use search::search;
pub use set::Set;
