//! Reports the progress of queries.

use std::sync::atomic::{AtomicU64, Ordering};

use super::summary::RunSummary;

/// The number of runs of an analysis that adds runs while a result is in doubt.
#[derive(Clone, Copy, Debug)]
pub struct Estimate {
    /// The number without any doubt.
    pub usual: usize,
    /// An upper bound.
    pub most: usize,
}

/// Receives the progress of queries.
pub trait ProgressReporter: Sync {
    /// Begins a number of queries, for the given purpose.
    fn begin(&self, queries: usize, what: &str);
    /// Reports a result, with its summary if a run was executed for it.
    fn answered(&self, new_run: Option<&RunSummary>);
    /// Ends the queries.
    fn end(&self);
    /// Reports about how many runs the analysis still needs, including those of the current queries.
    fn expect_runs(&self, _remaining: usize) {}
    /// Reports how many runs the whole analysis needs.
    fn expect_bounded_runs(&self, _estimate: Estimate) {}
    /// Reports a result that is known before the analysis ends.
    fn report_early(&self, _text: &str) {}
}

/// Reports nothing.
pub struct NoProgress;

impl ProgressReporter for NoProgress {
    fn begin(&self, _: usize, _: &str) {}
    fn answered(&self, _: Option<&RunSummary>) {}
    fn end(&self) {}
}

/// Counts the executed runs. Several [`Runs`](super::Runs) can share a counter.
#[derive(Default)]
pub struct RunCounter(AtomicU64);

impl RunCounter {
    /// Returns the number of executed runs.
    pub fn executed(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl ProgressReporter for RunCounter {
    fn begin(&self, _: usize, _: &str) {}
    fn answered(&self, new_run: Option<&RunSummary>) {
        self.0.fetch_add(u64::from(new_run.is_some()), Ordering::Relaxed);
    }
    fn end(&self) {}
}
