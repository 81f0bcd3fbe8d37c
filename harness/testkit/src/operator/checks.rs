//! The names of the general checks, and the violations of those that need no module of their own.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::end_state::{Difference, Kind};
use super::fields::dotted;
use super::objects::{OUTSIDE, without_group};
use super::pattern::Pattern;
use crate::search::{DETERMINISM, EFFECTS, Entry, Remedy, RunResult, Violation};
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
pub(crate) const REQUESTS: &str = "requests";
pub(crate) const REACTION: &str = "reaction";
/// The checks that a test can switch off, each with its rule for the manual.
pub const GENERAL: &[(&str, &str)] = &[
    (
        END_STATE,
        "Within `--timeout` (15 min) after the last fault, the objects and outside systems \
        equal those of the run without faults.",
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
        COMMANDS,
        "With `--image`, the operator executes each command in a pod that it executes without \
        faults.",
    ),
    (LEASES, "A replica writes nothing after it has lost its last lease."),
    (PERMISSIONS, "The roles of the installed manifests allow every request."),
    (EXITS, "The operator neither exits nor panics in the run without faults."),
    (REQUESTS, "The operator sends requests, and not all of them get status 404."),
    (REACTION, "With `--image`, the operator writes something after the workload has begun."),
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
        ..Violation::new(check, title, details)
    }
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
    let places = differences.iter().map(|difference| match &difference.kind {
        Kind::Field { place, .. } => (difference.group.as_str(), Some(place.as_str())),
        _ => (difference.group.as_str(), None),
    });
    let symptom = |difference: &Difference| {
        let group = &difference.group;
        let is_one_of_many =
            || differences.iter().filter(|it| it.group == *group).count() > FIELDS_MAX;
        without_random(&match &difference.kind {
            Kind::Missing(_) => format!("{group} is missing"),
            Kind::Extra => format!("{group} should not exist"),
            Kind::Field { place, .. } if place.is_empty() || is_one_of_many() => {
                format!("{group} differs")
            }
            Kind::Field { place, .. } => format!("{group}: {} differs", dotted(place)),
        })
    };
    let details = differences.iter().map(ToString::to_string).collect();
    Violation {
        symptoms: differences.iter().map(symptom).collect(),
        ..about(END_STATE, title, details, places)
    }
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
