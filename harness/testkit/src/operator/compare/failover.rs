//! Compares the end state after the loss of a member with the baseline, up to a renaming of the members.
//!
//! A member is a name that ends in a number or a single letter, such as `db-2`, with all objects named after it.
//! If there are none, pods with the same images are members too, such as `db-east` and `db-west`. So are two
//! workloads with any names, if a Service has [moved](super::moved_services) from one to the other.
//! Successors may replace lost members, and members may pass on their roles. Each field has to follow either the
//! members or their roles, in all members alike, so two leaders or none remain a difference.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::end_state::{Difference, EndState, Groups, Kind, compare_groups};
use super::moved_services::{self, MovedService};
use super::renaming::{MEMBERS_MAX, collection};
use super::texts::ANY;
use super::tolerance::Tolerance;
use super::{hashes, history};
use crate::operator::state::fields::{Fields, integer, mentions, text};
use crate::operator::state::objects::without_group;
use crate::text::without_random;

/// Words in the names of numbers that are amounts, and so never identify a member.
const AMOUNTS: [&str; 6] = ["replicas", "ready", "available", "count", "size", "total"];
/// Words in the names of numbers that count failovers.
const COUNTERS: [&str; 5] = ["failover", "switchover", "promotion", "election", "timeline"];
const WORKLOADS: [&str; 4] = ["pods/", "statefulsets/", "deployments/", "replicasets/"];

/// What the faults of a run have removed.
pub(crate) struct Loss<'a> {
    /// The deleted children, as moments name them.
    pub children: Vec<&'a str>,
    /// The largest number of members that can be lost.
    pub count: usize,
    /// False for a spec change, where `web-blue` in place of `web-green` is more likely a stale setting.
    pub is_fault: bool,
}

pub(crate) struct Failover {
    pub description: String,
    /// The differences that it does not explain.
    pub differences: Vec<Difference>,
}

/// The members whose names share a stem: their ids in the baseline, and the counterpart of each in the run.
#[derive(Clone)]
struct Series {
    stem: String,
    before: Vec<String>,
    after: Vec<String>,
}

/// Returns the position of an id in its sequence.
fn rank(id: &str) -> i64 {
    id.parse().unwrap_or_else(|_| id.bytes().map(i64::from).sum())
}

impl Series {
    /// Pairs each survivor with itself, and each lost member with a successor, which needs a higher id.
    fn new(stem: String, ids: [BTreeSet<String>; 2]) -> Option<Self> {
        let [mut before, mut new] = [ids[0].clone(), &ids[1] - &ids[0]].map(Vec::from_iter);
        before.sort_by_key(|it| rank(it));
        new.sort_by_key(|it| rank(it));
        let last = rank(before.last().filter(|_| ids[0].len() == ids[1].len())?);
        let mut new = new.into_iter().filter(|it| rank(it) > last);
        let after = before.iter().map(|it| ids[1].get(it).cloned().or_else(|| new.next()));
        Some(Series { after: after.collect::<Option<_>>()?, stem, before })
    }

    fn moves(&self) -> impl Iterator<Item = (&String, &String)> {
        self.before.iter().zip(&self.after).filter(|(old, new)| old != new)
    }

    /// Returns whether a workload is named after one of the members.
    fn has(&self, workload: &str) -> bool {
        let rest = |id: &String| workload.strip_prefix(&self.stem)?.strip_prefix(id.as_str());
        let mut rests = self.before.iter().chain(&self.after).filter_map(rest);
        rests.any(|rest| !rest.starts_with(char::is_alphanumeric))
    }

    /// Returns by how much the highest id has grown.
    fn growth(&self) -> i64 {
        let [old, new] =
            [&self.before, &self.after].map(|all| all.iter().map(|it| rank(it)).max().unwrap_or(0));
        new - old
    }

