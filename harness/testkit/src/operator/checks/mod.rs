//! The names of the general checks, and the violations of those that need no module of their own.

pub(crate) mod assertions;
pub(crate) mod assignments;
pub(crate) mod breakage;
pub(crate) mod commands;
pub(crate) mod deletions;
pub(crate) mod health;
pub(crate) mod leases;
pub(crate) mod permissions;
pub(crate) mod replacements;
pub(crate) mod rest;
pub(crate) mod rewrites;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::operator::checks::health::is_unhealthy;
use crate::operator::compare::end_state::{Difference, EndState, Kind};
use crate::operator::compare::hashes;
use crate::operator::compare::tolerance::Tolerance;
use crate::operator::state::fields::dotted;
use crate::operator::state::names::ADDRESS;
use crate::operator::state::objects::{OUTSIDE, without_group};
use crate::operator::state::pattern::Pattern;
use crate::search::{Basis, DETERMINISM, EFFECTS, Entry, Remedy, RunResult, Violation};
use crate::text::without_random;

pub(crate) const END_STATE: &str = "end-state";
pub(crate) const REST: &str = "rest";
pub(crate) const STORM: &str = "storm";
pub(crate) const DELETIONS: &str = "deletions";
pub(crate) const WRITTEN_ONCE: &str = "written-once";
pub(crate) const COMMANDS: &str = "commands";
pub(crate) const LEASES: &str = "leases";
pub(crate) const PERMISSIONS: &str = "permissions";
pub(crate) const EXITS: &str = "exits";
pub(crate) const ASSERTIONS: &str = "assertions";
pub(crate) const REQUESTS: &str = "requests";
pub(crate) const REACTION: &str = "reaction";
pub(crate) const ASSIGNMENTS: &str = "assignments";
pub(crate) const REPLACEMENTS: &str = "replacements";
pub(crate) const RELATIONS: &str = "relations";
pub(crate) const HEALTH: &str = "health";
pub(crate) const RACES: &str = "races";
/// The checks that a test can switch off, each with its rule for the manual.
pub const GENERAL: &[(&str, &str)] = &[
    (
        END_STATE,
        "Within `--timeout` (15 min) after the last fault, the objects and outside systems \
        equal those of the run without faults.",
    ),
    (
        RELATIONS,
        "Addresses, ids and other free values keep their relations: two holders have two values, a copy \
        equals its original, and an address is that of the same pod.",
    ),
    (
        REST,
        "After the faults, there are 30 s in which no compared field changes, and no object \
        changes more than twice a second.",
    ),
    (
        STORM,
        "After the faults, the operator does not keep repeating its writes more than 10 times \
        a second. A short burst is allowed.",
    ),
    (
        DELETIONS,
        "The operator deletes children of an existing owner no more often than without faults.",
    ),
    (WRITTEN_ONCE, "A value that the operator writes only once without faults is not overwritten."),
    (
        ASSIGNMENTS,
        "A living object keeps an assigned value, such as an address, as it does without faults.",
    ),
    (
        REPLACEMENTS,
        "The operator deletes each object that it always deletes after a step without faults.",
    ),
    (
        COMMANDS,
        "With `--image`, the operator executes each command in a pod that it executes without \
        faults.",
    ),
    (LEASES, "A replica writes nothing after it has lost its last lease."),
    (PERMISSIONS, "The roles of the installed manifests allow every request."),
    (EXITS, "The operator neither exits nor panics in the run without faults."),
    (
        ASSERTIONS,
        "No [assertion of a program](real-programs.md#assertions) fails. An operator that is a \
        function has none.",
    ),
    (REQUESTS, "The operator sends requests, and not all of them get status 404."),
    (REACTION, "With `--image`, the operator writes something after the workload has begun."),
    (
        HEALTH,
        "No pod with a program, and no custom resource of the operator, stays broken without faults.",
    ),
    (RACES, "Runs without faults with another seed or slower requests end equally healthy."),
    (EFFECTS, "At least one fault has an effect."),
    (DETERMINISM, "Two runs without faults are equal."),
];

/// Failures of the test's own parts.
pub(crate) const INSTALL: &str = "install";
pub(crate) const WORKLOAD: &str = "workload";

/// The number of differences that a report lists.
const DETAILS_MAX: usize = 8;
/// The number of patterns of one object, or of one resource, that a remedy lists before it uses a wider one.
const PATTERNS_MAX: usize = 4;
/// The number of fields of one object that a finding names. Beyond it, the list would change with every build.
const FIELDS_MAX: usize = 8;

