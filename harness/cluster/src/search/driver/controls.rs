//! Tests the alarms of a suite with further runs. See [`crate::model::suite`].

use super::trial::{Deadline, Executor, Trial};
use crate::model::config::Detail;
use crate::model::schedule::Schedule;
use crate::model::suite::{Alarm, Guidance, Role, SuiteRun};
use crate::search::shared::origin::Order;

/// Its methods return `None` if the time is up.
pub(super) struct Controls<'a> {
    pub executor: &'a Executor<'a>,
    pub order: &'a Order,
    pub deadline: Deadline,
}

impl Trial {
    /// Returns whether its verdict depends on controls. Without a fault there is nothing to compare.
    pub(super) fn has_alarm(&self) -> bool {
        let suite = self.trace.observed.suite.as_ref().filter(|run| run.faults.is_some());
        suite.is_some_and(|run| {
            run.raised.is_some() || (self.has_passed() && !run.alarms.is_empty())
        })
    }
}

impl Controls<'_> {
    /// Returns a run that fails at a confirmed alarm, or else one that passes with an excuse.
    pub fn judge(&self, mut trial: Trial) -> Option<Trial> {
        let Order { schedule, detail, .. } = self.order;
        if let Some(run) = &trial.trace.observed.suite
            && let Some(alarm) = run.raised
        {
            if self.excuse(run, alarm)?.is_none() {
                return Some(trial);
            }
            trial = self.run(schedule, *detail, Role::Probe)?;
        }
        let Some(run) = &mut trial.trace.observed.suite else { return Some(trial) };
        for alarm in run.alarms.clone() {
            match self.excuse(run, alarm)? {
                Some(excuse) => _ = run.excuse.get_or_insert(excuse),
                None => return self.run(schedule, *detail, Role::Confirmed(alarm)),
            }
        }
        Some(trial)
    }

    fn excuse(&self, run: &SuiteRun, alarm: Alarm) -> Option<Option<String>> {
        let without_faults = Schedule { faults: Vec::new(), ..self.order.schedule.clone() };
        let is_in_doubt = run.copies.iter().any(|copy| copy.has_failed_write());
        let mut usual = run.recovery;
        for failed_writes_count in [true].into_iter().chain(is_in_doubt.then_some(false)) {
            let role = Role::Imitation { of: run.clone(), failed_writes_count };
            let control = self.run(&without_faults, Detail::RESULT, role)?.trace.observed.suite;
            let Some(control) = control.filter(|control| match alarm {
                Alarm::WrongAnswer(copy) => control.copies[copy].failure.is_none(),
                Alarm::NoRecovery => control.recovery < run.recovery,
                Alarm::FailedCheck => !control.alarms.contains(&alarm),
            }) else {
                return Some(Some(
                    "the same delays and errors have this result without a fault".to_owned(),
                ));
            };
            if let Alarm::WrongAnswer(copy) = alarm
                && let Some(write) = run.copies[copy].changed_write(&control.copies[copy])
            {
                return Some(Some(format!(
                    "{} has got another status when it was repeated",
                    write.label
                )));
            }
            usual = usual.min(control.recovery);
        }
        let patient =
            self.run(&self.order.schedule, Detail::RESULT, Role::Patient)?.trace.observed.suite;
        let lasts = patient.is_none_or(|patient| match alarm {
            Alarm::NoRecovery => patient.recovery > usual,
            _ => patient.alarms.contains(&alarm),
        });
        Some((!lasts).then(|| "it passes if it waits longer for the services".to_owned()))
    }

    fn run(&self, schedule: &Schedule, detail: Detail, role: Role) -> Option<Trial> {
        let guidance = Guidance { role, ..self.order.guidance };
        let order = Order { schedule: schedule.clone(), detail, guidance };
        self.executor.execute(&[order], &|_| true, self.deadline, &|_| ()).pop()
    }
}