    /// Returns the other assignments of roles: two members swap them, or all pass them on.
    fn reassignments(&self) -> Vec<Series> {
        let with = |change: &dyn Fn(&mut [String])| {
            let mut other = self.clone();
            change(&mut other.after);
            other
        };
        let mut all = Vec::new();
        for one in 1..self.after.len().min(MEMBERS_MAX) {
            all.extend((0..one).map(|two| with(&|it| it.swap(one, two))));
            all.push(with(&|it| it.rotate_left(one)));
        }
        all
    }
}

/// Returns each way to read the start of a name as a stem and an id.
fn readings(name: &str) -> impl Iterator<Item = (&str, &str)> {
    let ends = name.match_indices(['-', '.']).map(|(end, _)| end).chain([name.len()]);
    ends.filter_map(|end| {
        let head = &name[..end];
        let lettered =
            head.strip_suffix(|c: char| c.is_ascii_lowercase()).filter(|it| it.ends_with('-'));
        let stem = lettered.unwrap_or(head.trim_end_matches(|c: char| c.is_ascii_digit()));
        (!stem.is_empty() && stem.len() < end).then(|| head.split_at(stem.len()))
    })
}

/// Finds the series of pods, that of a deleted child, and those that were renumbered along with them.
fn find_series(states: [&Groups; 2], loss: &Loss<'_>) -> Vec<Series> {
    let mut ids = BTreeMap::<_, [BTreeSet<String>; 2]>::new();
    for (side, groups) in states.into_iter().enumerate() {
        for group in groups.keys().filter(|it| !it.contains('<')) {
            for (stem, id) in readings(&without_random(group.rsplit('/').next().unwrap_or(group))) {
                ids.entry((collection(group), stem.to_owned())).or_default()[side]
                    .insert(id.to_owned());
            }
        }
    }
    let all = ids
        .into_iter()
        .filter_map(|((collection, stem), ids)| Some((collection, Series::new(stem, ids)?)));
    let all = all.filter(|(_, it)| {
        it.moves().count() <= loss.count && (it.before.len() > 1 || it.growth() > 0)
    });
    let (struck, others): (Vec<_>, Vec<_>) = all.partition(|(collection, series)| {
        let prefix = format!("{}/{}", without_group(collection), series.stem);
        let deletions = loss.children.iter().filter(|it| it.starts_with(&prefix)).count() as i64;
        // Children that count from 0 are shards or replicas, which keep their numbers.
        collection.starts_with("pods/")
            || (series.before[0] != "0" && (1..=deletions).contains(&series.growth()))
    });
    let follows = |series: &Series| {
        series.growth() > 0 && struck.iter().any(|(_, it)| it.moves().eq(series.moves()))
    };
    let all = struck.iter().chain(others.iter().filter(|(_, it)| follows(it))).map(|(_, it)| it);
    let mut found = Vec::<Series>::new();
    for series in all {
        // `data-db-1` is already named after `db-1`.
        let is_covered = |it: &Series| {
            it.stem == series.stem
                || (it.moves().eq(series.moves())
                    && series.stem.ends_with(&format!("-{}", it.stem)))
        };
        if !found.iter().any(is_covered) {
            found.push(series.clone());
        }
    }
    if found.is_empty() && loss.is_fault { named_series(states[0]) } else { found }
}

/// Finds pods that run the same images and whose names differ in one word. They can swap roles, but have no successors.
fn named_series(baseline: &Groups) -> Vec<Series> {
    let mut ids = BTreeMap::<_, BTreeSet<String>>::new();
    for (group, objects) in baseline.iter().filter(|it| it.0.starts_with("pods/")) {
        let fields = objects.iter().flatten();
        let images = fields.filter(|it| it.0.starts_with("/spec/") && it.0.ends_with("/image"));
        let images = BTreeSet::from_iter(images.flat_map(|it| it.1).map(text));
        let name = without_random(group.rsplit('/').next().unwrap_or(group));
        for (dash, _) in name.match_indices('-') {
            let (stem, rest) = name.split_at(dash + 1);
            let (id, suffix) = rest.split_once('-').unwrap_or((rest, ""));
            if id.contains(char::is_alphabetic) {
                let key = (stem.to_owned(), suffix.to_owned(), collection(group), images.clone());
                ids.entry(key).or_default().insert(id.to_owned());
            }
        }
    }
    let several = ids.into_iter().filter(|it| it.1.len() > 1);
    several.filter_map(|((stem, ..), ids)| Series::new(stem, [ids.clone(), ids])).collect()
}

