//! Tests the alarms of a suite with further runs. See [`crate::model::suite`].

use std::time::Duration;

use super::trial::{Deadline, Executor, Trial};
use crate::model::config::Detail;
use crate::model::kinds::{Action, SKEW_SECONDS};
use crate::model::schedule::Schedule;
use crate::model::suite::{Alarm, Guidance, Pass, Protocol, Role, SuiteRun};
use crate::model::symptom::Symptom;
use crate::search::shared::origin::Order;
use crate::search::shared::trace::Trace;

/// Its methods return `None` if the time is up.
pub(super) struct Controls<'a> {
    pub executor: &'a Executor<'a>,
    pub order: &'a Order,
    pub deadline: Deadline,
}

enum Ruling {
    Confirmed,
    Excused(&'static str),
}

impl Trial {
    pub(super) fn suite(&self) -> Option<&SuiteRun> {
        self.trace.observed.suite.as_ref()
    }

    /// Returns whether its verdict depends on controls. Without a fault there is nothing to compare.
    pub(super) fn has_alarm(&self) -> bool {
        self.suite().filter(|run| run.faults.is_some()).is_some_and(|run| {
            run.raised.is_some() || (self.has_passed() && !run.alarms.is_empty())
        })
    }
}

impl Controls<'_> {
    /// Returns a run that fails at a confirmed alarm, or else one that passes with an excuse.
    pub fn judge(&self, mut trial: Trial) -> Option<Trial> {
        let Order { schedule, detail, .. } = self.order;
        if let Some(run) = trial.suite()
            && let Some(alarm) = run.raised
        {
            if let Ruling::Confirmed = self.test(run, &trial.trace, alarm)? {
                return Some(trial);
            }
            trial = self.run(schedule, *detail, Role::Probe)?;
        }
        let Some(mut run) = trial.suite().cloned() else { return Some(trial) };
        for alarm in run.alarms.clone() {
            let Ruling::Excused(excuse) = self.test(&run, &trial.trace, alarm)? else {
                return self.run(schedule, *detail, Role::Confirmed(alarm));
            };
            run.excuse.get_or_insert(excuse.to_owned());
            if let Alarm::FailedCheck(index) = alarm {
                run.excused_checks.push(run.checks[index].clone());
            }
        }
        trial.trace.observed.suite = Some(run);
        Some(trial)
    }

    fn test(&self, run: &SuiteRun, trace: &Trace, alarm: Alarm) -> Option<Ruling> {
        // A suite that is the application has to leave a valid state after any error.
        let may_imitate =
            !(matches!(alarm, Alarm::FailedCheck(_)) && self.order.guidance.usual.is_application);
        Some(if may_imitate && self.fails_in_imitation(run, alarm)? {
            Ruling::Excused("the same delays, errors and repeats have this result without a fault")
        } else if self.passes_with_patience(alarm)? {
            Ruling::Excused("it passes if its wall clock waits for the services too")
        } else if self.depends_on_own_clock(run, trace, alarm)? {
            Ruling::Excused("it compares its own clock with one that is skewed")
        } else {
            Ruling::Confirmed
        })
    }

    fn fails_in_imitation(&self, run: &SuiteRun, alarm: Alarm) -> Option<bool> {
        let mut exchanges = run.copies.iter().flat_map(|copy| &copy.exchanges);
        let is_in_doubt = exchanges.any(|it| it.is_write && it.is_error);
        for failed_attempts_arrive in [true].into_iter().chain(is_in_doubt.then_some(false)) {
            let role = Role::Imitation { of: run.clone(), failed_attempts_arrive };
            let control = self.run(&self.without_faults(), Detail::RESULT, role)?;
            if control.suite().is_none_or(|control| match alarm {
                Alarm::WrongAnswer(copy) => control.copies[copy].failure.is_some(),
                Alarm::NoRecovery => control.recovery >= run.recovery,
                Alarm::LateRecovery | Alarm::FailedCheck(_) => control.alarms.contains(&alarm),
            }) {
                return Some(true);
            }
        }
        Some(false)
    }

    /// Only the first pass has a wall clock that can wait. The other alarms come after the faults.
    fn passes_with_patience(&self, alarm: Alarm) -> Option<bool> {
        let Alarm::WrongAnswer(_) = alarm else { return Some(false) };
        let control = self.run(&self.order.schedule, Detail::RESULT, Role::Patient)?;
        Some(control.suite().is_some_and(|control| !control.alarms.contains(&alarm)))
    }

    /// Shifts the suite's clock along with each skewed one. The suite can have read its clock before the skew has begun,
    /// or read it after the end, so a second control shifts it all the time.
    fn depends_on_own_clock(&self, run: &SuiteRun, trace: &Trace, alarm: Alarm) -> Option<bool> {
        // With another clock, the same test can fail at another request.
        let course = |pass: &Pass| (pass.failure.as_ref().map(Symptom::of), pass.exchanges.len());
        let is_same = |control: &SuiteRun| match alarm {
            Alarm::WrongAnswer(copy) => course(&control.copies[copy]) == course(&run.copies[copy]),
            _ => control.alarms.contains(&alarm),
        };
        for (fault, start) in self.order.schedule.faults.iter().zip(&trace.starts) {
            let (seconds, start) = match (fault.action, start) {
                (Action::ClockForward, Some(start)) => (SKEW_SECONDS, start),
                (Action::ClockBack, Some(start)) => (-SKEW_SECONDS, start),
                _ => continue,
            };
            let began = trace.start + start.at;
            let along = began..start.lasted.map_or(Duration::MAX, |lasted| began + lasted);
            // A run with a report starts cold, so the suite has no earlier reading of its clock.
            let always = Duration::ZERO..Duration::MAX;
            for (during, detail) in [(along, Detail::RESULT), (always, Detail::REPORT)] {
                let control =
                    self.run(&self.order.schedule, detail, Role::Shifted { seconds, during })?;
                if !control.suite().is_none_or(is_same) {
                    return Some(true);
                }
            }
        }
        Some(false)
    }

    /// Returns whether a suite passes whatever its services answer, while nothing else can fail in its place.
    pub fn is_blind(&self, baseline: &SuiteRun) -> Option<bool> {
        if !baseline.checks.is_empty() || baseline.has_assertions {
            return Some(false);
        }
        let control = self.run(&self.without_faults(), Detail::RESULT, Role::Outage)?;
        Some(control.suite().filter(|_| control.has_passed()).is_some_and(|run| {
            run.speaks_only(Protocol::Http) && run.copies.iter().all(|copy| copy.failure.is_none())
        }))
    }

    fn without_faults(&self) -> Schedule {
        Schedule { faults: Vec::new(), ..self.order.schedule.clone() }
    }

    fn run(&self, schedule: &Schedule, detail: Detail, role: Role) -> Option<Trial> {
        let guidance = Guidance { role, usual: self.order.guidance.usual.clone() };
        let order = Order { schedule: schedule.clone(), detail, guidance };
        self.executor.execute(&[order], &|_| true, self.deadline, &|_| ()).pop()
    }
}
