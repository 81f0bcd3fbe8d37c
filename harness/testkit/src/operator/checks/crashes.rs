//! Checks that no real program crashes, in any run. A fault excuses an exit, but not a segmentation fault.

use serde::{Deserialize, Serialize};

use super::check::{Check, Precedence};
use super::evidence::Finished;
use crate::search::{ProgramCrash, Violation};

pub(super) const NAME: &str = "crashes";
pub(super) const RULE: &str = "No binary [ends with a crash](real-programs/reference.md#crashes), such as a \
    segmentation fault, even after a fault.";

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Crashes;

impl Check for Crashes {
    fn precedence(&self) -> Precedence {
        Precedence::Leading
    }

    fn after_run(&self, run: &Finished<'_>) -> Option<Violation> {
        find(NAME, run, |crash| !crash.is_of_worker)
    }
}

/// Returns the violation for the first crash that `is_wanted`.
pub(super) fn find(
    check: &str,
    run: &Finished<'_>,
    is_wanted: fn(&ProgramCrash) -> bool,
) -> Option<Violation> {
    let crashes = run.evidence.crashes.iter().filter(|it| it.at <= run.until && is_wanted(it));
    let first = crashes.min_by_key(|it| it.at)?;
    let text = first.crash.describe(&first.program);
    let title = first.crash.cause.describe(&first.program);
    let details = format!("{:.3} s: {text}", first.at.as_secs_f64());
    let violation = Violation::new(
        check,
        title.lines().next().unwrap_or_default(),
        details.lines().map(str::to_owned).collect(),
    );
    // The accepted findings of earlier releases lack this symptom, and still have to match.
    Some(
        Violation { symptoms: [first.crash.cause.identify(&first.program)].into(), ..violation }
            .skippable(true)
            .newest(),
    )
}