/// Member names and their replacements.
struct Renaming(BTreeMap<String, String>);

impl Renaming {
    /// `pick` gets the two ids of each member, and returns the ids to replace, with their replacements.
    fn new<'a, I>(all: &'a [Series], pick: impl Fn(&'a str, &'a str) -> I) -> Self
    where
        I: IntoIterator<Item = (&'a str, &'a str)>,
    {
        let mut names = BTreeMap::new();
        for Series { stem, before, after } in all {
            let pairs = before.iter().zip(after).flat_map(|(old, new)| pick(old, new));
            names.extend(pairs.map(|(old, new)| (format!("{stem}{old}"), format!("{stem}{new}"))));
        }
        Renaming(names)
    }

    /// Returns `None` if the text names no member. Hashes beside a member's name depend on it, and are removed.
    fn find(&self, mut text: &str) -> Option<String> {
        let (mut result, mut is_found) = (String::new(), false);
        while let Some(word) = text.split_inclusive(|c: char| !c.is_alphanumeric()).next() {
            let found = self.0.iter().rev().find_map(|(old, new)| {
                let rest = text.strip_prefix(old.as_str())?;
                (!rest.starts_with(char::is_alphanumeric)).then_some((new.as_str(), rest))
            });
            is_found |= found.is_some();
            let (new, rest) = found.unwrap_or_else(|| text.split_at(word.len()));
            result += new;
            text = rest;
        }
        is_found.then(|| without_random(&result))
    }

    fn text(&self, text: &str) -> String {
        self.find(text).unwrap_or_else(|| text.to_owned())
    }

    fn groups(&self, groups: &Groups) -> Groups {
        let value = |it: &Value| it.as_str().map_or_else(|| it.clone(), |it| self.text(it).into());
        let object = |fields: &Fields| {
            let mut renamed = Fields::new();
            for (place, values) in fields {
                let all = renamed.entry(self.text(place)).or_default();
                all.extend(values.iter().map(value));
                all.sort_by_cached_key(Value::to_string);
            }
            renamed
        };
        let mut renamed = Groups::new();
        for (group, objects) in groups {
            renamed.entry(self.text(group)).or_default().extend(objects.iter().map(object));
        }
        renamed
    }
}

/// Returns whether two lists of values differ only in numbers, each pair of which `fits` accepts.
fn differ_in_numbers(
    expected: &[Value],
    actual: &[Value],
    fits: impl Fn(i64, i64) -> bool,
) -> bool {
    let [old, new] = [(expected, actual), (actual, expected)].map(|(own, other)| {
        Vec::from_iter(own.iter().filter(|it| !other.contains(it)).map(text)).join(" ")
    });
    let [one, two] = [&old, &new].map(|it| {
        Vec::from_iter(
            it.split(|c: char| !c.is_ascii_digit()).filter_map(|it| it.parse::<i64>().ok()),
        )
    });
    (expected.len(), one.len()) == (actual.len(), two.len())
        && !one.is_empty()
        && old.replace(char::is_numeric, "") == new.replace(char::is_numeric, "")
        && one.into_iter().zip(two).all(|(old, new)| old == new || fits(old, new))
}

struct Comparison<'a> {
    actual: Groups,
    expected: Groups,
    tolerance: &'a Tolerance,
    /// The series in which every survivor keeps its role.
    succession: &'a [Series],
    /// Gives all members of a series one name.
    anonymous: Renaming,
    /// The baseline with those names, so that each group has the objects of all members.
    peers: Groups,
}