/// Returns a violation about objects, or places of them. To ignore them is its remedy.
pub(crate) fn about<'a>(
    check: &str,
    title: impl Into<String>,
    mut details: Vec<String>,
    places: impl IntoIterator<Item = (&'a str, Option<&'a str>)>,
) -> Violation {
    if details.len() > DETAILS_MAX {
        let more = details.split_off(DETAILS_MAX - 1).len();
        details.push(format!("… and {more} more"));
    }
    let mut objects: BTreeMap<&str, BTreeSet<Option<&str>>> = BTreeMap::new();
    places.into_iter().for_each(|(key, place)| _ = objects.entry(key).or_default().insert(place));
    let mut collections: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
    for (key, places) in &objects {
        let collection = key.rsplit_once('/').map_or(*key, |(collection, _)| collection);
        let is_whole = places.contains(&None) || places.len() > PATTERNS_MAX;
        for place in places.iter().map(|place| place.filter(|it| !is_whole && !it.is_empty())) {
            collections.entry((collection, place)).or_default().insert(key);
        }
    }
    let mut patterns = BTreeSet::new();
    for ((collection, place), keys) in collections {
        match keys.len() > PATTERNS_MAX {
            true => _ = patterns.insert(Pattern::of(&format!("{collection}/*"), place)),
            false => patterns.extend(keys.iter().map(|key| Pattern::of(key, place))),
        }
    }
    Violation {
        symptoms: patterns.iter().map(|it| without_random(&format!("{check}: {it}"))).collect(),
        subjects: objects
            .keys()
            .map(|key| without_group(key).trim_start_matches(OUTSIDE).to_owned())
            .collect(),
        remedies: patterns.iter().map(|pattern| Remedy::Ignore(pattern.to_string())).collect(),
        basis: match check {
            END_STATE | WRITTEN_ONCE | ASSIGNMENTS => Basis::Value,
            DELETIONS | REPLACEMENTS => Basis::Object,
            _ => Basis::Check,
        },
        ..Violation::new(check, title, details)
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

/// Returns whether a difference is one of the check `relations`: only addresses differ, or a relation.
fn is_of_relations(difference: &Difference) -> bool {
    let is_address = |value: &serde_json::Value| {
        value.as_str().is_some_and(|it| {
            it.parse::<std::net::IpAddr>().is_ok()
                || (it.starts_with(&ADDRESS[..8]) && it.ends_with('>'))
        })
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
pub(crate) fn different_end(differences: &[Difference], timeout: Duration) -> Violation {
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
    let about = about(END_STATE, title, details, places);
    let basis = if differences.iter().any(is_of_object) { Basis::Object } else { about.basis };
    Violation { symptoms: symptoms(differences), basis, ..about }
}

/// Finds an exit or a panic in the run without faults.
pub(crate) fn find_exit(exits: &[(Duration, String)]) -> Option<Violation> {
    let (at, exit) = exits.first()?;
    let mut details = vec![format!("{:.3} s: {exit}", at.as_secs_f64())];
    if exit.contains("kubeconfig") || exit.contains("Infer") {
        details.push(
            "the tested function has to use the client that the test passes to it; `anatomy test` runs a \
             program that calls `Client::try_default()` unchanged"
                .to_owned(),
        );
    }
    let verb = if exit.contains("panicked") { "panics" } else { "exits" };
    Some(
        Violation::new(EXITS, format!("the program {verb} in the run without faults"), details)
            .skippable(true),
    )
}

/// Finds a program that has not used the cluster.
pub(crate) fn find_silence(run: &RunResult) -> Option<Violation> {
    let is_not_found = |entry: &&Entry| {
        entry.request().is_some_and(|it| it.api.is_some() && it.status == Some(404))
    };
    let title = match &Vec::from_iter(run.history.iter().filter(|it| it.request().is_some()))[..] {
        [] => "the program sends no request in the run without faults, so there is nothing to test",
        all if all.iter().all(is_not_found) => {
            "every request in the run without faults gets status 404, so there is nothing to test"
        }
        _ => return None,
    };
    Some(Violation::new(REQUESTS, title, run.warnings.iter().cloned().collect()).skippable(true))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remedy_has_the_narrowest_patterns_that_fit_on_a_line() {
        let keys: Vec<_> = (0..5).map(|number| format!("secrets/d/s{number}")).collect();
        let same_field = keys.iter().map(|key| (key.as_str(), Some("/data/port")));
        let many_fields = ["/a", "/b", "/c", "/d", "/e"].map(|place| ("pods/d/p", Some(place)));
        let places = same_field.chain(many_fields).chain([("jobs/d/j", Some("/spec/x"))]);
        let violation = about(END_STATE, "", vec![String::new(); 11], places);
        let line: String = violation.remedies.iter().map(ToString::to_string).collect();
        assert_eq!(
            line,
            r#".ignore("jobs/d/j:.spec.x").ignore("pods/d/p").ignore("secrets/d/*:.data.port")"#
        );
        assert_eq!(violation.details[7], "… and 4 more");
    }
}
