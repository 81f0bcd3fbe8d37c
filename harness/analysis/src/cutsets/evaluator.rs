//! Evaluates cells and stores the results.
//!
//! An evaluation shows whether the system fails if exactly these factors are at their harmful level.
//! It costs many runs, so [`CachedEvaluator`] stores its result and limits the number of
//! evaluations. Each evaluation lists the cells that the search probably needs next; a
//! [`CellEvaluator`] can run them on idle cores. The number of cores does not change the result.

use std::collections::{BTreeMap, BTreeSet};

use super::set::Set;
use crate::stats::{Finding, Verdict};

/// The number of seeds of an evaluation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sampling {
    /// As many as for any cell.
    Standard,
    /// About four times as many, for a cell on which much depends.
    Thorough,
}

/// Why a search cannot continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StopReason {
    /// The budget is used up.
    #[error("the budget of evaluations is spent")]
    OutOfBudget,
    /// The evaluator was interrupted or could not execute a run.
    #[error("the evaluation was interrupted")]
    Interrupted,
}

/// Evaluates cells. A cell is the set of factors that are at their harmful level.
pub trait CellEvaluator {
    /// Evaluates `cell`. The same cell must get the same result. `likely_next` are the cells
    /// that the search probably needs next, the most probable first. The evaluator can ignore them.
    ///
    /// # Errors
    /// [`StopReason::Interrupted`] if the cell cannot be evaluated.
    fn test(
        &mut self,
        cell: Set,
        sampling: Sampling,
        likely_next: &[Set],
    ) -> Result<Finding, StopReason>;
}

/// Stores the result of each cell and limits the number of evaluations.
pub struct CachedEvaluator<'m> {
    evaluator: &'m mut dyn CellEvaluator,
    found: BTreeMap<Set, Finding>,
    rechecked: BTreeSet<Set>,
    evaluations: usize,
    budget: usize,
}

impl<'m> CachedEvaluator<'m> {
    /// Creates an empty cache that allows `budget` evaluations.
    pub fn new(evaluator: &'m mut dyn CellEvaluator, budget: usize) -> Self {
        let (found, rechecked) = (BTreeMap::new(), BTreeSet::new());
        CachedEvaluator { evaluator, found, rechecked, evaluations: 0, budget }
    }

    /// Returns the verdict on `cell` and evaluates the cell if necessary.
    ///
    /// # Errors
    /// See [`StopReason`]. Known results remain available.
    pub fn verdict(&mut self, cell: Set, likely_next: &[Set]) -> Result<Verdict, StopReason> {
        if let Some(finding) = self.found.get(&cell) {
            return Ok(finding.verdict);
        }
        let unknown = |next: &Set| *next != cell && !self.found.contains_key(next);
        let likely_next: Vec<Set> = likely_next.iter().copied().filter(unknown).collect();
        let finding = self.evaluate(cell, Sampling::Standard, &likely_next)?;
        self.found.insert(cell, finding);
        Ok(finding.verdict)
    }

    /// Evaluates `cell` again with more seeds, at most once, and replaces its result.
    ///
    /// # Errors
    /// See [`StopReason`].
    pub fn recheck(&mut self, cell: Set) -> Result<Verdict, StopReason> {
        if !self.rechecked.contains(&cell) {
            let finding = self.evaluate(cell, Sampling::Thorough, &[])?;
            self.found.insert(cell, finding);
            self.rechecked.insert(cell);
        }
        Ok(self.found[&cell].verdict)
    }

    /// Allows no further evaluations.
    pub fn close(&mut self) {
        self.budget = self.evaluations;
    }

    /// Returns the result of `cell`, if it is known.
    pub fn finding(&self, cell: Set) -> Option<Finding> {
        self.found.get(&cell).copied()
    }

    /// Returns each evaluated cell with its verdict.
    pub fn verdicts(&self) -> impl Iterator<Item = (Set, Verdict)> {
        self.found.iter().map(|(cell, finding)| (*cell, finding.verdict))
    }

    /// Returns the number of evaluations.
    pub(crate) fn evaluations(&self) -> usize {
        self.evaluations
    }

    fn evaluate(
        &mut self,
        cell: Set,
        sampling: Sampling,
        next: &[Set],
    ) -> Result<Finding, StopReason> {
        if self.evaluations == self.budget {
            return Err(StopReason::OutOfBudget);
        }
        let finding = self.evaluator.test(cell, sampling, next)?;
        self.evaluations += 1;
        Ok(finding)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fails if factor 0 is present, and records every evaluation.
    #[derive(Default)]
    struct FailsWithFactor0(Vec<(Set, Sampling, Vec<Set>)>);

    impl CellEvaluator for FailsWithFactor0 {
        fn test(
            &mut self,
            cell: Set,
            sampling: Sampling,
            next: &[Set],
        ) -> Result<Finding, StopReason> {
            self.0.push((cell, sampling, next.to_vec()));
            let fails = cell.contains(0);
            let verdict = if fails { Verdict::Fail } else { Verdict::Safe };
            Ok(Finding { verdict, hits: u64::from(fails), runs: 1 })
        }
    }

    #[test]
    fn cell_is_evaluated_once_per_sampling() {
        let mut evaluator = FailsWithFactor0::default();
        let mut cache = CachedEvaluator::new(&mut evaluator, 9);
        let (a, b) = (Set::one(0), Set::one(1));
        assert_eq!(
            (cache.verdict(a, &[]), cache.verdict(a, &[b])),
            (Ok(Verdict::Fail), Ok(Verdict::Fail))
        );
        assert_eq!(cache.verdict(b, &[a, b, a | b]), Ok(Verdict::Safe));
        assert_eq!((cache.recheck(a), cache.recheck(a)), (Ok(Verdict::Fail), Ok(Verdict::Fail)));
        assert_eq!(cache.evaluations(), 3);
        let evaluated = evaluator.0;
        let [standard, thorough] = [Sampling::Standard, Sampling::Thorough];
        assert_eq!(
            evaluated,
            [(a, standard, vec![]), (b, standard, vec![a | b]), (a, thorough, vec![])]
        );
    }

    #[test]
    fn known_cells_remain_available_after_the_budget_is_used_up() {
        let mut evaluator = FailsWithFactor0::default();
        let mut cache = CachedEvaluator::new(&mut evaluator, 1);
        assert_eq!(cache.verdict(Set::one(0), &[]), Ok(Verdict::Fail));
        assert_eq!(cache.verdict(Set::one(1), &[]), Err(StopReason::OutOfBudget));
        assert_eq!(cache.verdict(Set::one(0), &[]), Ok(Verdict::Fail), "what is known stays known");
        assert_eq!(cache.finding(Set::one(1)), None);
    }
}