impl Comparison<'_> {
    fn differences(&self, roles: &[Series]) -> Vec<Difference> {
        let renamed = Renaming::new(roles, |old, new| [(old, new)]).groups(&self.expected);
        compare_groups(&self.actual, &renamed, self.tolerance)
    }

    /// Returns what the same field of all members has in common.
    fn class(&self, it: &Difference) -> (String, String) {
        (self.anonymous.text(&it.group), self.anonymous.text(it.place().unwrap_or_default()))
    }

    /// Returns whether a difference is a consequence of the failover.
    fn is_consequence(
        &self,
        difference: &Difference,
        roles: &[Series],
        has_new_roles: bool,
    ) -> bool {
        let group = &difference.group;
        let lost = Renaming::new(self.succession, |old, new| (old != new).then_some((old, old)));
        let Kind::Field { place, actual, expected } = &difference.kind else {
            return matches!(difference.kind, Kind::Extra)
                && group.starts_with("persistentvolume")
                && lost.find(group).is_some();
        };
        let moved = Renaming::new(roles, |old, new| (old != new).then_some((new, new)));
        let is_moved = moved.find(group).or_else(|| moved.find(place)).is_some();
        // The baseline cannot know the random values and hashes of another member.
        let is_free = actual.len() == expected.len()
            && (expected.iter().chain(actual).any(|it| text(it).contains(ANY))
                || hashes::is_hash(difference));
        // A promoted replica keeps part of a replica's template, and can gain a hook or a flag. What all members have
        // in common must stay.
        let is_role_specific = || {
            let (class, field) = self.class(difference);
            let peers = self.peers.get(&class).map_or(&[][..], Vec::as_slice);
            let is_addition = (place.starts_with("/spec/")
                || place.starts_with("/metadata/annotations/"))
                && expected.iter().all(|it| actual.contains(it));
            WORKLOADS.iter().any(|it| group.starts_with(it))
                && !place.contains("/metadata/labels/")
                && (is_addition
                    || peers.windows(2).any(|it| it[0].get(&field) != it[1].get(&field)))
        };
        let is_id = |old, new| {
            let mut moves = roles.iter().chain(self.succession).flat_map(Series::moves);
            !mentions(place, &AMOUNTS) && moves.any(|it| (rank(it.0), rank(it.1)) == (old, new))
        };
        let has_grown = |old: i64, new: i64| {
            let fits = |it: &Series| {
                (1..=it.growth()).contains(&(new - old)) && old >= rank(&it.before[0])
            };
            !place.starts_with("/spec") && self.succession.iter().any(fits)
        };
        let is_counter = difference.is_of_notes()
            && mentions(place, &COUNTERS)
            && actual.iter().all(|it| integer(it).is_some());
        // An endpoint has a host name only in the Service that its pod was created for.
        let is_host_name = group.starts_with("endpoints") && place.ends_with("/hostname");
        let names_lost = actual.iter().any(|it| lost.find(&text(it)).is_some());
        !difference.is_unhealthy()
            && (is_counter
                || is_host_name
                || history::is_record(difference)
                || (is_moved && (is_free || (has_new_roles && is_role_specific())))
                || (!names_lost
                    && differ_in_numbers(expected, actual, |old, new| {
                        is_id(old, new) || has_grown(old, new)
                    })))
    }
}

