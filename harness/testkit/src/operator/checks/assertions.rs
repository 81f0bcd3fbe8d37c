//! The check of the assertions that the programs of a run report themselves.

use std::time::Duration;

use harness_containers::Assertions;

use crate::operator::checks::ASSERTIONS;
use crate::search::{HOST, RunResult, Violation};

/// Adds the assertions to a run that was judged at `until`. A failure comes first, because it names its place.
pub(crate) fn apply(all: &Assertions, until: Duration, run: &mut RunResult) {
    run.warnings.extend(all.unread.clone());
    let goals =
        all.all().filter_map(|(name, it)| Some((name.clone(), (it.place.clone(), it.is_met?))));
    run.goals = goals.collect();
    let failures = all.failures().into_iter().filter(|(_, failure)| failure.at <= until);
    let violations = failures.map(|(name, failure)| Violation {
        symptoms: [format!("the assertion {name} fails")].into(),
        ..Violation::new(ASSERTIONS, format!("the assertion {}", failure.text), Vec::new())
            .skippable(true)
    });
    if run.violation.as_ref().is_none_or(|it| it.check != HOST) {
        run.violation = violations.chain(run.violation.take()).reduce(Violation::and);
    }
}
