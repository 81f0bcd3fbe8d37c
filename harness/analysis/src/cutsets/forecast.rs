//! Predicts which cells a search still evaluates, and its result.

use std::collections::BTreeMap;

use super::evaluator::{CellEvaluator, Sampling, StopReason};
use super::options::Options;
use super::result::CutSetSearchResult;
use super::search::search;
use super::set::Set;
use crate::stats::{Finding, Verdict};

/// The prediction for a system with more factors takes too long.
const FACTORS_MAX: usize = 14;

/// A prediction that is corrected by each result.
pub struct Forecast<'o> {
    factors: usize,
    options: &'o Options,
    known: BTreeMap<Set, Finding>,
    /// The cells that the search will evaluate, with their predicted verdicts.
    expected: BTreeMap<Set, Verdict>,
    result: CutSetSearchResult,
}

impl<'o> Forecast<'o> {
    /// Predicts a whole search. `None` if there are too many factors.
    pub fn new(factors: usize, options: &'o Options) -> Option<Self> {
        let known = BTreeMap::new();
        (factors <= FACTORS_MAX).then(|| {
            let (expected, result) = predict(factors, options, &known);
            Forecast { factors, options, known, expected, result }
        })
    }

    /// Returns the number of cells that the search is expected to evaluate.
    pub fn remaining(&self) -> usize {
        self.expected.len()
    }

    /// Returns the predicted result of the search.
    pub fn result(&self) -> &CutSetSearchResult {
        &self.result
    }

    /// Records a result of the search. Only an unexpected one changes the prediction; returns whether
    /// it did.
    pub fn record(&mut self, cell: Set, finding: Finding) -> bool {
        let before = self.known.insert(cell, finding).map(|finding| finding.verdict);
        let is_unexpected = self.expected.remove(&cell).or(before) != Some(finding.verdict);
        if is_unexpected {
            (self.expected, self.result) = predict(self.factors, self.options, &self.known);
        }
        is_unexpected
    }
}

/// Searches with the known results and predicted ones. Returns the predicted ones and the result.
fn predict(
    factors: usize,
    options: &Options,
    known: &BTreeMap<Set, Finding>,
) -> (BTreeMap<Set, Verdict>, CutSetSearchResult) {
    let (most_harmful, expected) = (Set::below(factors) ^ options.protective, BTreeMap::new());
    let protective = options.protective;
    let mut prediction = Prediction { known, protective, most_harmful, expected };
    let result = search(factors, &mut prediction, options);
    (prediction.expected, result)
}

/// Assumes that the most harmful cell fails, and of all others only those above a known failing one.
/// Most users search a scenario that fails.
struct Prediction<'k> {
    known: &'k BTreeMap<Set, Finding>,
    protective: Set,
    most_harmful: Set,
    expected: BTreeMap<Set, Verdict>,
}

impl CellEvaluator for Prediction<'_> {
    fn test(&mut self, cell: Set, _: Sampling, _: &[Set]) -> Result<Finding, StopReason> {
        if let Some(finding) = self.known.get(&cell) {
            return Ok(*finding);
        }
        let harmful = |set: Set| set ^ self.protective;
        let is_above_failing = self.known.iter().any(|(known, finding)| {
            finding.verdict == Verdict::Fail && harmful(*known).is_subset(harmful(cell))
        });
        let fails = cell == self.most_harmful || is_above_failing;
        let verdict = if fails { Verdict::Fail } else { Verdict::Safe };
        self.expected.insert(cell, verdict);
        Ok(Finding { verdict, hits: 0, runs: 0 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fails if factors 0 and 2 are present, and records the forecast after every evaluation.
    struct Counted<'o> {
        forecast: Forecast<'o>,
        remaining: Vec<usize>,
    }

    impl CellEvaluator for Counted<'_> {
        fn test(&mut self, cell: Set, _: Sampling, _: &[Set]) -> Result<Finding, StopReason> {
            let fails = cell.contains(0) && cell.contains(2);
            let verdict = if fails { Verdict::Fail } else { Verdict::Safe };
            let finding = Finding { verdict, hits: u64::from(fails), runs: 1 };
            self.forecast.record(cell, finding);
            self.remaining.push(self.forecast.remaining());
            Ok(finding)
        }
    }

    #[test]
    fn forecast_decreases_to_zero_at_the_end_of_the_search() {
        let options = Options::default();
        let forecast = Forecast::new(6, &options).expect("few factors");
        let mut counted = Counted { forecast, remaining: Vec::new() };
        let found = search(6, &mut counted, &options);
        let remaining = counted.remaining;
        assert_eq!(remaining.len(), found.evaluations);
        assert_eq!(remaining.last(), Some(&0), "{remaining:?}");
        let all = found.evaluations;
        assert!((all / 3..=2 * all).contains(&(remaining[0] + 1)), "{remaining:?}");
        assert!(Forecast::new(FACTORS_MAX + 1, &options).is_none());
    }
}
