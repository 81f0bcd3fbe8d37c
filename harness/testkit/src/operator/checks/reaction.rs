//! Checks that a real program reacts to the workload. An operator in the test's process only gets a warning.

use serde::{Deserialize, Serialize};

use super::check::{Check, Precedence};
use super::doubts::{idle_steps, is_work, repeated_errors};
use super::evidence::{Finished, Purpose};
use super::requests;
use crate::search::Violation;

pub(crate) const NAME: &str = "reaction";
pub(super) const RULE: &str = "An operator binary writes something after the workload has begun, unless it is a command with webhooks.";

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Reaction;

impl Check for Reaction {
    fn precedence(&self) -> Precedence {
        Precedence::Fallback
    }

    fn after_run(&self, run: &Finished<'_>) -> Option<Violation> {
        let Finished { case, result, evidence, .. } = *run;
        // A command with webhooks can do all of its work in their responses.
        let must_write =
            case.hosting.is_deployed() || (case.hosting.is_real() && !case.has_webhooks());
        let applies = run.purpose == Purpose::First
            && must_write
            && case.has(requests::NAME)
            && !case.is_shortened;
        if !applies
            || idle_steps(case, result, evidence).next().is_none()
            || run.history.iter().any(|it| it.at >= evidence.steps[0] && is_work(it))
        {
            return None;
        }
        let title =
            "the operator writes nothing in response to the workload, so there is nothing to test";
        let errors = repeated_errors(result, evidence).into_iter().map(|it| it.text);
        let details = evidence.host_warnings.iter().cloned().chain(errors);
        Some(Violation::new(NAME, title, details.collect()).skippable(true))
    }
}
