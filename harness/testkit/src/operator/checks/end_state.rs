//! Checks that a run converges to the baseline's end state.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::check::Check;
use super::evidence::TimedOut;
use super::relations::is_of_relations;
use super::violations;
use crate::operator::compare::end_state::{Difference, EndState, Kind};
use crate::operator::compare::hashes;
use crate::operator::compare::tolerance::Tolerance;
use crate::operator::state::conditions::is_unhealthy;
use crate::operator::state::fields::dotted;
use crate::search::{Basis, Violation};
use crate::text::without_random;

pub(crate) const NAME: &str = "end-state";
pub(super) const RULE: &str = "Within `--timeout` (15 min) after the last fault, the objects and outside systems \
    equal those of the run without faults.";

/// The number of fields of one object that a finding names. Beyond it, the list would change with every build.
const FIELDS_MAX: usize = 8;

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Convergence;

impl Check for Convergence {
    fn at_timeout(&self, run: &TimedOut<'_>) -> Option<Violation> {
        (run.is_strict && !run.differences.is_empty())
            .then(|| different_end(run.differences, run.timeout))
    }
}

/// Returns a difference without its values.
fn symptom(difference: &Difference, is_one_of_many: bool) -> String {
    let group = &difference.group;
    without_random(&match (&difference.kind, difference.place()) {
        (Kind::Missing(_), _) => format!("{group} is missing"),
        (_, None) => format!("{group} should not exist"),
        (_, Some(place)) if place.is_empty() || is_one_of_many => format!("{group} differs"),
        (_, Some(place)) => format!("{group}: {} differs", dotted(place)),
    })
}

/// Returns the differences without their values.
pub(crate) fn symptoms(differences: &[Difference]) -> BTreeSet<String> {
    let count = |group: &str| differences.iter().filter(|it| it.group == group).count();
    differences.iter().map(|it| symptom(it, count(&it.group) > FIELDS_MAX)).collect()
}

/// Adds what needs both states: the fields behind hashes, and the differences as 0.2.0 has worded them. That release
/// compared no addresses, and knew fewer of the program's choices.
pub(crate) fn explain_end(
    violation: &mut Violation,
    differences: &[Difference],
    [actual, expected]: [&EndState; 2],
    tolerance: &Tolerance,
) {
    if differences.iter().all(hashes::is_hash) {
        violation.details.extend(hashes::behind(actual, expected, differences));
    }
    let (mut strict, mut former) = (tolerance.clone(), differences.to_vec());
    former.retain(|it| !is_of_relations(it));
    let former = symptoms(&former);
    violation.recent.extend(symptoms(differences).difference(&former).cloned());
    (strict.masks, strict.numbered, strict.interchangeable) = Default::default();
    let all = actual.differences(expected, &strict);
    let spellings = all.iter().flat_map(|it| [symptom(it, false), symptom(it, true)]);
    violation.excused.extend(spellings.chain(former));
}

/// Describes an end state that is not the expected one.
fn different_end(differences: &[Difference], timeout: Duration) -> Violation {
    let time = match timeout.as_secs() {
        seconds if seconds % 60 == 0 => format!("{} min", seconds / 60),
        seconds => format!("{seconds} s"),
    };
    let title = format!(
        "{time} after the last fault, the cluster differs from that of the run without faults"
    );
    let places = differences.iter().map(|it| (it.group.as_str(), it.place()));
    let is_of_object = |difference: &Difference| match &difference.kind {
        Kind::Field { place, actual, .. } => actual.iter().any(|it| is_unhealthy(place, it)),
        _ => difference.place().is_none(),
    };
    // A hash follows from other fields, which must not be cut off.
    let (hashes, others): (Vec<_>, Vec<_>) = differences.iter().partition(|it| hashes::is_hash(it));
    let details = others.into_iter().chain(hashes).map(ToString::to_string).collect();
    let about = violations::about(NAME, title, details, places);
    let basis = if differences.iter().any(is_of_object) { Basis::Object } else { Basis::Value };
    let object_symptoms =
        differences.iter().map(|it| (symptom(it, false), symptom(it, true))).collect();
    Violation { symptoms: symptoms(differences), object_symptoms, basis, ..about }
}
