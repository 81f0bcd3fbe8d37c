//! Keeps a test from passing although a real cluster would have run code that the test does not have.

use serde::{Deserialize, Serialize};

use super::check::{Check, Precedence};
use super::evidence::Finished;
use crate::search::Violation;

pub(super) const NAME: &str = "missing-code";
pub(super) const RULE: &str = "Each Helm hook, and each webhook that matches a change, has code. The test would be \
    inconclusive otherwise.";

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct MissingCode;

impl Check for MissingCode {
    fn precedence(&self) -> Precedence {
        Precedence::Fallback
    }

    fn after_run(&self, run: &Finished<'_>) -> Option<Violation> {
        let (first, others) = run.evidence.untested.code.split_first()?;
        let violation = Violation::new(NAME, format!("inconclusive: {first}"), others.to_vec());
        Some(Violation { is_mistake: true, ..violation }.skippable(true))
    }
}
