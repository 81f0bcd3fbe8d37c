//! The options of a search for cut sets.

use serde::{Deserialize, Serialize};

use super::set::Set;

/// How thoroughly to search for undeclared barriers.
///
/// A search that assumes that no factor is a barrier does not evaluate the cells that would
/// disprove it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum BarrierSearch {
    /// Evaluates the cell with all factors. If that is safe, also each cell without one and without
    /// two factors. Finds up to two barriers that avert every failure.
    #[default]
    #[serde(rename = "corners")]
    Minimal,
    /// Also evaluates each cut set with each other factor. Finds the barriers that avert a reported
    /// cut set.
    #[serde(rename = "cuts")]
    CutSets,
    /// Also evaluates each maximal safe set without each of its factors. Finds barriers that hide a
    /// cut set.
    #[serde(rename = "neighbours")]
    SafeSets,
    /// Evaluates every cell and finds every barrier. For at most 12 factors, or very cheap runs.
    #[serde(rename = "every")]
    Exhaustive,
}

impl BarrierSearch {
    /// All values, the least thorough first.
    pub const ALL: [BarrierSearch; 4] = [
        BarrierSearch::Minimal,
        BarrierSearch::CutSets,
        BarrierSearch::SafeSets,
        BarrierSearch::Exhaustive,
    ];
}

/// The options of a search.
#[derive(Clone, Debug)]
pub struct Options {
    /// The maximal number of evaluations.
    pub budget: usize,
    /// The factors that are known to be barriers.
    pub protective: Set,
    /// How thoroughly to search for others.
    pub barrier_search: BarrierSearch,
}

impl Default for Options {
    fn default() -> Self {
        Options { budget: 2000, protective: Set::EMPTY, barrier_search: BarrierSearch::default() }
    }
}
