//! The stage that stalls threads. Its programs start in another way, so it has baselines of its own.

use std::ops::ControlFlow::{self, Continue};

use super::Searcher;
use crate::model::config::Detail;
use crate::model::schedule::Schedule;
use crate::search::driver::plan::Passed;
use crate::search::driver::plan::stalls::{self, Unplanned};
use crate::search::driver::shares::{FAULTS_BEFORE_STALLS, LEADING_STALLS, share};

fn watched(baseline: &Passed) -> Schedule {
    Schedule { watches_threads: true, ..baseline.schedule.clone() }
}

impl Searcher<'_> {
    /// Watches the threads of a baseline, and stalls them in at most `limit` runs.
    pub(super) fn begin_stalls(
        &mut self,
        baseline: &Passed,
        unplanned: &mut Unplanned,
        limit: usize,
    ) -> ControlFlow<()> {
        let end = self.left - limit;
        self.watch(&Vec::from_iter((limit > 1).then(|| watched(baseline))), unplanned)?;
        if unplanned.candidates > 0 {
            self.stall(baseline, unplanned, limit * LEADING_STALLS / 100)?;
            let count = share(limit, FAULTS_BEFORE_STALLS).min(self.left - end);
            self.watch(
                &stalls::first_faults(
                    &watched(baseline),
                    &baseline.trace,
                    self.task.durations,
                    count,
                ),
                unplanned,
            )?;
            self.stall(baseline, unplanned, self.left - end)?;
        }
        self.outcome.summary.stalls.candidates += unplanned.candidates;
        Continue(())
    }

    pub(super) fn stall(
        &mut self,
        baseline: &Passed,
        unplanned: &mut Unplanned,
        limit: usize,
    ) -> ControlFlow<()> {
        let schedules = unplanned.take(limit);
        if !schedules.is_empty() {
            self.warm_up(&watched(baseline), &baseline.trace);
        }
        self.outcome.summary.stalls.tried += self.run(&schedules, Detail::RESULT)?.len();
        Continue(())
    }

    fn watch(&mut self, schedules: &[Schedule], unplanned: &mut Unplanned) -> ControlFlow<()> {
        for (schedule, trace) in schedules.iter().zip(self.run(schedules, Detail::POINTS)?) {
            let stalls = trace.map_or_default(|trace| trace.stalls);
            unplanned.add(schedule, &stalls.points);
            for (victim, kinds) in stalls.kinds {
                self.outcome.summary.stall_kinds.entry(victim).or_default().extend(kinds);
            }
        }
        Continue(())
    }
}
