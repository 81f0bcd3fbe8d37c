//! Wald's sequential probability ratio test (1945): decides with few runs whether a cell fails.
//!
//! After each run, the test compares the hypotheses "a share of at least `p1` of the seeds fails"
//! and "a share of at most `p0` fails", and stops when one is sufficiently probable. If neither is
//! after `cap` runs, the verdict is [`Verdict::Undetermined`], which must not be treated as safe.

use serde::{Deserialize, Serialize};

use super::interval::{Interval, wilson};

/// The verdict on a cell, or on a single run. An inconclusive run is undetermined.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// The runs fit a share of `p1` much better than one of `p0`.
    Fail,
    /// The runs fit a share of `p0` much better than one of `p1`. The true share can be above `p0`:
    /// [`Finding::share`] has its bound.
    Safe,
    /// The runs do not decide.
    Undetermined,
}

impl Verdict {
    /// Returns whether it is a failure, or `None` if it is evidence for nothing.
    pub fn failed(self) -> Option<bool> {
        (self != Verdict::Undetermined).then_some(self == Verdict::Fail)
    }
}

/// A verdict and the runs behind it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// The verdict.
    pub verdict: Verdict,
    /// The number of failed runs.
    pub hits: u64,
    /// The number of runs.
    pub runs: u64,
}

impl Finding {
    /// Returns the share of failed runs with its interval. The share is biased, because the test
    /// stops as soon as the runs support a verdict. Use new seeds for published figures.
    pub fn share(&self) -> Interval {
        wilson(self.hits, self.runs)
    }
}

/// The parameters of the test.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Sprt {
    /// The largest share of failures that counts as safe.
    pub p0: f64,
    /// The smallest share of failures that counts as failing.
    pub p1: f64,
    /// The probability of the verdict "fail" for a cell at `p0`.
    pub alpha: f64,
    /// The probability of the verdict "safe" for a cell at `p1`.
    pub beta: f64,
    /// The maximal number of runs.
    pub cap: u64,
}

impl Default for Sprt {
    /// Takes 18 runs for a cell that never fails and 3 for one that always fails.
    fn default() -> Self {
        Sprt { p0: 0.05, p1: 0.20, alpha: 0.05, beta: 0.05, cap: 60 }
    }
}

impl Sprt {
    /// Returns a test with a hundredth of the error probabilities and four times the maximal runs.
    pub fn stricter(self) -> Self {
        Sprt { alpha: self.alpha / 100.0, beta: self.beta / 100.0, cap: self.cap * 4, ..self }
    }

    /// Returns the verdict after `runs` runs of which `hits` failed, or `None` if the test needs
    /// more.
    ///
    /// The two counts are the whole state of the test. Call it after every run, in the order of the
    /// seeds.
    pub fn verdict(&self, hits: u64, runs: u64) -> Option<Verdict> {
        assert!(0.0 < self.p0 && self.p0 < self.p1 && self.p1 < 1.0, "{self:?}");
        let weight = self.weight(hits, runs);
        let share = hits as f64 / runs.max(1) as f64;
        match () {
            () if weight >= self.upper() && share >= self.p1 => Some(Verdict::Fail),
            () if weight <= self.lower() && share <= self.p0 => Some(Verdict::Safe),
            () if runs >= self.cap => Some(Verdict::Undetermined),
            () => None,
        }
    }

    /// Describes the shares that the test tells apart. A cell between them can get either verdict.
    pub fn bounds(&self) -> String {
        let (p0, p1) = (self.p0 * 100.0, self.p1 * 100.0);
        format!("Each cell's test only distinguishes a failure rate of {p0:.0} % from {p1:.0} %")
    }

    /// Returns the minimal number of further runs before any verdict is possible. They can be
    /// executed at once without an unnecessary run. Returns 0 after a verdict.
    pub(crate) fn min_further_runs(&self, hits: u64, runs: u64) -> u64 {
        if self.verdict(hits, runs).is_some() {
            return 0;
        }
        let more = |hit: u64| {
            let verdict = |n: &u64| self.verdict(hits + hit * n, runs + n).is_some();
            (1..=self.cap).find(verdict).unwrap_or(1)
        };
        more(0).min(more(1))
    }

    /// Applies the test to outcomes in the order of their seeds. Returns `None` if there are too
    /// few.
    pub fn evaluate(&self, outcomes: impl IntoIterator<Item = bool>) -> Option<Finding> {
        let (mut hits, mut runs) = (0, 0);
        for outcome in outcomes {
            runs += 1;
            hits += u64::from(outcome);
            if let Some(verdict) = self.verdict(hits, runs) {
                return Some(Finding { verdict, hits, runs });
            }
        }
        None
    }

