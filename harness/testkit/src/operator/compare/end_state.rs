//! The comparison of the objects at the end of two runs.
//!
//! A fault changes when things happen, and therefore times, versions and [`names`](crate::operator::state::names). Objects with
//! generated names form a group, and are compared by their number and content. What the program chooses freely is
//! compared up to a [`renaming`].

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use apimachinery::items;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::renaming::{self, Choices, Reading, Shape};
use super::tolerance::Tolerance;
use crate::operator::inject::interference::BROKEN_GROUP;
use crate::operator::state::conditions::is_unhealthy;
use crate::operator::state::fields::{Fields, are_equivalent, changed, dotted, flatten};
use crate::operator::state::mirror::{Change, Mirror, is_report};
use crate::operator::state::names::{Names, addresses_of};
use crate::operator::state::objects::{Objects, Stored};

/// The number of characters of a value that a report shows.
const VALUE_MAX: usize = 200;

/// The compared fields of each object, by group.
pub(crate) type Groups = BTreeMap<String, Vec<Fields>>;

/// The objects of a cluster at rest.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(from = "Written", into = "Written")]
pub(crate) struct EndState {
    pub objects: Objects,
    /// The objects that were deleted during the run.
    pub deleted: Vec<(String, Arc<Stored>)>,
    /// The last revision before the start of the program.
    start: i64,
}

/// An [`EndState`] in a cache: each object with its key and its revision.
#[derive(Deserialize, Serialize)]
struct Written {
    objects: Vec<(String, Option<i64>, Value)>,
    deleted: Vec<(String, Option<i64>, Value)>,
    start: i64,
}

impl From<EndState> for Written {
    fn from(EndState { objects, deleted, start }: EndState) -> Self {
        let row = |(key, it): (String, Arc<Stored>)| (key, it.revision, it.value().clone());
        let objects = objects.stored.into_iter().map(row).collect();
        Written { objects, deleted: deleted.into_iter().map(row).collect(), start }
    }
}

impl From<Written> for EndState {
    fn from(Written { objects, deleted, start }: Written) -> Self {
        let row = |(key, revision, value)| (key, Stored::of_value(value, revision));
        let objects = Objects { stored: objects.into_iter().map(row).collect() };
        EndState { objects, deleted: deleted.into_iter().map(row).collect(), start }
    }
}

/// An object or a field that is not as expected.
#[derive(Clone, Debug)]
pub(crate) struct Difference {
    pub group: String,
    /// The number of the object in its group, from 0.
    number: usize,
    pub kind: Kind,
}

#[derive(Clone, Debug)]
pub(crate) enum Kind {
    Missing(Fields),
    Extra,
    /// A field that does not exist has no values.
    Field {
        place: String,
        actual: Vec<Value>,
        expected: Vec<Value>,
    },
    /// A free value that has lost its relation to another one. The text has the value and the relation.
    Relation {
        shape: Shape,
        place: String,
        text: String,
    },
}

impl Difference {
    pub fn new(group: &str, kind: Kind) -> Self {
        Difference { group: group.to_owned(), number: 0, kind }
    }

    /// Returns the place, unless the whole object differs.
    pub fn place(&self) -> Option<&str> {
        match &self.kind {
            Kind::Field { place, .. } | Kind::Relation { place, .. } => Some(place),
            Kind::Missing(_) | Kind::Extra => None,
        }
    }

    /// Returns the same field of all objects in its collection.
    pub fn kin(&self) -> Option<Shape> {
        Some(renaming::kin(&self.group, self.place()?))
    }

    /// Returns whether it is in a status or an annotation.
    pub fn is_of_notes(&self) -> bool {
        self.place()
            .is_some_and(|it| it.starts_with("/status/") || it.contains("/metadata/annotations/"))
    }

    /// Returns whether the actual value is unhealthy.
    pub fn is_unhealthy(&self) -> bool {
        matches!(&self.kind, Kind::Field { place, actual, .. } if actual.iter().any(|it| is_unhealthy(place, it)))
    }

    /// Names what differs.
    pub fn site(&self) -> String {
        match self.place() {
            Some(place) => format!("{}:{}", self.group, dotted(place)),
            None => format!("the name of {}", self.group),
        }
    }
}

/// Returns whether a difference is one of an annotation or a status. The revision of a pod follows from annotations.
pub(crate) fn is_remark(difference: &Difference) -> bool {
    matches!(&difference.kind, Kind::Field { place, .. } if difference.is_of_notes()
        || place == "/metadata/labels/controller-revision-hash")
}