/// Returns the failover that explains most of an end state; `None` if no member was replaced and no role has moved.
pub(crate) fn find(
    end: &EndState,
    baseline: &EndState,
    tolerance: &Tolerance,
    loss: &Loss<'_>,
) -> Option<Failover> {
    let (actual, expected) = (end.groups(baseline, tolerance), baseline.groups(end, tolerance));
    let mut succession = find_series([&expected, &actual], loss);
    let mut moved =
        if loss.is_fault { moved_services::find(end, baseline, tolerance) } else { Vec::new() };
    // Among the members of a series, a Service has to follow its role like any other field.
    moved.retain(|service| {
        !succession.iter().any(|it| it.has(&service.from) && it.has(&service.to))
    });
    for MovedService { from, to, .. } in &moved {
        if !succession.iter().any(|it| it.stem.is_empty() && (it.has(from) || it.has(to))) {
            let ids = BTreeSet::from([from.clone(), to.clone()]);
            succession.extend(Series::new(String::new(), [ids.clone(), ids]));
        }
    }
    let succession = &succession[..];
    succession.first()?;
    let anonymous = Renaming::new(succession, |old, new| [(old, "#"), (new, "#")]);
    let actual = Renaming::new(succession, |_, new| [(new, new)]).groups(&actual);
    let peers = anonymous.groups(&expected);
    let comparison = Comparison { actual, expected, tolerance, succession, anonymous, peers };
    let classes =
        |all: &[Difference]| BTreeSet::from_iter(all.iter().map(|it| comparison.class(it)));

    let mut differences = comparison.differences(succession);
    let (unexplained, mut roles, mut has_new_roles) =
        (classes(&differences), succession.to_vec(), false);
    if succession.iter().any(|it| it.growth() > 0) {
        differences.retain(|it| !comparison.is_consequence(it, succession, false));
    }
    for (index, series) in succession.iter().enumerate() {
        for other in series.reassignments() {
            if differences.is_empty() {
                break;
            }
            let mut candidate = roles.clone();
            candidate[index] = other;
            let mut open = comparison.differences(&candidate);
            // Only a field that has followed the roles shows that they have moved.
            if unexplained.is_subset(&classes(&open)) {
                continue;
            }
            open.retain(|it| {
                unexplained.contains(&comparison.class(it))
                    && !comparison.is_consequence(it, &candidate, true)
            });
            if open.len() < differences.len() {
                (differences, roles, has_new_roles) = (open, candidate, true);
            }
        }
    }
    differences.retain(|difference| !moved.iter().any(|service| service.explains(difference)));
    let moves = moved.iter().map(|MovedService { name, from, to, .. }| {
        format!("the Service {name} has moved from {from} to {to}")
    });
    let replaced = succession.iter().flat_map(|it| {
        it.moves().map(|(old, new)| format!("{0}{new} has replaced {0}{old}", it.stem))
    });
    let parts = Vec::from_iter(
        replaced.chain(moves).chain(has_new_roles.then(|| "members have changed roles".to_owned())),
    );
    (!parts.is_empty()).then(|| Failover { description: parts.join(", "), differences })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::operator::compare::end_state::tests::state;

    /// Each member is a StatefulSet with one pod. `status` is that of the custom resource.
    fn cluster(members: &[(&str, &str)], status: &Value) -> BTreeMap<String, Value> {
        let objects = members.iter().flat_map(|(id, role)| {
            let meta = json!({ "labels": { "role": role, "member": format!("db-{id}") } });
            let spec = json!({ "image": "db:1", "init": format!("start-{role}") });
            let object =
                json!({ "metadata": meta, "spec": spec, "status": { "phase": "Running" } });
            [
                (format!("statefulsets/d/db-{id}"), object.clone()),
                (format!("pods/d/db-{id}-0"), object),
                (format!("persistentvolumeclaims/d/data-db-{id}-0"), json!({})),
            ]
        });
        objects
            .chain([
                ("endpoints/d/db".to_owned(), json!({})),
                ("a.io/dbs/d/db".to_owned(), json!({ "status": status })),
            ])
            .collect()
    }

    fn passes(end: BTreeMap<String, Value>, baseline: &BTreeMap<String, Value>) -> bool {
        let loss = Loss { children: Vec::new(), count: 1, is_fault: true };
        find(&state(end), &state(baseline.clone()), &Tolerance::default(), &loss)
            .is_some_and(|it| it.differences.is_empty())
    }

    #[test]
    fn members_may_be_replaced_or_promoted_if_each_role_stays_filled() {
        for ids in [["1", "2", "3", "4", "5"], ["0", "1", "2", "3", "4"], ["a", "b", "c", "d", "e"]]
        {
            // One letter for each id: primary, replica or absent.
            let with = |roles: &str| {
                let members = ids.into_iter().zip(roles.split(' ')).filter(|it| it.1 != "-");
                cluster(&Vec::from_iter(members), &json!({}))
            };
            for roles in ["- p r r", "- r r p", "p - r r", "r r p"] {
                assert!(passes(with(roles), &with("p r r")), "{ids:?}: {roles}");
            }
            for roles in ["- p r p", "- r r r", "- p r", "r p r r", "p p r", "- - p r r"] {
                assert!(!passes(with(roles), &with("p r r")), "{ids:?}: {roles}");
            }
        }
    }

    #[test]
    fn failover_explains_its_consequences_and_nothing_else() {
        let status = json!({ "primary": "db-1", "members": [1, 2, 3], "next": 4, "ready": 3 });
        let baseline = cluster(&[("1", "p"), ("2", "r"), ("3", "r")], &status);
        let status = json!({ "primary": "db-2", "members": [2, 3, 4], "next": 5, "ready": 3 });
        for (key, [part, field], value, is_right) in [
            ("pods/d/db-2-0", ["spec", "init"], json!("promote"), true),
            ("pods/d/db-2-0", ["spec", "postStart"], json!("promote"), true),
            ("pods/d/db-3-0", ["spec", "image"], json!(null), false),
            ("endpoints/d/db", ["subsets", "hostname"], json!("db-2-0"), true),
            ("persistentvolumeclaims/d/data-db-1-0", ["status", "phase"], json!("Bound"), true),
            ("a.io/dbs/d/db", ["status", "failovers"], json!(1), true),
            ("a.io/dbs/d/db", ["status", "failoverInProgress"], json!(true), false),
            ("a.io/dbs/d/db", ["status", "primary"], json!("db-1"), false),
            ("a.io/dbs/d/db", ["status", "ready"], json!(2), false),
            ("pods/d/db-4-0", ["spec", "image"], json!("other"), false),
            ("pods/d/db-4-0", ["status", "phase"], json!("Pending"), false),
            ("statefulsets/d/db-1", ["spec", "replicas"], json!(0), false),
        ] {
            let mut end = cluster(&[("2", "p"), ("3", "r"), ("4", "r")], &status);
            end.entry(key.to_owned()).or_default()[part][field] = value;
            assert_eq!(passes(end, &baseline), is_right, "{key}: {field}");
        }
    }

    #[test]
    fn members_named_by_words_may_swap_roles_if_they_run_the_same_image() {
        for ids in [["east", "north", "west"], ["1a", "1b", "1c"], ["blue", "green", "red"]] {
            let with = |roles: &str| {
                cluster(&Vec::from_iter(ids.into_iter().zip(roles.split(' '))), &json!({}))
            };
            for (roles, is_right) in [
                ("r p r", true),
                ("r r p", true),
                ("p p r", false),
                ("r r r", false),
                ("r p", false),
            ] {
                assert_eq!(passes(with(roles), &with("p r r")), is_right, "{ids:?}: {roles}");
            }
        }
        let [end, baseline] = [["r", "p"], ["p", "r"]].map(|[server, proxy]| {
            let mut all = cluster(&[("server", server), ("proxy", proxy)], &json!({}));
            all.entry("pods/d/db-proxy-0".to_owned()).or_default()["spec"]["image"] =
                json!("proxy:1");
            all
        });
        assert!(!passes(end, &baseline));
    }

    #[test]
    fn wrong_number_alone_is_no_failover() {
        let with = |workers: u8| cluster(&[("1", "r"), ("2", "r")], &json!({ "workers": workers }));
        assert!(!passes(with(1), &with(2)));
    }
}
