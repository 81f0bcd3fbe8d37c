//! The interface of a general check.

use super::evidence::{Baseline, BaselineRun, Finished, Running, Settling, TimedOut};
use crate::operator::setup::case::Operator;
use crate::search::{Entry, Violation};

/// A general check. It overrides the methods of the phases that it needs.
///
/// Its fields hold what it learned from the baseline. They are cached and sent to workers, and have their default
/// values while the baseline is still being established. A skipped check gets only `learn` and `explain`.
pub(crate) trait Check {
    fn precedence(&self) -> Precedence {
        Precedence::Normal
    }

    /// Learns what is normal. Called once, before any run with faults.
    fn learn(&mut self, _: &Baseline<'_>) {}

    /// Finds a violation in a baseline run that does not prevent the search for faults.
    fn in_baseline(&self, _: &Operator, _: &BaselineRun) -> Option<Violation> {
        None
    }

    /// Finds a violation that nothing can undo. It ends a run without faults at once.
    fn during_run(&self, _: &Running<'_>) -> Option<Violation> {
        None
    }

    /// Called every second while no fault is active. A violation ends the run.
    fn after_faults(&self, _: &Settling<'_>) -> Option<Violation> {
        None
    }

    /// Returns whether the run has to continue, even if it has reached the expected state.
    fn is_pending(&self, _history: &[Entry]) -> bool {
        false
    }

    /// Says what a run still lacks when its time is up.
    fn at_timeout(&self, _: &TimedOut<'_>) -> Option<Violation> {
        None
    }

    /// Finds a violation in the record of a finished run.
    fn after_run(&self, _: &Finished<'_>) -> Option<Violation> {
        None
    }

    /// Adds context to a run's violation, whichever check found it.
    fn explain(&self, _: &Finished<'_>, _: &mut Violation) {}
}

/// Where a violation goes if a run has several. The first one gives the finding its title.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Precedence {
    /// It explains all others. Only one cause is reported.
    Cause,
    /// Before the violations of the user's checks and of earlier phases.
    Leading,
    /// After those, in the order of registration.
    Normal,
    /// Reported only if there is no other violation.
    Fallback,
}
