//! Finds redundant causes: conditions that only prevent the severity if all of them are removed.
//!
//! Two faults that each take the quorum hide each other from a test that removes one at a time. So
//! one run removes every condition that was not necessary alone. If that prevents the severity, the
//! enumeration of [`harness_analysis::cutsets`] finds the minimal sets: a cell is a set of removed
//! conditions, and it "fails" if it prevents the severity.

use super::but_for::ButFor;
use super::opposite_level;
use crate::runs::{Extent, RunQuery, RunSummary, Runs};
use harness_analysis::cutsets::evaluator::CachedEvaluator;
use harness_analysis::cutsets::literal::MAX_FACTORS;
use harness_analysis::cutsets::orientation::{Orientation, OrientedEvaluator};
use harness_analysis::cutsets::{CellEvaluator, Sampling, Set, StopReason, marco};
use harness_analysis::stats::{Finding, Verdict};
use harness_scenario::outcome::Severity;
use harness_scenario::{Scenario, Settings};

/// The maximal number of sets that are tried.
const BUDGET: usize = 100;

/// The result of the search.
pub(crate) struct Redundancy<'c> {
    /// The minimal sets whose removal prevents the severity.
    pub sets: Vec<Vec<&'c ButFor>>,
    /// Whether every set of the candidates was tried or follows from another.
    pub is_complete: bool,
}

/// Returns `settings` with all of these changes.
pub(crate) fn apply(scenario: &Scenario, settings: &Settings, changes: &[&ButFor]) -> Settings {
    let with = |all, one: &&ButFor| opposite_level::with(scenario, &all, &one.factor, &one.to);
    changes.iter().fold(settings.clone(), with)
}

/// Searches the sets of `candidates`, none of which prevents `target` alone.
pub(crate) fn redundant_sets<'c>(
    runs: &Runs,
    base: &RunSummary,
    target: Severity,
    candidates: &[&'c ButFor],
) -> Result<Redundancy<'c>, String> {
    let searched = &candidates[..candidates.len().min(MAX_FACTORS)];
    let mut removals = Removals {
        runs,
        base,
        target,
        candidates: searched,
        inconclusive: Vec::new(),
        error: None,
    };
    let free = Set::below(searched.len());
    let orientation = Orientation { free, inverted: Set::EMPTY, fixed: Set::EMPTY };
    let mut cache = CachedEvaluator::new(&mut removals, BUDGET);
    let (boundary, _) = marco::enumerate(&mut OrientedEvaluator { orientation, cache: &mut cache });
    if let Some(error) = removals.error {
        return Err(error);
    }
    // A smaller set with an inconclusive run might be enough.
    let is_minimal =
        |set: &&Set| set.iter().all(|n| !removals.inconclusive.contains(&set.without(n)));
    let members = |set: &Set| set.iter().map(|n| searched[n]).collect();
    Ok(Redundancy {
        sets: boundary.cuts.iter().filter(is_minimal).map(members).collect(),
        is_complete: boundary.open == Some(0) && searched.len() == candidates.len(),
    })
}

struct Removals<'a, 'm> {
    runs: &'a Runs<'m>,
    base: &'a RunSummary,
    target: Severity,
    candidates: &'a [&'a ButFor],
    inconclusive: Vec<Set>,
    error: Option<String>,
}

impl CellEvaluator for Removals<'_, '_> {
    fn test(&mut self, cell: Set, _: Sampling, _: &[Set]) -> Result<Finding, StopReason> {
        let changes: Vec<&ButFor> = cell.iter().map(|n| self.candidates[n]).collect();
        let scenario = self.runs.scenario();
        let settings = apply(scenario, &self.base.key.settings, &changes);
        if scenario.forbidden(&settings).is_some() {
            return Ok(Finding { verdict: Verdict::Undetermined, hits: 0, runs: 0 });
        }
        let query = RunQuery::new(settings, self.base.seed, Extent::UntilSeverity(self.target));
        let rows = self.runs.execute("without several conditions", &[query]).map_err(|error| {
            self.error = Some(error);
            StopReason::Interrupted
        })?;
        let Some(fails) = self.runs.judge(&rows[0], self.target).failed() else {
            self.inconclusive.push(cell);
            return Ok(Finding { verdict: Verdict::Undetermined, hits: 0, runs: 0 });
        };
        let prevents = !fails;
        let verdict = if prevents { Verdict::Fail } else { Verdict::Safe };
        Ok(Finding { verdict, hits: u64::from(prevents), runs: 1 })
    }
}
