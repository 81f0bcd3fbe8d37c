//! Evaluates a cell by runs over seeds.
//!
//! The sequential test determines how many runs a cell needs. Runs are executed in batches: the
//! runs that the test needs in any case and, if cores would be idle, the first runs of the cells
//! that the search probably needs next. The size of a batch changes the cost, but never a verdict.
//! An inconclusive run does not count, and the next seed takes its place.

use std::collections::BTreeMap;

use super::evaluator::{CellEvaluator, Sampling, StopReason};
use super::set::Set;
use crate::stats::{Finding, Sprt, Verdict};

/// A cell is given up once its inconclusive runs outnumber the others by this many.
const INCONCLUSIVE_LEAD: usize = 3;

/// Executes the runs of a [`SampledEvaluator`].
pub trait Sampler {
    /// Returns the first `count` seeds of a cell, or all if there are fewer. The order must not
    /// change.
    ///
    /// # Errors
    /// [`StopReason::Interrupted`] if the seeds cannot be determined.
    fn seeds(&mut self, cell: Set, count: usize) -> Result<Vec<u64>, StopReason>;

    /// Executes a batch of runs and returns for each whether it failed.
    ///
    /// # Errors
    /// [`StopReason::Interrupted`] if a run cannot be executed.
    fn run(&mut self, batch: &[(Set, u64)]) -> Result<Vec<bool>, StopReason>;

    /// As [`Sampler::run`], for a sampler whose runs can be inconclusive.
    fn verdicts(&mut self, batch: &[(Set, u64)]) -> Result<Vec<Verdict>, StopReason> {
        let verdict = |failed| if failed { Verdict::Fail } else { Verdict::Safe };
        Ok(self.run(batch)?.into_iter().map(verdict).collect())
    }
}

/// Evaluates cells with a sequential test.
pub struct SampledEvaluator<'s, S> {
    sampler: &'s mut S,
    test: Sprt,
    width: usize,
    outcomes: BTreeMap<Set, Vec<Verdict>>,
    used: BTreeMap<Set, usize>,
}

impl<'s, S: Sampler> SampledEvaluator<'s, S> {
    /// Creates an evaluator that executes `width` runs at once. If a cell has too few seeds for a
    /// verdict, it is [`Verdict::Undetermined`].
    pub fn new(sampler: &'s mut S, test: Sprt, width: usize) -> Self {
        let (outcomes, used) = (BTreeMap::new(), BTreeMap::new());
        SampledEvaluator { sampler, test, width: width.max(1), outcomes, used }
    }

    /// Returns how many runs of each cell the verdicts are based on. This excludes runs that no
    /// verdict needed, because their number depends on the width.
    pub fn into_used(self) -> BTreeMap<Set, usize> {
        self.used
    }

    fn outcomes(&self, cell: Set) -> &[Verdict] {
        self.outcomes.get(&cell).map_or(&[], Vec::as_slice)
    }

    /// Returns the runs that the test needs before it can give any verdict on `cell`.
    fn wanted(&mut self, test: &Sprt, cell: Set) -> Result<Vec<(Set, u64)>, StopReason> {
        let outcomes = self.outcomes(cell);
        if needed_runs(test, outcomes).is_some() {
            return Ok(Vec::new());
        }
        let (hits, runs) = count(outcomes);
        let (made, more) = (outcomes.len(), test.min_further_runs(hits, runs) as usize);
        let seeds = self.sampler.seeds(cell, made + more)?;
        Ok(seeds.into_iter().skip(made).take(more).map(|seed| (cell, seed)).collect())
    }

    /// Executes `batch` and fills idle cores with runs of the cells in `ahead`.
    fn run(&mut self, mut batch: Vec<(Set, u64)>, ahead: &[Set]) -> Result<(), StopReason> {
        // The search certainly needs the cells of a long list. A short list is a guess.
        let guess = ahead.len() <= 2;
        let test = self.test;
        let full = if guess { batch.len().next_multiple_of(self.width) } else { 4 * self.width };
        for cell in ahead {
            if batch.len() >= full {
                break;
            }
            let room = full - batch.len();
            batch.extend(self.wanted(&test, *cell)?.into_iter().take(room));
        }
        let outcomes = self.sampler.verdicts(&batch)?;
        assert_eq!(outcomes.len(), batch.len(), "an outcome for every run");
        for ((cell, _), outcome) in batch.into_iter().zip(outcomes) {
            self.outcomes.entry(cell).or_default().push(outcome);
        }
        Ok(())
    }
}

impl<S: Sampler> CellEvaluator for SampledEvaluator<'_, S> {
    fn test(&mut self, cell: Set, sampling: Sampling, next: &[Set]) -> Result<Finding, StopReason> {
        let test = if sampling == Sampling::Thorough { self.test.stricter() } else { self.test };
        loop {
            let batch = self.wanted(&test, cell)?;
            if !batch.is_empty() {
                self.run(batch, next)?;
                continue;
            }
            let outcomes = self.outcomes(cell);
            let needed = needed_runs(&test, outcomes).unwrap_or(outcomes.len());
            let outcomes = &outcomes[..needed];
            let finding = test.evaluate(conclusive(outcomes)).unwrap_or_else(|| {
                let (hits, runs) = count(outcomes);
                Finding { verdict: Verdict::Undetermined, hits, runs }
            });
            let used = self.used.entry(cell).or_default();
            *used = (*used).max(needed);
            return Ok(finding);
        }
    }
}

