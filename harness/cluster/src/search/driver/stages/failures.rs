//! Confirms, shrinks and reports the failures of a search.

use std::ops::ControlFlow::{self, Break, Continue};

use super::Searcher;
use crate::model::config::Detail;
use crate::model::outcome::not_deterministic;
use crate::model::schedule::Schedule;
use crate::search::driver::plan::dates;
use crate::search::driver::shrink::{Failing, shrink};
use crate::search::driver::summary::{Finding, Kind, Limit};
use crate::search::driver::trial::{Status, Trial};

impl Searcher<'_> {
    pub(super) fn is_new_failure(&self, trial: &Trial) -> bool {
        let Some(symptom) = trial.symptom() else { return false };
        // Further faults in the same run do not make it another failure.
        let kinds = trial.trace.kinds();
        !self.known.iter().any(|known| known.0 == symptom && known.1.is_subset(&kinds))
    }

    /// Shrinks a failure, and reports it from one more run.
    pub(super) fn investigate(&mut self, failing: Failing) -> ControlFlow<()> {
        let Searcher { executor, task, .. } = *self;
        if self.fails_on_other_days(&failing.schedule) {
            self.outcome.summary.expired.extend(failing.schedule.crossing.map(|it| it.date()));
            return Continue(());
        }
        let run = self.outcome.summary.runs;
        (executor.on_failure)(run, &failing.schedule, failing.trial.failure().unwrap_or_default());
        let text = format!("shrinking the failure of run {run} ({})", failing.schedule.one_line());
        (executor.show_status)(Status { runs: run, text });
        let symptom = failing.trial.symptom();
        // With `keep_going`, a failure must not shrink into one that is already known.
        let is_wanted = |trial: &Trial| match task.keeps_going {
            true => trial.symptom() == symptom,
            false => trial.symptom().is_some(),
        };
        let (minimal, is_complete) = shrink(executor, task, failing, &is_wanted, self.deadline);
        let kind = match () {
            () if self.deadline.has_passed() => Kind::NotShrunk { run, by: Limit::Time },
            () if !is_complete => Kind::NotShrunk { run, by: Limit::Runs },
            () => Kind::Found { run },
        };
        let mut schedule = minimal.to_pin(executor, task);
        let mut again = executor.run_one(&schedule, Detail::REPORT);
        if !is_wanted(&again) && schedule != minimal.schedule {
            schedule = minimal.schedule;
            again = executor.run_one(&schedule, Detail::REPORT);
        }
        self.check_repeats(&schedule, &minimal.trial, &again)?;
        self.known.extend(symptom.map(|symptom| (symptom, minimal.trial.trace.kinds())));
        let end = self.report(kind, &schedule, again.failure().map(str::to_owned), &again);
        let finding = self.outcome.findings.last().filter(|_| end.is_break());
        if finding.is_none_or(executor.on_finding) { Continue(()) } else { end }
    }

    /// A crossing is not to blame for a certificate that has expired by then.
    fn fails_on_other_days(&self, schedule: &Schedule) -> bool {
        let fails =
            |control: &Schedule| self.executor.run_one(control, Detail::RESULT).failure().is_some();
        dates::controls(schedule).iter().any(fails)
    }

    pub(super) fn check_repeats(
        &mut self,
        schedule: &Schedule,
        first: &Trial,
        again: &Trial,
    ) -> ControlFlow<()> {
        let shares_memory = self.executor.shares_memory();
        let failure =
            first.difference(again).map(|difference| not_deterministic(&difference, shares_memory));
        self.report(Kind::Unusable, schedule, failure, first)
    }

    /// Ends the search if there is a failure. `trial` supplies its timeline.
    pub(super) fn report(
        &mut self,
        kind: Kind,
        schedule: &Schedule,
        failure: Option<String>,
        trial: &Trial,
    ) -> ControlFlow<()> {
        let Some(message) = failure else { return Continue(()) };
        self.outcome.output += &trial.output;
        let schedule = trial.trace.with_real_ends(schedule);
        self.outcome.findings.push(Finding {
            kind,
            schedule,
            message,
            timeline: trial.timeline.clone(),
        });
        Break(())
    }
}
