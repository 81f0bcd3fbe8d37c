//! The end of a run: an early stop at a time, the checks that this skips, and the times of violations.
//!
//! The director is polled before any other task, so a run that stops at a time has every event before that time and
//! none from then on.

use std::sync::atomic::{AtomicBool, Ordering};

use harness_env::{Lock, WallTime};
use harness_scenario::{Outcome, Request, ViolationDetail};
use harness_sim::World;

use super::inspection::Inspection;

/// How one run ends.
#[derive(Default)]
pub(crate) struct Stop {
    at: Option<WallTime>,
    is_reached: AtomicBool,
    pub inspection: Option<Inspection>,
    /// The final checks that have not run.
    pub skipped_checks: Lock<Vec<String>>,
    /// The details of the outcome's violations, in their order.
    pub details: Lock<Vec<ViolationDetail>>,
}

impl Stop {
    pub fn new(request: &Request, inspection: Option<Inspection>) -> Self {
        Stop { at: request.stop_time(), inspection, ..Stop::default() }
    }

    /// Returns whether the run has reached its stop time.
    pub fn is_reached(&self) -> bool {
        self.is_reached.load(Ordering::Relaxed)
    }

    /// Stops the run if its stop time is not after `time`. Returns whether it has stopped.
    pub fn reach(&self, time: WallTime) -> bool {
        self.is_reached.fetch_or(self.at.is_some_and(|at| at <= time), Ordering::Relaxed);
        self.is_reached()
    }

    /// Runs `work`, or returns `None` at the stop time. `work` must not move the wall clock.
    pub async fn limit<T>(&self, world: World, work: impl Future<Output = T>) -> Option<T> {
        let Some(at) = self.at else { return Some(work.await) };
        if self.reach(world.wall()) {
            return None;
        }
        tokio::select! {
            biased;
            () = tokio::time::sleep(at.since(world.wall())) => {}
            result = work => return Some(result),
        }
        self.reach(at);
        None
    }

    pub fn complete(&self, request: &Request, mut outcome: Outcome) -> Outcome {
        if self.at.is_some() && !self.is_reached() {
            outcome.until = None;
        }
        let known = outcome.classification.get_or_insert_default();
        if outcome.until.is_some() {
            known.skipped_checks.clone_from(&self.skipped_checks.lock());
        }
        // The remaining violations are those of the ledger audit, which follows the last request.
        let patience = request.scenario.workload.patience.as_secs_f64();
        let audit = outcome.acts.last().map_or(0.0, |act| act.end) + patience;
        known.violations.clone_from(&self.details.lock());
        known.violations.resize(outcome.violations.len(), ViolationDetail::at(audit));
        outcome
    }
}
