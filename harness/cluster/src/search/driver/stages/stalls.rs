//! The stage that stalls threads. Its programs start in another way, so it has baselines of its own.

use std::ops::ControlFlow::{self, Continue};

use super::Searcher;
use crate::model::config::Detail;
use crate::model::schedule::Schedule;
use crate::search::driver::budget::{Split, share};
use crate::search::driver::plan::stalls::{self, Unplanned};
use crate::search::driver::shares::{FAULTS_BEFORE_STALLS, LEADING_STALLS};
use crate::search::shared::trace::Trace;

impl Searcher<'_> {
    /// Watches the threads of a baseline, and stalls them in at most `limit` runs.
    pub(super) fn stall(
        &mut self,
        base: &Schedule,
        trace: &Trace,
        limit: usize,
    ) -> ControlFlow<()> {
        let end = self.budget.left() - limit;
        let (watched, durations) =
            (Schedule { watches_threads: true, ..base.clone() }, self.task.durations);
        let mut unplanned = Unplanned::new(durations, trace.points.is_empty());
        self.watch(Vec::from_iter((limit > 1).then(|| watched.clone())), &mut unplanned)?;
        if unplanned.candidates > 0 {
            self.warm_up(&watched, trace);
            let leading = unplanned.take(limit * LEADING_STALLS / 100);
            self.outcome.summary.stalls.tried += self.run_in_turns(leading)?;
            let count = share(limit, FAULTS_BEFORE_STALLS).min(self.budget.left() - end);
            self.watch(stalls::first_faults(&watched, trace, durations, count), &mut unplanned)?;
            let rest = unplanned.take(self.budget.left() - end);
            self.outcome.summary.stalls.tried += self.run_in_turns(rest)?;
        }
        self.outcome.summary.stalls.candidates += unplanned.candidates;
        Continue(())
    }

    fn watch(
        &mut self,
        mut schedules: Vec<Schedule>,
        unplanned: &mut Unplanned,
    ) -> ControlFlow<()> {
        self.budget.spend(&mut schedules, Split::Repeated);
        for (schedule, trace) in schedules.iter().zip(self.run(&schedules, Detail::POINTS)?) {
            let stalls = trace.map_or_default(|trace| trace.stalls);
            unplanned.add(schedule, &stalls.points);
            for (victim, kinds) in stalls.kinds {
                self.outcome.summary.stall_kinds.entry(victim).or_default().extend(kinds);
            }
        }
        Continue(())
    }
}
