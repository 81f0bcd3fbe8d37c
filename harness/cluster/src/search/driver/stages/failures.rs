//! Confirms, shrinks and reports the failures of a search.

use std::collections::BTreeSet;
use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::atomic::Ordering;

use super::{Job, Searcher};
use crate::model::config::Detail;
use crate::model::kinds::Chaos;
use crate::model::member::Member;
use crate::model::outcome::Reason;
use crate::model::schedule::Schedule;
use crate::model::symptom::Symptom;
use crate::search::driver::finding::{Finding, Kind, Limit};
use crate::search::driver::plan::dates;
use crate::search::driver::shrink::{Failing, shrink};
use crate::search::driver::trial::{INTERRUPTED, Status, Trial, Verdict};
use crate::search::shared::trace::Trace;

/// A failure with what its minimal schedule needs.
#[derive(Clone)]
pub(in crate::search::driver) struct Known {
    symptom: Symptom,
    kinds: BTreeSet<Chaos>,
    members: BTreeSet<Member>,
}

impl Known {
    pub fn new(symptom: Symptom, trace: &Trace) -> Self {
        Known { symptom, kinds: trace.kinds(), members: trace.members.clone() }
    }
}

impl Searcher<'_> {
    pub(super) fn is_new_failure(&self, trial: &Trial) -> bool {
        let Some(symptom) = trial.symptom() else { return false };
        // Further faults in the same run do not make it another failure. In a study, other victims do.
        let own = Known::new(symptom, &trial.trace);
        let is_contained = |known: &Known| match self.task.job {
            Job::CutSets(_) => known.members.is_subset(&own.members),
            _ => known.kinds.is_subset(&own.kinds),
        };
        !self.known.iter().any(|known| known.symptom == own.symptom && is_contained(known))
    }

    pub(super) fn shrink(&mut self, schedule: &Schedule) -> ControlFlow<()> {
        let trial = self.run_in_time(schedule, Detail::RESULT)?;
        self.count_first(&trial);
        match trial.symptom() {
            Some(_) => self.investigate(Failing { schedule: schedule.clone(), trial }),
            None => Continue(()),
        }
    }

    /// Shrinks a failure, and reports it from one more run.
    pub(super) fn investigate(&mut self, failing: Failing) -> ControlFlow<()> {
        let Searcher { executor, task, .. } = *self;
        let Some(is_expired) = self.fails_on_other_days(&failing.schedule) else {
            return Break(());
        };
        if is_expired {
            self.outcome.summary.expired.extend(failing.schedule.crossing.map(|it| it.date()));
            return Continue(());
        }
        let run = self.outcome.summary.runs;
        let message = failing.trial.secrets.mask(failing.trial.failure().unwrap_or_default());
        (executor.on_failure)(run, &failing.schedule, &message);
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
            () if INTERRUPTED.load(Ordering::Relaxed) => Kind::NotShrunk { run, by: Limit::Signal },
            () if self.deadline.has_passed() => Kind::NotShrunk { run, by: Limit::Time },
            () if !is_complete => Kind::NotShrunk { run, by: Limit::Runs },
            () => Kind::Found { run },
        };
        let mut schedule = minimal.to_pin(executor, task);
        let mut again = executor.run_one(&schedule, Detail::REPORT);
        if !again.as_ref().is_some_and(is_wanted) && schedule != minimal.schedule {
            schedule = minimal.schedule;
            again = executor.run_one(&schedule, Detail::REPORT);
        }
        // After an interruption, the report has to do without the messages.
        let again = again.unwrap_or_else(|| minimal.trial.clone());
        self.check_repeats(&schedule, &minimal.trial, &again)?;
        self.known.extend(symptom.map(|symptom| Known::new(symptom, &minimal.trial.trace)));
        let end = self.report(kind, &schedule, again.reason().cloned(), &again);
        let finding = self.outcome.findings.last().filter(|_| end.is_break());
        if finding.is_none_or(executor.on_finding) { Continue(()) } else { end }
    }

    /// A crossing is not to blame for a certificate that has expired by then. Returns `None` after an interruption.
    fn fails_on_other_days(&self, schedule: &Schedule) -> Option<bool> {
        for control in dates::controls(schedule) {
            if self.executor.run_one(&control, Detail::RESULT)?.failure().is_some() {
                return Some(true);
            }
        }
        Some(false)
    }

    pub(super) fn check_repeats(
        &mut self,
        schedule: &Schedule,
        first: &Trial,
        again: &Trial,
    ) -> ControlFlow<()> {
        let failure = self.executor.explain_difference(schedule, first, again);
        self.report(Kind::Unusable, schedule, failure, first)
    }

    /// Ends the search if there is a failure. `trial` supplies its timeline.
    pub(super) fn report(
        &mut self,
        kind: Kind,
        schedule: &Schedule,
        failure: Option<impl Into<Reason>>,
        trial: &Trial,
    ) -> ControlFlow<()> {
        let Some(reason) = failure else { return Continue(()) };
        self.outcome.output += &trial.output;
        let schedule = trial.trace.with_real_ends(schedule);
        let secrets = if let Verdict::Failed(_) = trial.verdict {
            &trial.secrets
        } else {
            &self.task.secrets
        };
        self.outcome.findings.push(Finding::new(
            kind,
            schedule,
            reason.into(),
            &trial.timeline,
            secrets,
        ));
        Break(())
    }
}
