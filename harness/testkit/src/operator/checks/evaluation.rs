//! Evaluates the checks that a test has not skipped, and combines their violations.

use super::Checks;
use super::check::{Check, Precedence};
use super::evidence::{Baseline, Finished};
use crate::operator::setup::case::Operator;
use crate::search::{Entry, Violation};

impl Checks {
    fn enabled(&self, case: &Operator) -> impl Iterator<Item = &dyn Check> {
        self.all().into_iter().filter(move |(name, _)| case.has(name)).map(|(_, check)| check)
    }

    /// Combines the violations of one phase with an `earlier` one, by their [`Precedence`].
    pub fn find(
        &self,
        case: &Operator,
        earlier: Option<Violation>,
        phase: impl Fn(&dyn Check) -> Option<Violation>,
    ) -> Option<Violation> {
        let with = |precedence: Precedence| {
            self.enabled(case).filter(move |it| it.precedence() == precedence).filter_map(&phase)
        };
        let first = with(Precedence::Leading).chain(earlier).reduce(Violation::and);
        // An earlier phase may have reported the same cause.
        let is_new = |cause: &Violation| first.as_ref().is_none_or(|it| it.check != cause.check);
        let cause = with(Precedence::Cause).next().filter(is_new);
        let all = cause.into_iter().chain(first).chain(with(Precedence::Normal));
        all.reduce(Violation::and).or_else(|| with(Precedence::Fallback).next())
    }

    /// Returns the baseline's most important violation, and the index of its run.
    pub fn find_in_baseline(&self, baseline: &Baseline<'_>) -> Option<(usize, Violation)> {
        let mut checks = Vec::from_iter(self.enabled(baseline.case));
        checks.sort_by_key(|it| it.precedence());
        checks.into_iter().find_map(|check| {
            let mut runs = baseline.runs.iter().enumerate();
            runs.find_map(|(index, run)| Some((index, check.in_baseline(baseline.case, run)?)))
        })
    }

    pub fn is_pending(&self, case: &Operator, history: &[Entry]) -> bool {
        self.enabled(case).any(|it| it.is_pending(history))
    }

    pub fn explain(&self, run: &Finished<'_>, violation: &mut Violation) {
        self.all().into_iter().for_each(|(_, check)| check.explain(run, violation));
    }
}

#[cfg(test)]
mod tests {
    use super::Precedence::{Cause, Fallback, Leading};
    use super::*;

    /// Returns the lines of the violation if all checks with these precedences fail.
    fn lines(
        skipped: &[&'static str],
        earlier: Option<&str>,
        failing: &[Precedence],
    ) -> Vec<String> {
        let mut case = crate::operator_with(|_| async {}).case;
        case.skipped = skipped.to_vec();
        let violation = |name: &str| Violation::new(name, name, Vec::new());
        let found = Checks::default().find(&case, earlier.map(violation), |check| {
            let name = ["cause", "leading", "normal", "fallback"][check.precedence() as usize];
            failing.contains(&check.precedence()).then(|| violation(name))
        });
        found.into_iter().flat_map(|it| [it.title].into_iter().chain(it.details)).collect()
    }

    #[test]
    fn violations_are_ordered_by_precedence() {
        let all = lines(&["crashes", "worker-crashes"], Some("user"), &[Fallback, Leading, Cause]);
        assert_eq!(all, ["cause", "also, leading", "  also, user"]);
        assert_eq!(lines(&[], Some("cause"), &[Cause]), ["cause"]);
        assert_eq!(lines(&[], None, &[Fallback]), ["fallback"]);
    }

    #[test]
    fn skipped_checks_are_not_evaluated() {
        let all = Checks::default().all().map(|(name, _)| name);
        assert_eq!(lines(&all, Some("user"), &[Cause, Leading, Precedence::Normal]), ["user"]);
    }
}
