//! The result of a search for cut sets.

use serde::{Deserialize, Serialize};

use super::literal::Literals;
use super::monotonicity::MonotonicityViolation;
use super::options::BarrierSearch;
use super::set::Set;
use crate::stats::{Finding, Sprt, Verdict};

/// A cell and its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CellFinding {
    /// The present factors.
    pub cell: Set,
    /// The result.
    pub finding: Finding,
}

/// A minimal cut set: the system fails if all its literals hold, and is safe without any one of
/// them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Cut {
    /// The literals.
    pub literals: Literals,
    /// The number of literals.
    pub order: usize,
    /// The evaluated cells in which exactly these literals are harmful. There is one for each
    /// combination of other factors that act both ways. Empty if the budget was used up before.
    pub support: Vec<CellFinding>,
    /// The literals without which no cell was found to be safe. The cut set may be smaller.
    pub unproven: Literals,
}

/// Whether new seeds give the expected verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Replication {
    /// The verdict is the expected one.
    Confirmed,
    /// The verdict is the opposite.
    Refuted,
    /// The cell is undetermined.
    Undecided,
}

impl Replication {
    /// Compares a verdict with the expected one. A verdict counts only if the confidence interval of its
    /// runs excludes the opposite verdict.
    pub fn of(found: &Finding, wanted: Verdict, test: &Sprt) -> Self {
        match found.verdict {
            Verdict::Safe if found.share().high >= test.p1 => Replication::Undecided,
            Verdict::Fail if found.share().low <= test.p0 => Replication::Undecided,
            Verdict::Undetermined => Replication::Undecided,
            found if found == wanted => Replication::Confirmed,
            _ => Replication::Refuted,
        }
    }

    /// Returns the name in reports.
    pub fn name(self) -> &'static str {
        match self {
            Replication::Confirmed => "confirmed",
            Replication::Refuted => "refuted",
            Replication::Undecided => "undecided",
        }
    }
}

/// A maximal safe set: the cell fails with any further harmful factor.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SafeSet {
    /// The present factors.
    pub cell: Set,
    /// The literals that do not hold. They are the changes that make the most harmful cell safe.
    pub missing: Literals,
    /// The levels of the factors that act both ways. The safe set is maximal for these levels.
    pub given: Literals,
    /// The result of the cell, or `None` if its verdict follows from another cell.
    pub finding: Option<Finding>,
}

/// The number of cells with each verdict.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Failing cells.
    pub fail: usize,
    /// Safe cells.
    pub safe: usize,
    /// Undetermined cells.
    pub undetermined: usize,
}

/// Why a search ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SearchEnd {
    /// Every cell is explored.
    Finished,
    /// The budget was used up.
    OutOfBudget,
    /// The evaluator stopped.
    Interrupted,
}

/// The result of a search. Everything in it is valid even if the search ended early.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CutSetSearchResult {
    /// The number of factors. They are numbered from 0.
    pub factors: usize,
    /// The factors whose absence is harmful.
    pub protective: Set,
    /// The factors that are harmful in some cells and barriers in others.
    pub both_ways: Set,
    /// The minimal cut sets, the shortest first.
    pub cuts: Vec<Cut>,
    /// The maximal safe sets, the largest first.
    pub safe: Vec<SafeSet>,
    /// The undetermined cells whose verdict does not follow from others.
    pub pending: Vec<CellFinding>,
    /// The number of unexplored cells, including the pending ones; `None` if there are too many to
    /// count.
    pub open: Option<u64>,
    /// The pairs of cells that revealed a barrier, in the order of their discovery. Pairs without a
    /// factor could not be narrowed down.
    #[serde(rename = "witnesses")]
    pub violations: Vec<MonotonicityViolation>,
    /// How thoroughly the search looked for such pairs.
    #[serde(rename = "scrutiny")]
    pub barrier_search: BarrierSearch,
    /// The number of evaluations. A cell that was evaluated again with more seeds counts twice.
    pub evaluations: usize,
    /// The evaluated cells by verdict.
    #[serde(rename = "judged")]
    pub verdicts: Counts,
    /// Why the search ended.
    pub ended: SearchEnd,
}

impl CutSetSearchResult {
    /// Whether every cell is explored, every cut set is proven minimal and every violation is
    /// explained.
    pub fn is_complete(&self) -> bool {
        self.open == Some(0)
            && self.cuts.iter().all(|cut| cut.unproven.order() == 0)
            && self.violations.iter().all(|violation| violation.factor.is_some())
    }
}

#[test]
fn verdict_is_confirmed_only_if_its_interval_excludes_the_opposite() {
    let safe = |runs| Finding { verdict: Verdict::Safe, hits: 0, runs };
    let of = |runs| Replication::of(&safe(runs), Verdict::Safe, &Sprt::default());
    assert_eq!([15, 16].map(of), [Replication::Undecided, Replication::Confirmed]);
}
