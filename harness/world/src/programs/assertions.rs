//! Adds the assertions that the programs have reported to the outcome.

use harness_checkers::Violation;
use harness_containers::Assertions;
use harness_env::WallTime;
use harness_scenario::outcome::{Gap, GapKind, Goal};
use harness_scenario::{Calendar, ViolationDetail};

use super::Record;

/// The name of the violation.
const ASSERTION: &str = "assertion";
/// The most failures that an outcome has.
const FAILURES_MAX: usize = 5;

impl Record {
    pub(super) fn add_assertions(&mut self, assertions: &Assertions, calendar: &Calendar) {
        let failures = assertions.failures();
        let violations = failures.iter().take(FAILURES_MAX).map(|(_, failure)| {
            let time = calendar.time(calendar.offset_of(WallTime(failure.wall)));
            let text = format!("at {time}, {}", failure.text);
            Violation { checker: ASSERTION.to_owned(), text, data_loss: false }
        });
        // A crash often follows a failed assertion, which has the place.
        self.violations.splice(..0, violations);
        let details = failures.iter().take(FAILURES_MAX).map(|(name, failure)| ViolationDetail {
            at: calendar.offset_of(WallTime(failure.wall)),
            identity: (*name).clone(),
        });
        self.details.splice(..0, details);
        let goals = assertions.all().filter_map(|(name, it)| {
            Some(Goal { assertion: name.clone(), place: it.place.clone(), met: it.is_met? })
        });
        self.programs.goals = goals.collect();
        let (all, failed) = (assertions.all().count(), failures.len());
        let reached = assertions.all().filter(|(_, it)| it.is_reached).count();
        let counts = (all > 0)
            .then(|| format!("assertions: {all} known, {reached} reached, {failed} failed"));
        self.programs.notes.extend(counts.into_iter().chain(assertions.silence()));
        let gap = assertions.unreadable().map(|text| Gap { kind: GapKind::Unreadable, text });
        self.programs.gaps.extend(gap);
    }
}
