//! Checks that baseline runs end equally healthy, whatever their seed and timing.

use serde::{Deserialize, Serialize};

use super::check::{Check, Precedence};
use super::evidence::{BaselineRun, Purpose, Timing};
use super::violations;
use crate::operator::compare::end_state::{Difference, Kind, describe};
use crate::operator::setup::case::Operator;
use crate::operator::state::conditions::is_unhealthy;
use crate::operator::state::fields::dotted;
use crate::search::Violation;

pub(crate) const NAME: &str = "races";
pub(super) const RULE: &str =
    "The baseline ends equally healthy with another seed or slower requests.";

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Races;

impl Check for Races {
    /// A race also explains the broken objects that `health` would report.
    fn precedence(&self) -> Precedence {
        Precedence::Cause
    }

    fn in_baseline(&self, _: &Operator, run: &BaselineRun) -> Option<Violation> {
        let how = match run.purpose {
            Purpose::Variation(Timing::Usual) => format!("with seed {}", run.seed),
            Purpose::Variation(Timing::Slow) => "if requests are slow".to_owned(),
            _ => return None,
        };
        find_race(&run.differences, &how)
    }
}

/// Returns the place of a field that is healthy in only one of two runs.
pub(crate) fn racy_place(difference: &Difference) -> Option<&str> {
    let Kind::Field { place, actual, expected } = &difference.kind else { return None };
    let [one, two] = [actual, expected].map(|all| all.iter().any(|it| is_unhealthy(place, it)));
    (one != two && !actual.is_empty() && !expected.is_empty()).then_some(place)
}

/// Finds the fields in which one of two runs without faults is less healthy. `how` says how the second one differs.
fn find_race(differences: &[Difference], how: &str) -> Option<Violation> {
    let found = differences.iter().filter(|it| racy_place(it).is_some()).filter_map(|it| {
        let Kind::Field { place, actual, expected } = &it.kind else { return None };
        let (group, actual, expected) = (it.group.as_str(), describe(actual), describe(expected));
        Some((
            group,
            format!("{group}: {} is {actual} {how}, and otherwise {expected}", dotted(place)),
        ))
    });
    let title = "two baseline runs end in different states, and one is less healthy".to_owned();
    violations::unhealthy(NAME, title, found.collect())
}
