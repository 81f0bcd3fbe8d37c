//! Judges runs for the analyses: a run fails, passes or is inconclusive.
//!
//! A failure that a run shows is a fact, even if another check had no result. The absence of a
//! failure counts only if every check had one. [`Runs`] remembers each inconclusive run that it has
//! judged, so that the result of an analysis can list them.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{RunSummary, Runs};
use harness_analysis::stats::{Interval, Pairs, Verdict, wilson};
use harness_scenario::outcome::Severity;

/// A run that an analysis could not use as evidence.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct InconclusiveRun {
    /// The seed.
    pub seed: u64,
    /// The command that repeats it.
    pub replay: String,
    /// What was not checked, and why.
    pub reasons: Vec<String>,
}

impl RunSummary {
    /// Returns the verdict, given whether the run has the failure that an analysis looks for.
    pub(crate) fn verdict(&self, has_failure: bool) -> Verdict {
        match has_failure {
            true => Verdict::Fail,
            false if self.inconclusive.is_empty() => Verdict::Safe,
            false => Verdict::Undetermined,
        }
    }

    /// Whether the run neither passes nor shows any failure.
    pub fn shows_nothing(&self) -> bool {
        let has_failure = self.severity > Severity::Ok || !self.violations.is_empty();
        self.verdict(has_failure) == Verdict::Undetermined
    }
}

impl Runs<'_> {
    /// Judges whether a run reaches `target`, or has the outage or violation in focus.
    pub(crate) fn judge(&self, run: &RunSummary, target: Severity) -> Verdict {
        self.judge_by(run, run.reaches(target))
    }

    /// As [`Runs::judge`], for any other failure.
    pub(crate) fn judge_by(&self, run: &RunSummary, has_failure: bool) -> Verdict {
        let verdict = run.verdict(has_failure);
        if verdict == Verdict::Undetermined {
            self.inconclusive.lock().insert(InconclusiveRun {
                seed: run.seed,
                replay: run.replay.clone(),
                reasons: run.inconclusive.clone(),
            });
        }
        verdict
    }

    /// Whether a run can show that something is absent or smaller.
    pub(crate) fn is_conclusive(&self, run: &RunSummary) -> bool {
        self.judge_by(run, false) == Verdict::Safe
    }

    /// Returns the share of failures among the runs that fail or pass.
    pub(crate) fn share(&self, runs: &[Arc<RunSummary>], target: Severity) -> Interval {
        let known = Vec::from_iter(runs.iter().filter_map(|run| self.judge(run, target).failed()));
        wilson(known.iter().filter(|failed| **failed).count() as u64, known.len() as u64)
    }

    /// Compares the runs of each seed before and after a change, unless one is inconclusive.
    pub(crate) fn pair(
        &self,
        before: &[Arc<RunSummary>],
        after: &[Arc<RunSummary>],
        target: Severity,
    ) -> PairedSeeds {
        self.pair_by(before, after, |run| run.reaches(target))
    }

    /// As [`Runs::pair`], for any other failure.
    pub(crate) fn pair_by(
        &self,
        before: &[Arc<RunSummary>],
        after: &[Arc<RunSummary>],
        fails: impl Fn(&RunSummary) -> bool,
    ) -> PairedSeeds {
        let mut paired = PairedSeeds::default();
        for (before, after) in before.iter().zip(after) {
            let failed = [before, after].map(|run| self.judge_by(run, fails(run)).failed());
            if let [Some(failed_before), Some(failed_after)] = failed {
                paired.pairs.add(failed_before, failed_after);
                paired.seeds.push(before.seed);
            }
        }
        paired
    }

    /// Returns the runs that were judged inconclusive so far.
    pub fn inconclusive_runs(&self) -> Vec<InconclusiveRun> {
        self.inconclusive.lock().iter().cloned().collect()
    }
}

/// The seeds whose runs before and after a change both have a result.
#[derive(Default)]
pub(crate) struct PairedSeeds {
    pub seeds: Vec<u64>,
    pub pairs: Pairs,
}

impl PairedSeeds {
    /// Returns the runs with these seeds.
    pub fn select(&self, runs: &[Arc<RunSummary>]) -> Vec<Arc<RunSummary>> {
        runs.iter().filter(|run| self.seeds.contains(&run.seed)).cloned().collect()
    }
}
