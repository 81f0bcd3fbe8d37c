//! Keeps a test from passing although a NetworkPolicy could keep the operator from the apiserver.

use serde::{Deserialize, Serialize};

use super::check::{Check, Precedence};
use super::evidence::Finished;
use crate::search::Violation;

pub(super) const NAME: &str = "egress";
pub(super) const RULE: &str = "No NetworkPolicy restricts the operator's egress. The test enforces none, and would be inconclusive.";

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Egress;

impl Check for Egress {
    fn precedence(&self) -> Precedence {
        Precedence::Fallback
    }

    fn after_run(&self, run: &Finished<'_>) -> Option<Violation> {
        let policies =
            Some(&run.evidence.untested.policies).filter(|it| !it.is_empty())?.join(", ");
        let title = format!(
            "inconclusive: the NetworkPolicy {policies} restricts the operator's egress, and is not enforced"
        );
        let details = vec![
            "make sure that it allows the apiserver, DNS and all else that the operator calls"
                .into(),
        ];
        Some(Violation { is_mistake: true, ..Violation::new(NAME, title, details) }.skippable(true))
    }
}