    /// Returns the log-likelihood ratio of `p1` to `p0`.
    fn weight(&self, hits: u64, runs: u64) -> f64 {
        let miss = ((1.0 - self.p1) / (1.0 - self.p0)).ln();
        hits as f64 * (self.p1 / self.p0).ln() + (runs - hits) as f64 * miss
    }

    fn upper(&self) -> f64 {
        ((1.0 - self.beta) / self.alpha).ln()
    }

    fn lower(&self) -> f64 {
        (self.beta / (1.0 - self.alpha)).ln()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Computes the exact probability of each verdict for a cell that fails with probability `p`,
    /// and the mean number of runs.
    fn exact_probabilities(test: Sprt, p: f64) -> ([f64; 3], f64) {
        let mut open = vec![1.0];
        let (mut ends, mut mean) = ([0.0; 3], 0.0);
        for runs in 1..=test.cap {
            let mut next = vec![0.0; open.len() + 1];
            for (hits, share) in open.iter().enumerate() {
                next[hits] += share * (1.0 - p);
                next[hits + 1] += share * p;
            }
            for (hits, share) in next.iter_mut().enumerate() {
                if let Some(verdict) = test.verdict(hits as u64, runs) {
                    ends[verdict as usize] += *share;
                    mean += *share * runs as f64;
                    *share = 0.0;
                }
            }
            open = next;
        }
        (ends, mean)
    }

    #[test]
    fn constant_cells_take_18_or_3_runs() {
        let never = Sprt::default().evaluate(std::iter::repeat(false)).unwrap();
        assert_eq!(never, Finding { verdict: Verdict::Safe, hits: 0, runs: 18 });
        let always = Sprt::default().evaluate(std::iter::repeat(true)).unwrap();
        assert_eq!(always, Finding { verdict: Verdict::Fail, hits: 3, runs: 3 });
    }

    #[test]
    fn verdict_needs_an_observed_share_within_its_bound() {
        let test = Sprt { p0: 0.1, p1: 0.9, alpha: 0.05, beta: 0.05, cap: 12 };
        for (hits, runs, verdict) in [
            (0, 2, Some(Verdict::Safe)),
            (1, 4, None),
            (3, 8, None),
            (1, 10, Some(Verdict::Safe)),
            (2, 12, Some(Verdict::Undetermined)),
            (3, 4, None),
            (9, 10, Some(Verdict::Fail)),
        ] {
            assert_eq!(test.verdict(hits, runs), verdict, "{hits} of {runs}");
        }
    }

    #[test]
    fn mean_number_of_runs_is_as_computed() {
        let mean = |p| exact_probabilities(Sprt::default(), p).1;
        assert_eq!((mean(0.0).round(), mean(1.0).round()), (18.0, 3.0));
        assert_eq!(mean(0.5).round(), 6.0);
        for p in [0.05, 0.08, 0.10, 0.12, 0.15] {
            assert!((25.0..44.0).contains(&mean(p)), "{p}: {}", mean(p));
        }
    }

    /// Wald: the errors are at most alpha / (1 − beta) and beta / (1 − alpha).
    #[test]
    fn error_probabilities_are_within_walds_bounds() {
        for test in [Sprt::default(), Sprt::default().stricter()] {
            let bound = test.alpha / (1.0 - test.beta);
            let ([wrong, ..], _) = exact_probabilities(test, test.p0);
            assert!(wrong <= bound, "{wrong} of the safe are called failing");
            let ([_, wrong, _], _) = exact_probabilities(test, test.p1);
            assert!(wrong <= bound, "{wrong} of the failing are called safe");
        }
    }

    #[test]
    fn test_is_undetermined_after_the_maximal_number_of_runs() {
        let every_eighth = (1..).map(|n| n % 8 == 0);
        let finding = Sprt::default().evaluate(every_eighth).unwrap();
        assert_eq!(finding, Finding { verdict: Verdict::Undetermined, hits: 7, runs: 60 });
        assert_eq!(Sprt::default().evaluate([false; 5]), None);
    }

    #[test]
    fn further_runs_are_all_necessary() {
        let test = Sprt::default();
        assert_eq!(
            (
                test.min_further_runs(0, 0),
                test.min_further_runs(2, 2),
                test.min_further_runs(0, 17)
            ),
            (3, 1, 1)
        );
        assert_eq!(test.min_further_runs(3, 3), 0);
        for runs in 0..test.cap {
            for hits in 0..=runs {
                let fewest = test.min_further_runs(hits, runs);
                let early = |n| (0..=n).any(|more| test.verdict(hits + more, runs + n).is_some());
                assert!(!(0..fewest).any(early), "{hits}/{runs}");
            }
        }
    }
}
