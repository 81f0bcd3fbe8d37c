//! The check of the assertions that the programs of a run report themselves.

use harness_containers::Assertions;
use serde::{Deserialize, Serialize};

use super::check::{Check, Precedence};
use super::evidence::Finished;
use crate::search::{RunResult, Violation};

pub(crate) const NAME: &str = "assertions";
pub(super) const RULE: &str = "No [assertion in a binary](real-programs/reference.md#assertions) fails. This does \
    not apply to operators that are Rust functions.";

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct ProgramAssertions;

impl Check for ProgramAssertions {
    /// A failed assertion names its place in the code.
    fn precedence(&self) -> Precedence {
        Precedence::Leading
    }

    fn after_run(&self, run: &Finished<'_>) -> Option<Violation> {
        let failures = run
            .evidence
            .assertions
            .failures()
            .into_iter()
            .filter(|(_, failure)| failure.at <= run.until);
        let violations = failures.map(|(name, failure)| Violation {
            symptoms: [format!("the assertion {name} fails")].into(),
            ..Violation::new(NAME, format!("the assertion {}", failure.text), Vec::new())
                .skippable(true)
        });
        violations.reduce(Violation::and)
    }
}

/// Adds the unreadable reports and the goals of the assertions to a run's summary.
pub(crate) fn summarize(all: &Assertions, run: &mut RunResult) {
    run.warnings.extend(all.unreadable().into_iter().chain(all.silence()));
    let goals =
        all.all().filter_map(|(name, it)| Some((name.clone(), (it.place.clone(), it.is_met?))));
    run.goals = goals.collect();
}