impl EndState {
    pub fn of(mirror: &Mirror) -> Self {
        let deleted = mirror.changes.iter().filter(|change| change.after.is_none());
        EndState {
            objects: mirror.objects.clone(),
            deleted: deleted.map(|change| (change.key.clone(), change.object().clone())).collect(),
            start: mirror.start.unwrap_or_default(),
        }
    }

    /// Returns the state at an earlier time of the run with these changes.
    pub fn rewound(&self, changes: &[Change], time: Duration) -> Self {
        let (earlier, later) = changes.split_at(changes.partition_point(|it| it.at < time));
        let mut state = self.clone();
        for change in later.iter().rev() {
            match &change.before {
                Some(before) => state.objects.stored.insert(change.key.clone(), before.clone()),
                None => state.objects.stored.remove(&change.key),
            };
        }
        state.deleted.truncate(earlier.iter().filter(|it| it.after.is_none()).count());
        state
    }

    /// Returns the objects that the run has written, by group.
    pub fn by_group(&self, tolerance: &Tolerance) -> BTreeMap<String, Vec<&Value>> {
        let (names, mut groups) = (self.names(tolerance), BTreeMap::<_, Vec<_>>::new());
        for (key, it) in self.written() {
            groups
                .entry(names.replace(&tolerance.stable_key(key, it.value())))
                .or_default()
                .push(it.value());
        }
        groups
    }

    /// Returns the relations between free values that `expected` has and this state lacks.
    pub fn broken_relations(&self, expected: &EndState, tolerance: &Tolerance) -> Vec<Difference> {
        let (actual, wanted) = (self.read(expected, tolerance), expected.read(self, tolerance));
        renaming::broken_relations(&actual.1, &wanted.1, &tolerance.loose)
    }

    /// Returns whether an object exists and was not written after the start of the program.
    fn is_initial(&self, key: &str) -> bool {
        self.objects.stored.get(key).and_then(|it| it.revision).is_some_and(|it| it <= self.start)
    }

    /// Returns the objects that the run has written, apart from reports.
    pub fn written(&self) -> impl Iterator<Item = (&String, &Arc<Stored>)> {
        self.objects.stored.iter().filter(|(key, _)| !is_report(key) && !self.is_initial(key))
    }

    /// Returns the installed objects that have the name of an owner. To decode all others would take long.
    fn initial_owners(&self) -> impl Iterator<Item = (&String, &Arc<Stored>)> {
        let owners =
            self.written().flat_map(|it| items(&it.1.value()["metadata"]["ownerReferences"]));
        let names: BTreeSet<_> = owners.filter_map(|it| it["name"].as_str()).collect();
        self.objects.stored.iter().filter(move |(key, _)| {
            key.rsplit('/').next().is_some_and(|it| names.contains(it)) && self.is_initial(key)
        })
    }

    /// Returns the replacements for the uids and generated names of this run.
    pub fn names(&self, tolerance: &Tolerance) -> Names {
        self.collect_names(tolerance, true)
    }

    /// As [`EndState::names`], for the values of earlier writes: a later deletion does not change them.
    pub fn names_in_writes(&self, tolerance: &Tolerance) -> Names {
        self.collect_names(tolerance, false)
    }

    fn collect_names(&self, tolerance: &Tolerance, marks_deleted: bool) -> Names {
        let deleted = self.deleted.iter().map(|(key, stored)| (key, stored, !marks_deleted));
        let existing = self.written().chain(self.initial_owners());
        let all = deleted.chain(existing.map(|(key, stored)| (key, stored, true)));
        let mut names =
            Names::new(all.map(|(key, it, exists)| {
                (tolerance.stable_key(key, it.value()), it.value(), exists)
            }));
        names.date = tolerance.date.map(harness_env::WallTime);
        // An address can pass from a pod that has ended to another one, and a pod can have that of its node.
        let deleted = self.deleted.iter().map(|(key, stored)| (key, stored, "deleted "));
        let holders = deleted.chain(self.objects.stored.iter().map(|(key, it)| (key, it, "")));
        let mut holders = Vec::from_iter(holders.flat_map(|(key, stored, state)| {
            addresses_of(key, stored).into_iter().map(move |it| (it, key, stored.value(), state))
        }));
        holders.sort_by_key(|(_, key, object, state)| {
            (key.starts_with("nodes/"), state.is_empty(), object["status"]["phase"] == "Running")
        });
        for (address, key, object, state) in holders {
            let holder = format!("{state}{}", tolerance.stable_key(key, object));
            let counts = marks_deleted && !key.starts_with("nodes/");
            names.add_address(address, counts.then_some(&holder));
        }
        names
    }

