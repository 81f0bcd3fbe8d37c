//! The parameters of an analysis of cut sets.

use std::collections::BTreeMap;

use harness_analysis::cutsets::BarrierSearch;
use harness_analysis::stats::Sprt;
use harness_scenario::Settings;
use harness_scenario::outcome::Severity;

/// The parameters of an analysis.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The settings of everything that is not a factor of the search.
    pub settings: Settings,
    /// The severity that counts as failure.
    pub target: Severity,
    /// The factors, or `None` for all.
    pub factors: Option<Vec<String>>,
    /// The human factors that the second search forces, or `None` for those in the cut sets of the
    /// first.
    pub force: Option<Vec<String>>,
    /// The sequential test for a cell.
    pub test: Sprt,
    /// The maximal number of evaluations in each search.
    pub budget: usize,
    /// How thoroughly to search for undeclared barriers.
    pub barrier_search: BarrierSearch,
    /// The minimal number of new seeds that confirm a result.
    pub fresh: usize,
    /// The cost to change a factor, or `None` if it cannot be changed. The default is 1.
    pub costs: BTreeMap<String, Option<u64>>,
    /// Whether to search for the time windows of the steps in cut sets.
    pub timing: bool,
}
