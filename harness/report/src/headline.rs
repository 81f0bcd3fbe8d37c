//! The first words of a verdict. The severity alone would call a run `ok` whose checks failed or had no result.

use std::collections::BTreeSet;

use harness_scenario::Outcome;
use harness_scenario::outcome::Severity;

/// What a verdict leads with.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Headline {
    Severity(Severity),
    Violation,
    Inconclusive,
}

impl Headline {
    pub fn of(outcome: &Outcome) -> Self {
        match outcome.severity {
            Severity::Ok if !outcome.violations.is_empty() => Headline::Violation,
            Severity::Ok if !outcome.inconclusive.is_empty() => Headline::Inconclusive,
            severity => Headline::Severity(severity),
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Headline::Severity(severity) => severity.name(),
            Headline::Violation => "violation",
            Headline::Inconclusive => "inconclusive",
        }
    }
}

/// Returns the reasons for the headline. Empty if there is nothing to say about an `ok` run.
pub(crate) fn reasons(outcome: &Outcome) -> Vec<String> {
    let own = match Headline::of(outcome) {
        Headline::Severity(_) => Vec::new(),
        Headline::Violation => {
            let names = BTreeSet::from_iter(outcome.violations.iter().map(|it| &*it.checker));
            vec![format!("failed checks: {}", Vec::from_iter(names).join(", "))]
        }
        Headline::Inconclusive => outcome.inconclusive.clone(),
    };
    [own, outcome.reasons.clone()].concat()
}