    /// Returns the compared fields of each object by group, without objects that neither run has written.
    pub fn groups(&self, other: &EndState, tolerance: &Tolerance) -> Groups {
        self.read(other, tolerance).0
    }

    /// Returns the groups, and the free values that they hide.
    pub fn read(&self, other: &EndState, tolerance: &Tolerance) -> Reading {
        let names = self.names(tolerance);
        let (mut groups, mut choices) = (Groups::new(), Choices::new());
        for (key, stored) in &self.objects.stored {
            if is_report(key)
                || (self.is_initial(key) && other.is_initial(key))
                || is_history(key, stored.value())
            {
                continue;
            }
            let group = names.replace(&tolerance.stable_key(key, stored.value()));
            if !tolerance.ignores_object(key) && !tolerance.ignores_object(&group) {
                let fields = flatten(key, stored.value(), &names);
                let fields = tolerance.separate(key, &group, fields, &mut choices);
                groups.entry(group).or_default().push(fields);
            }
        }
        (groups, choices)
    }

    /// Returns how this state differs from `expected`. Relations count only if nothing else differs.
    pub fn differences(&self, expected: &EndState, tolerance: &Tolerance) -> Vec<Difference> {
        let (actual, wanted) = (self.read(expected, tolerance), expected.read(self, tolerance));
        let mut differences = compare_groups(&actual.0, &wanted.0, tolerance);
        for (prefix, members) in renaming::series(&wanted.0) {
            if !differences.is_empty() && tolerance.interchangeable.contains(prefix) {
                renaming::exchange_members(&members, &mut differences, [&actual, &wanted]);
            }
        }
        if !tolerance.movable.is_empty() {
            let moved = &renaming::moved(&differences) & &tolerance.movable;
            differences.retain(|it| it.kin().is_none_or(|it| !moved.contains(&it)));
        }
        match differences.is_empty() {
            true => renaming::broken_relations(&actual.1, &wanted.1, &tolerance.loose),
            false => differences,
        }
    }
}

/// Returns the differences of two states in which every member has to keep its role.
pub(crate) fn compare_groups(
    actual: &Groups,
    wanted: &Groups,
    tolerance: &Tolerance,
) -> Vec<Difference> {
    let mut differences = Vec::new();
    for group in BTreeSet::from_iter(actual.keys().chain(wanted.keys())) {
        let [mut actual, mut wanted] =
            [actual, wanted].map(|it| Vec::from_iter(it.get(group).into_iter().flatten()));
        let count = wanted.len();
        wanted.retain(|wanted| {
            let same = actual.iter().position(|actual| compare(actual, wanted).next().is_none());
            same.map(|index| actual.swap_remove(index)).is_none()
        });
        let matched = count - wanted.len();
        for index in 0..actual.len().max(wanted.len()) {
            let kinds = match (actual.get(index), wanted.get(index)) {
                (Some(actual), Some(wanted)) => compare(actual, wanted).collect(),
                (None, _) if tolerance.optional.contains(group) => Vec::new(),
                (None, Some(wanted)) => vec![Kind::Missing(Fields::clone(wanted))],
                _ => vec![Kind::Extra],
            };
            let difference =
                |kind| Difference { number: matched + index, ..Difference::new(group, kind) };
            differences.extend(kinds.into_iter().map(difference));
        }
    }
    differences
}

/// Returns whether the cluster keeps an object for its own purposes: an earlier revision of a Deployment, which a
/// program skips if it sees only the later spec, or an object that appears when a client first reads it, such as a
/// built-in role.
fn is_history(key: &str, object: &Value) -> bool {
    let meta = &object["metadata"];
    let is_old_revision = key.starts_with("replicasets/")
        && meta["ownerReferences"][0]["kind"] == "Deployment"
        && object["spec"]["replicas"] == 0;
    is_old_revision
        || (key.contains("apiservices/") && object["spec"]["group"] == BROKEN_GROUP)
        || mini_apiserver::rbac::is_builtin(object)
        || mini_apiserver::current::apiserver::is_derived(object)
}

