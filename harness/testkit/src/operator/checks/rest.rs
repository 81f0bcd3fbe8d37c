//! Checks that the cluster reaches a steady state.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::check::Check;
use super::evidence::TimedOut;
use super::violations;
use crate::operator::compare::steady_state::Rest;
use crate::operator::state::fields::dotted;
use crate::search::Violation;

pub(crate) const NAME: &str = "rest";
pub(super) const RULE: &str = "After the faults, the cluster reaches a steady state: for 30 s, no compared field \
    changes and no object changes more than twice a second.";

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct SteadyState;

impl Check for SteadyState {
    fn at_timeout(&self, run: &TimedOut<'_>) -> Option<Violation> {
        (!run.rest.is_quiet(run.now)).then(|| violation(run.rest, run.now))
    }
}

/// Describes a cluster that keeps changing.
pub(crate) fn violation(rest: &Rest, now: Duration) -> Violation {
    let places = rest.unsettled(now);
    let details = places.iter().map(|(key, place)| match place {
        Some(place) => format!("{key}: {} changed", dotted(place)),
        None => format!("{key} changed"),
    });
    let title = "the cluster does not reach a steady state after the workload";
    violations::about(NAME, title, details.collect(), places.iter().copied())
}