/// Returns after how many of `outcomes` the test ends or the cell is given up; `None` if it needs more.
fn needed_runs(test: &Sprt, outcomes: &[Verdict]) -> Option<usize> {
    let decided_after = test.evaluate(conclusive(outcomes)).map(|finding| finding.runs as usize);
    let mut counted = 0;
    for (runs, verdict) in (1..).zip(outcomes) {
        counted += usize::from(*verdict != Verdict::Undetermined);
        if Some(counted) == decided_after || runs - counted >= counted + INCONCLUSIVE_LEAD {
            return Some(runs);
        }
    }
    decided_after
}

fn conclusive(outcomes: &[Verdict]) -> impl Iterator<Item = bool> {
    outcomes.iter().filter_map(|verdict| verdict.failed())
}

fn count(outcomes: &[Verdict]) -> (u64, u64) {
    let hits = conclusive(outcomes).filter(|failed| *failed).count();
    (hits as u64, conclusive(outcomes).count() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fails with factor 0, and for every seventh seed with factor 1.
    struct SyntheticSampler {
        seeds: u64,
        batches: Vec<usize>,
    }

    impl Sampler for SyntheticSampler {
        fn seeds(&mut self, _: Set, count: usize) -> Result<Vec<u64>, StopReason> {
            Ok((1..=self.seeds).take(count).collect())
        }

        fn run(&mut self, batch: &[(Set, u64)]) -> Result<Vec<bool>, StopReason> {
            self.batches.push(batch.len());
            let fails = |(cell, seed): &(Set, u64)| {
                cell.contains(0) != (seed.is_multiple_of(7) && cell.contains(1))
            };
            Ok(batch.iter().map(fails).collect())
        }
    }

    type Evaluation<'a> = (Set, Sampling, &'a [Set]);

    /// Returns the findings, the number of runs that they are based on, and the sizes of the
    /// batches.
    fn evaluate(
        width: usize,
        evaluations: &[Evaluation],
    ) -> (Vec<Finding>, BTreeMap<Set, usize>, Vec<usize>) {
        let mut sampler = SyntheticSampler { seeds: 240, batches: Vec::new() };
        let mut sampled = SampledEvaluator::new(&mut sampler, Sprt::default(), width);
        let findings = evaluations
            .iter()
            .map(|(cell, sampling, next)| sampled.test(*cell, *sampling, next).unwrap())
            .collect();
        let used = sampled.into_used();
        (findings, used, sampler.batches)
    }

    #[test]
    fn evaluator_executes_only_the_runs_that_the_test_needs() {
        let (findings, used, batches) = evaluate(
            1,
            &[(Set::one(0), Sampling::Standard, &[]), (Set::one(0), Sampling::Standard, &[])],
        );
        assert_eq!(findings[0], Finding { verdict: Verdict::Fail, hits: 3, runs: 3 });
        assert_eq!((findings[0], batches), (findings[1], vec![3]));
        assert_eq!(used, BTreeMap::from([(Set::one(0), 3)]));
    }

    #[test]
    fn width_changes_the_runs_ahead_but_no_verdict() {
        let (a, b, c) = (Set::one(0), Set::one(1), Set::one(2));
        let evaluations = [
            (a, Sampling::Standard, &[c, b][..]),
            (b, Sampling::Standard, &[]),
            (a | b, Sampling::Standard, &[]),
        ];
        let (findings, used, _) = evaluate(1, &evaluations);
        for width in 2..6 {
            let (same, same_used, batches) = evaluate(width, &evaluations);
            assert_eq!((same, same_used), (findings.clone(), used.clone()));
            assert_eq!(batches[0], 3usize.next_multiple_of(width), "idle cores run ahead");
        }
    }

    #[test]
    fn cell_with_too_few_seeds_is_undetermined() {
        let mut sampler = SyntheticSampler { seeds: 3, batches: Vec::new() };
        let mut sampled = SampledEvaluator::new(&mut sampler, Sprt::default(), 2);
        let finding = sampled.test(Set::EMPTY, Sampling::Standard, &[]).unwrap();
        assert_eq!(finding, Finding { verdict: Verdict::Undetermined, hits: 0, runs: 3 });
    }

    #[test]
    fn thorough_sampling_bases_a_verdict_on_more_runs() {
        let (cell, none) = (Set::one(0), &[][..]);
        let evaluations = [(cell, Sampling::Standard, none), (cell, Sampling::Thorough, none)];
        let (findings, ..) = evaluate(2, &evaluations);
        assert_eq!(findings[0], Finding { verdict: Verdict::Fail, hits: 3, runs: 3 });
        assert_eq!(findings[1], Finding { verdict: Verdict::Fail, hits: 6, runs: 6 });
    }
}