fn compare<'a>(actual: &'a Fields, expected: &'a Fields) -> impl Iterator<Item = Kind> + 'a {
    changed(expected, actual).filter_map(move |place| {
        let [actual, expected] =
            [actual, expected].map(|it| it.get(place).cloned().unwrap_or_default());
        let is_same = are_equivalent(place, &actual, &expected);
        (!is_same).then(|| Kind::Field { place: place.clone(), actual, expected })
    })
}

/// Returns the values of a place for a report.
pub(crate) fn describe(values: &[Value]) -> String {
    let text = match values {
        [] => "nothing".to_owned(),
        [value] => value.to_string(),
        values => Value::from(values).to_string(),
    };
    match text.char_indices().nth(VALUE_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// Describes the lines that only one of two files has. A report would cut off the whole files.
fn differing_lines(actual: &[Value], expected: &[Value]) -> Option<[String; 2]> {
    let ([Value::String(one)], [Value::String(two)]) = (actual, expected) else { return None };
    let [one, two] = [one, two].map(|it| BTreeSet::from_iter(it.lines()));
    let own = |lines: BTreeSet<&str>| match lines.is_empty() {
        true => "[]".to_owned(),
        false => describe(&Vec::from_iter(lines.into_iter().map(Value::from))),
    };
    (one != two && !one.is_disjoint(&two)).then(|| [&one - &two, &two - &one].map(own))
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.group)?;
        if self.number > 0 {
            write!(f, " ({})", self.number + 1)?;
        }
        match &self.kind {
            Kind::Missing(_) => f.write_str(" is missing"),
            Kind::Extra => f.write_str(" should not exist"),
            Kind::Relation { place, text, .. } => write!(f, ": {} is {text}", dotted(place)),
            Kind::Field { place, actual, expected } => {
                if let Some([new, old]) = differing_lines(actual, expected) {
                    return write!(f, ": {} has the lines {new}, expected {old}", dotted(place));
                }
                let actual =
                    if actual.is_empty() { "missing".to_owned() } else { describe(actual) };
                // The state of an outside system can be a single value or a list.
                let place =
                    if place.is_empty() { String::new() } else { format!(": {}", dotted(place)) };
                write!(f, "{place} is {actual}, expected {}", describe(expected))
            }
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::json;

    use super::*;

    /// Returns the state with these objects, all of which a run has written.
    pub fn state(objects: impl IntoIterator<Item = (String, Value)>) -> EndState {
        let stored =
            objects.into_iter().map(|(key, value)| (key, Stored::of_value(value, Some(1))));
        EndState { objects: Objects { stored: stored.collect() }, ..EndState::default() }
    }

    pub fn lines(actual: &EndState, expected: &EndState, tolerance: &Tolerance) -> Vec<String> {
        actual.differences(expected, tolerance).iter().map(ToString::to_string).collect()
    }

    fn uid(number: u8) -> String {
        format!("00000000-0000-0000-0000-0000000000{number:02}")
    }

    /// A pod of the owner with the uid `owner`. The random part of its name has five characters.
    fn pod(suffix: &str, owner: u8, phase: &str) -> (String, Value) {
        let name = format!("web-{suffix}");
        let volume = format!("kube-api-access-{suffix}");
        let number = suffix.as_bytes()[0] % 10 + 10;
        let value = json!({
            "metadata": {
                "name": name, "generateName": "web-", "uid": uid(number),
                "creationTimestamp": "2017-10-27T14:10:00Z",
                "ownerReferences": [{ "uid": uid(owner) }],
            },
            "spec": {
                "nodeName": format!("node-{number}"),
                "volumes": [{ "name": volume }],
                "containers": [{ "volumeMounts": [{ "name": volume }] }],
            },
            "status": { "phase": phase, "podIP": format!("10.0.0.{number}") },
        });
        (format!("pods/default/{name}"), value)
    }

    fn owner(number: u8) -> (String, Value) {
        let meta = json!({ "name": "web", "uid": uid(number), "generation": number });
        let conditions = json!([{ "type": "Ready", "observedGeneration": number }]);
        let value = json!({ "metadata": meta, "status": { "conditions": conditions } });
        ("replicasets/default/web".to_owned(), value)
    }

    /// The endpoints of two pods, in the order of their names.
    fn endpoints(mut suffixes: [&str; 2]) -> (String, Value) {
        suffixes.sort_unstable();
        let targets = suffixes.map(|suffix| json!({ "name": format!("web-{suffix}") }));
        let value = json!({ "metadata": { "name": "web", "uid": uid(9) }, "endpoints": targets });
        ("endpoints/default/web".to_owned(), value)
    }

    /// The volume of a claim.
    fn volume(claim: u8) -> [(String, Value); 2] {
        let name = format!("pvc-{}", uid(claim));
        let claimed = json!({
            "metadata": { "name": "data", "uid": uid(claim) }, "spec": { "volumeName": name },
        });
        let value = json!({ "metadata": { "name": name, "uid": uid(claim + 1) } });
        [
            ("persistentvolumeclaims/default/data".to_owned(), claimed),
            (format!("persistentvolumes/{name}"), value),
        ]
    }

    #[test]
    fn states_are_equal_despite_other_names_uids_addresses_and_nodes() {
        let cluster = |number, running, pending| {
            let pods = [pod(running, number, "Running"), pod(pending, number, "Pending")];
            let others = [owner(number), endpoints([running, pending])];
            state(pods.into_iter().chain(others).chain(volume(number + 1)))
        };
        // The names of the pods have another order.
        let (one, two) = (cluster(1, "abcde", "bcdef"), cluster(4, "zzzzz", "yyyyy"));
        assert_eq!(lines(&two, &one, &Tolerance::default()), [""; 0]);
        assert_eq!(one.groups(&two, &Tolerance::default())["pods/default/web-*"].len(), 2);
    }

    #[test]
    fn collisions_and_annotations_do_not_change_the_names_of_a_deployment() {
        let cluster = |collisions, note: &str| {
            let meta = json!({ "labels": { "app": "web" }, "annotations": { "note": note } });
            let mut template = json!({ "metadata": meta, "spec": {} });
            let hash = apimachinery::template_hash::of_template(&template, collisions);
            template["metadata"]["labels"]["pod-template-hash"] = hash.clone().into();
            let name = format!("web-{hash}");
            let pod =
                json!({ "name": format!("{name}-abcde"), "generateName": format!("{name}-") });
            state([
                (
                    "deployments/d/web".to_owned(),
                    json!({ "status": { "collisionCount": collisions } }),
                ),
                (format!("replicasets/d/{name}"), json!({ "spec": { "template": template } })),
                (format!("pods/d/{name}-abcde"), json!({ "metadata": pod })),
            ])
        };
        let expected = cluster(None, "2017-01-01T00:00:01Z");
        let differences = |actual| lines(&actual, &expected, &Tolerance::default());
        assert_eq!(differences(cluster(Some(1), "2017-01-01T00:00:01Z")), [""; 0]);
        assert_eq!(differences(cluster(None, "2017-01-01T00:00:02Z")), [""; 0]);
        let [line] = &differences(cluster(None, "other"))[..] else { panic!("one difference") };
        assert!(line.contains(".annotations.note is \"other\""), "{line}");
    }

    #[test]
    fn uid_of_an_installed_owner_is_replaced_too() {
        let cluster = |number| {
            let reference = json!({ "name": "web", "uid": uid(number) });
            let child = json!({ "metadata": { "ownerReferences": [reference] } });
            let mut state = state([("endpointslices/default/s".to_owned(), child)]);
            let (key, owner) = owner(number);
            state.objects.stored.insert(key, Stored::of_value(owner, Some(0)));
            state
        };
        assert_eq!(lines(&cluster(1), &cluster(2), &Tolerance::default()), [""; 0]);
    }

    #[test]
    fn numbered_pods_keep_their_names() {
        let meta = json!({ "name": "db-0", "generateName": "db-" });
        let expected = state([("pods/default/db-0".to_owned(), json!({ "metadata": meta }))]);
        assert_eq!(
            lines(&state([]), &expected, &Tolerance::default()),
            ["pods/default/db-0 is missing"]
        );
    }

    #[test]
    fn differences_name_object_and_field_unless_they_are_ignored() {
        let expected = state([owner(1), pod("abcde", 1, "Running")]);
        let actual = state([pod("abcde", 1, "Pending")]);
        let found = lines(&actual, &expected, &Tolerance::default());
        assert_eq!(found.len(), 3, "{found:?}");
        assert!(found[0].contains(".ownerReferences.uid is"), "{found:?}");
        assert_eq!(
            found[1],
            r#"pods/default/web-*: .status.phase is "Pending", expected "Running""#
        );
        assert_eq!(found[2], "replicasets/default/web is missing");
        let ignored = ["replicasets", ".metadata"].map(|it| it.parse().expect("a pattern")).into();
        assert_eq!(
            lines(&actual, &expected, &Tolerance { ignored, ..Tolerance::default() }),
            found[1..2]
        );
    }
}
