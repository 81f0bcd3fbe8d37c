//! Checks that a run converges to the baseline's end state.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::check::Check;
use super::evidence::TimedOut;
use super::relations::is_of_relations;
use super::violations;
use crate::operator::compare::end_state::{Difference, EndState, Kind, describe};
use crate::operator::compare::hashes;
use crate::operator::compare::tolerance::Tolerance;
use crate::operator::state::fields::dotted;
use crate::search::{Basis, Damage, Violation};
use crate::text::without_random;

pub(crate) const NAME: &str = "end-state";
pub(super) const RULE: &str = "Objects and external systems converge to the baseline state within `--timeout` (15 \
    min) of the last fault.";

/// The number of fields of one object that a finding names. Beyond it, the list would change with every build.
const FIELDS_MAX: usize = 8;
/// The number of fields of one object that a report lists before it turns to the next object.
const LEADING_FIELDS: usize = 3;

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
    let is_in_file = |it: &&Difference| {
        it.place().is_some_and(|place| tolerance.template(&it.group, place).is_some())
    };
    violation.newest.extend(differences.iter().filter(is_in_file).map(|it| symptom(it, false)));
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
    let title =
        format!("the cluster has not converged to the baseline state {time} after the last fault");
    violation(NAME, title, differences)
}

/// Returns how far an object is derived from others: 0 for those that the operator usually writes itself.
fn depth(difference: &Difference) -> u8 {
    match violations::resource(&difference.group) {
        "replicasets" => 1,
        "pods" | "persistentvolumeclaims" => 2,
        "endpoints" | "endpointslices" | "persistentvolumes" => 3,
        _ => 0,
    }
}

/// Orders differences for a report: owners before derived objects, whole objects before fields, and hashes last.
pub(crate) fn by_importance(differences: &[Difference]) -> Vec<&Difference> {
    let mut all = Vec::from_iter(differences);
    all.sort_by_key(|it| {
        (hashes::is_hash(it), it.place().is_some(), it.is_of_notes() && !it.is_unhealthy())
    });
    // The many fields of one object must not displace the other objects.
    let mut counts = BTreeMap::<_, usize>::new();
    let mut keyed = Vec::from_iter(all.into_iter().map(|it| {
        let count = counts.entry(&it.group).or_default();
        *count += 1;
        ((hashes::is_hash(it), depth(it), *count > LEADING_FIELDS), it)
    }));
    keyed.sort_by_key(|it| it.0);
    keyed.into_iter().map(|it| it.1).collect()
}

fn damage(difference: &Difference) -> (String, Damage) {
    let (how, values) = match &difference.kind {
        Kind::Missing(_) => ("missing", &[][..]),
        Kind::Extra => ("extra", &[][..]),
        Kind::Field { actual, .. } if actual.is_empty() => ("unset", &[][..]),
        Kind::Field { actual, .. } => ("field", &actual[..]),
        Kind::Relation { .. } => ("relation", &[][..]),
    };
    let text = describe(values);
    let words =
        text.split(|c: char| !c.is_alphanumeric()).filter(|it| !it.contains(char::is_numeric));
    let kind = violations::kind(how, &difference.group, difference.place());
    (symptom(difference, false), Damage { kind, value: words.collect() })
}

/// Returns the violation that lists these differences.
pub(crate) fn violation(
    check: &str,
    title: impl Into<String>,
    differences: &[Difference],
) -> Violation {
    let ordered = by_importance(differences);
    let places = differences.iter().map(|it| (it.group.as_str(), it.place()));
    let about =
        violations::about(check, title, ordered.iter().map(ToString::to_string).collect(), places);
    let is_of_object = |it: &Difference| it.place().is_none() || it.is_unhealthy();
    let top = ordered.first().map(|it| depth(it));
    Violation {
        symptoms: symptoms(differences),
        object_symptoms: differences
            .iter()
            .map(|it| (symptom(it, false), symptom(it, true)))
            .collect(),
        basis: if differences.iter().any(is_of_object) { Basis::Object } else { Basis::Value },
        lead: ordered.first().map(|it| symptom(it, false)),
        damage: differences.iter().filter(|it| Some(depth(it)) == top).map(damage).collect(),
        ..about
    }
}

#[test]
fn owner_comes_before_its_endpoints_and_nothing_is_lost() {
    let groups = (0..9)
        .map(|it| format!("endpoints/d/e{it}"))
        .chain(["pods/d/db-0", "statefulsets/d/db"].map(String::from));
    let found =
        violation(NAME, "", &Vec::from_iter(groups.map(|it| Difference::new(&it, Kind::Extra))));
    assert_eq!(
        found.details[..2],
        ["statefulsets/d/db should not exist", "pods/d/db-0 should not exist"]
    );
    assert_eq!(found.lead.as_ref(), found.details.first());
    assert_eq!((found.omitted.len(), found.damage.len()), (4, 1));
}
