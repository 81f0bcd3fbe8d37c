//! The part of the end state comparison that covers addresses and other free values.
//!
//! `end-state` reports these differences. Skipping this check removes them from the comparison.

use serde::{Deserialize, Serialize};

use super::check::Check;
use crate::operator::compare::end_state::{Difference, Kind};
use crate::operator::compare::tolerance::Tolerance;
use crate::operator::state::names::is_address_placeholder;

pub(crate) const NAME: &str = "relations";
pub(super) const RULE: &str = "Addresses, IDs and other freely chosen values stay consistent: distinct values \
    stay distinct, a copy equals its original, and an address refers to the same pod.";

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Relations;

impl Check for Relations {}

/// Returns whether a difference is one of the check `relations`: only addresses differ, or a relation.
pub(super) fn is_of_relations(difference: &Difference) -> bool {
    let is_address = |value: &serde_json::Value| {
        value
            .as_str()
            .is_some_and(|it| it.parse::<std::net::IpAddr>().is_ok() || is_address_placeholder(it))
    };
    match &difference.kind {
        Kind::Field { actual, expected, .. } => {
            actual.len() == expected.len() && actual.iter().chain(expected).all(is_address)
        }
        kind => matches!(kind, Kind::Relation { .. }),
    }
}

/// Removes the differences of the check `relations` if it is off.
pub(crate) fn without_skipped(
    mut differences: Vec<Difference>,
    tolerance: &Tolerance,
) -> Vec<Difference> {
    differences.retain(|it| !tolerance.skips_relations || !is_of_relations(it));
    differences
}
