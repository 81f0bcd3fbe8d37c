//! Compares two states up to a consistent renaming.
//!
//! The members of a set of pods can exchange their roles, and the program can choose other addresses, ids and numbers.
//! What has to stay are the relations: one leader, no address twice, and a copy that equals its original.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::end_state::{Difference, Groups, Kind};
use crate::operator::state::fields::{dotted, text};

/// The number of characters from which two values are not equal by chance. Shorter numbers can be sizes or counts.
const ID_LENGTH_MIN: usize = 6;
const NUMBER_LENGTH_MIN: usize = 12;
/// The number of members of a series whose pairs are tried.
pub(super) const MEMBERS_MAX: usize = 9;
/// The place that stands for the chosen part of a name.
pub(crate) const NAME: &str = "/metadata/name";

/// Returns whether a value is long enough to identify something.
pub(crate) fn is_id(value: &str) -> bool {
    let length = if value.parse::<f64>().is_ok() { NUMBER_LENGTH_MIN } else { ID_LENGTH_MIN };
    value.len() >= length && value.contains(|c: char| c.is_ascii_digit())
}

/// Returns the key of an object without its name.
pub(crate) fn collection(group: &str) -> &str {
    let known = group.split('<').next().unwrap_or(group);
    known.rfind('/').map_or(group, |end| &group[..end])
}

/// Returns the names of the numbered pods, by their common beginning.
pub(crate) fn series(groups: &Groups) -> BTreeMap<&str, Vec<&str>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    let pods = groups.keys().filter(|it| it.starts_with("pods/"));
    for name in pods.filter_map(|it| it.rsplit('/').next()) {
        let prefix = name.trim_end_matches(|c: char| c.is_ascii_digit());
        if prefix.len() < name.len() && prefix.ends_with('-') {
            all.entry(prefix).or_default().push(name);
        }
    }
    all
}

/// The groups of a state, and the free values that they hide.
pub(crate) type Reading = (Groups, Choices);

/// Returns the only value of a place, also if it is hidden.
fn only_value((groups, choices): &Reading, group: &str, place: &str) -> Option<String> {
    let [value] = values(groups, group, place) else { return None };
    let hidden = choices.values().flatten().find(|it| it.group == group && it.place == place);
    Some(hidden.map_or_else(|| text(value), |it| it.value.clone()))
}

/// Texts of the expected state, each with the one that stands for it in the actual state.
struct Exchange(Vec<[String; 2]>);

impl Exchange {
    /// Exchanges two members and their ids. A member has the same id in both states, or one that is free.
    fn of([one, two]: [&str; 2], actual: &Reading, expected: &Reading) -> Self {
        let names = Exchange([[one, two], [two, one]].map(|it| it.map(str::to_owned)).into());
        let mut pairs = names.0.clone();
        let ids = |group: &str, place: &str| {
            (values(&actual.0, group, place) == values(&expected.0, group, place)).then_some(())?;
            only_value(expected, group, place).zip(only_value(actual, group, place))
        };
        for (group, objects) in &expected.0 {
            for place in objects.iter().take(1).flat_map(|it| it.keys()) {
                if (group.contains(one) || place.contains(one))
                    && let Some(first) = ids(group, place).filter(|it| is_id(&it.0))
                    && let Some(second) = ids(&names.apply(group), &names.apply(place))
                    && first.0 != second.0
                    && names.apply(&first.0) != second.0
                    && !second.0.is_empty()
                {
                    pairs.extend([[first.0, second.1], [second.0, first.1]]);
                }
            }
        }
        Exchange(pairs)
    }

    fn apply(&self, mut text: &str) -> String {
        let mut result = String::new();
        while let Some(first) = text.chars().next() {
            let found = self.0.iter().find_map(|[old, new]| {
                let rest = text.strip_prefix(old.as_str())?;
                (!rest.starts_with(|c: char| c.is_ascii_digit())).then_some((new.as_str(), rest))
            });
            let (new, rest) = found.unwrap_or_else(|| text.split_at(first.len_utf8()));
            result += new;
            text = rest;
        }
        result
    }

    /// Returns whether `actual` has the exchanged values of `expected`.
    fn maps(&self, expected: &[Value], actual: &[Value]) -> bool {
        let mut exchanged = Vec::from_iter(expected.iter().map(|it| self.apply(&text(it))));
        let mut actual = Vec::from_iter(actual.iter().map(text));
        exchanged.sort();
        actual.sort();
        exchanged == actual
    }

    /// Returns whether a field has the value of its counterpart, and the counterpart has its own.
    fn explains(&self, difference: &Difference, states: [&Groups; 2]) -> bool {
        let Kind::Field { place, actual, expected } = &difference.kind else { return false };
        let other = (self.apply(&difference.group), self.apply(place));
        if (&other.0, &other.1) == (&difference.group, place) {
            return self.maps(expected, actual);
        }
        let [its_actual, its_expected] = states.map(|it| values(it, &other.0, &other.1));
        self.maps(its_expected, actual) && self.maps(expected, its_actual)
    }
}

fn values<'a>(groups: &'a Groups, group: &str, place: &str) -> &'a [Value] {
    match groups.get(group).map(Vec::as_slice) {
        Some([object]) => object.get(place).map_or(&[], Vec::as_slice),
        _ => &[],
    }
}

/// Removes the differences that the best exchange of two of these members explains.
pub(crate) fn exchange_members(
    members: &[&str],
    differences: &mut Vec<Difference>,
    [actual, expected]: [&Reading; 2],
) {
    let members = &members[..members.len().min(MEMBERS_MAX)];
    let pairs = (0..members.len()).flat_map(|one| (0..one).map(move |two| [one, two]));
    let exchanges = pairs.map(|pair| Exchange::of(pair.map(|it| members[it]), actual, expected));
    let explained = |exchange: &Exchange| {
        differences.iter().filter(|it| exchange.explains(it, [&actual.0, &expected.0])).count()
    };
    if let Some(best) = exchanges.max_by_key(explained) {
        differences.retain(|it| !best.explains(it, [&actual.0, &expected.0]));
    }
}

/// The same field in all objects of a collection, and in all members of a list.
pub(crate) type Shape = (String, String);

/// Returns the shape of a place.
pub(crate) fn shape(group: &str, place: &str) -> Shape {
    let step = |it| if str::ends_with(it, |c: char| c.is_ascii_digit()) { "*" } else { it };
    (collection(group).to_owned(), Vec::from_iter(place.split('/').map(step)).join("/"))
}

/// As [`shape`], whatever the members of a list are called.
pub(crate) fn kin(group: &str, place: &str) -> Shape {
    let (parent, field) = place.rsplit_once('/').unwrap_or_default();
    let steps = parent.split('/').enumerate().map(|(depth, it)| if depth < 3 { it } else { "*" });
    (collection(group).to_owned(), Vec::from_iter(steps.chain([field])).join("/"))
}

/// Returns the kinds of fields whose values have only moved between objects or list items.
pub(crate) fn moved(differences: &[Difference]) -> BTreeSet<Shape> {
    let mut all = BTreeMap::<_, [Vec<String>; 2]>::new();
    for Difference { group, kind, .. } in differences {
        if let Kind::Field { place, actual, expected } = kind {
            let [new, old] = all.entry(kin(group, place)).or_default();
            new.extend(actual.iter().map(text));
            old.extend(expected.iter().map(text));
        }
    }
    all.values_mut().flatten().for_each(|it| it.sort());
    all.into_iter().filter(|(_, [new, old])| new == old).map(|it| it.0).collect()
}

/// A value that the program has chosen freely.
pub(crate) struct Choice {
    pub group: String,
    pub place: String,
    pub value: String,
    /// Whether no other holder has this value by chance, as with an address or an id.
    pub is_exclusive: bool,
    /// Whether every run has as many holders of this value, as with a role.
    pub is_counted: bool,
}

/// The free values of a state.
pub(crate) type Choices = BTreeMap<Shape, Vec<Choice>>;

/// Returns two choices with one value.
fn find_twins(choices: &[Choice]) -> Option<(&Choice, &Choice)> {
    let mut seen = BTreeMap::new();
    choices.iter().find_map(|it| Some((it, seen.insert(&it.value, it)?)))
}

/// Returns a choice whose value none of `others` has.
fn find_stray<'a>(choices: &'a [Choice], others: &[Choice]) -> Option<&'a Choice> {
    let values: BTreeSet<_> = others.iter().map(|it| &it.value).collect();
    choices.iter().find(|it| !values.contains(&it.value))
}

/// Returns the relations of `expected` that `actual` lacks, apart from those of the shapes in `loose`.
pub(crate) fn broken_relations(
    actual: &Choices,
    expected: &Choices,
    loose: &BTreeSet<Shape>,
) -> Vec<Difference> {
    let broken = |(shape, wanted): (&Shape, &Vec<Choice>)| {
        let own = actual.get(shape)?;
        let is_exclusive = wanted.iter().all(|it| it.is_exclusive);
        let has_holders = is_exclusive && wanted.len() > 1 && find_twins(wanted).is_none();
        let twins = find_twins(own).filter(|_| has_holders).map(|(one, two)| {
            (
                one,
                format!("as is {}: {}; they differ in the baseline", two.group, dotted(&two.place)),
            )
        });
        let stray = || {
            let mut originals = expected.iter().filter(|(other, originals)| {
                let is_telling =
                    other.1 == NAME || (is_exclusive && wanted.iter().all(|it| is_id(&it.value)));
                *other != shape && is_telling && find_stray(wanted, originals).is_none()
            });
            originals.find_map(|(other, originals)| {
                let stray = find_stray(own, actual.get(other)?)?;
                let Choice { group, place, .. } = &originals[0];
                Some((stray, format!("but in the baseline it matches {group}: {}", dotted(place))))
            })
        };
        let miscounted = || {
            own.iter().filter(|it| it.is_counted).find_map(|choice| {
                let count =
                    |all: &[Choice]| all.iter().filter(|it| it.value == choice.value).count();
                let (found, usual, all) = (count(own), count(wanted), own.len());
                let how = || format!("as in {found} of {all} such fields (baseline: {usual})");
                (found > usual).then(|| (choice, how()))
            })
        };
        let (choice, how) = twins.or_else(miscounted).or_else(stray)?;
        let (place, text) = (choice.place.clone(), format!("{:?}, {how}", choice.value));
        Some(Difference::new(&choice.group, Kind::Relation { shape: shape.clone(), place, text }))
    };
    expected.iter().filter(|(shape, _)| !loose.contains(*shape)).filter_map(broken).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::operator::compare::end_state::EndState;
    use crate::operator::compare::end_state::tests::{lines, state};
    use crate::operator::compare::tolerance::{Mask, Tolerance};

    /// Three members with their roles, and a status that has the id of one.
    fn members(roles: [&str; 3], leader: usize) -> EndState {
        let pod = |number: usize| {
            let meta =
                json!({ "labels": { "role": roles[number], "id": format!("8e9e05c{number}f") } });
            (format!("pods/d/db-{number}"), json!({ "metadata": meta }))
        };
        let status =
            json!({ "host": format!("db-{leader}.db.svc"), "id": format!("8e9e05c{leader}f") });
        state((0..3).map(pod).chain([("a.io/dbs/d/db".to_owned(), json!({ "status": status }))]))
    }

    #[test]
    fn members_may_exchange_roles_but_keep_one_leader() {
        let expected = members(["leader", "follower", "follower"], 0);
        let other = members(["follower", "follower", "leader"], 2);
        assert_eq!(lines(&other, &expected, &Tolerance::default()).len(), 4);
        let tolerance =
            Tolerance { interchangeable: ["db-".into()].into(), ..Tolerance::default() };
        assert_eq!(lines(&other, &expected, &tolerance), [""; 0]);
        for wrong in [
            members(["leader", "follower", "leader"], 2),
            members(["follower", "follower", "follower"], 0),
            members(["follower", "follower", "leader"], 1),
        ] {
            assert_ne!(lines(&wrong, &expected, &tolerance), [""; 0]);
        }
    }

    #[test]
    fn id_of_the_leader_follows_an_exchange_also_if_the_ids_are_free() {
        let cluster = |ids: [&str; 2], leader: usize, noted: &str| {
            let member = |it: usize| json!({ "name": format!("db-{it}"), "id": ids[it], "leads": it == leader });
            let status = json!({ "members": [member(0), member(1)], "leader": noted });
            let pods = (0..2).map(|it| (format!("pods/d/db-{it}"), json!({})));
            state(pods.chain([("a.io/dbs/d/db".to_owned(), json!({ "status": status }))]))
        };
        let mut tolerance =
            Tolerance { interchangeable: ["db-".into()].into(), ..Tolerance::default() };
        tolerance.add("a.io/dbs/d/db", "/status/members/db-1/id", Mask::Timing);
        let expected = cluster(["cb0bbb2c", "544bdd39"], 0, "cb0bbb2c");
        for (noted, is_equal) in [("5d84ea68", true), ("544bdd39", false)] {
            let actual = cluster(["cb0bbb2c", "5d84ea68"], 1, noted);
            assert_eq!(lines(&actual, &expected, &tolerance).is_empty(), is_equal, "{noted}");
        }
    }

    fn services(addresses: [&str; 2]) -> EndState {
        let service =
            |(name, ip)| (format!("services/d/{name}"), json!({ "status": { "ip": ip } }));
        state(["a", "b"].into_iter().zip(addresses).map(service))
    }

    #[test]
    fn addresses_may_differ_unless_they_collide_or_are_given() {
        let (expected, mut tolerance) =
            (services(["192.0.2.1", "192.0.2.2"]), Tolerance::default());
        let other = services(["192.0.2.7", "192.0.2.1"]);
        assert_eq!(lines(&other, &expected, &tolerance), [""; 0]);
        let [line] = &lines(&services(["192.0.2.1"; 2]), &expected, &tolerance)[..] else {
            panic!("one difference")
        };
        assert!(line.contains(r#"b: .status.ip is "192.0.2.1", as is services/d/a"#), "{line}");
        tolerance.given.add("loadBalancerIP", &json!("192.0.2.2"));
        assert_eq!(lines(&other, &expected, &tolerance).len(), 1);
    }

    #[test]
    fn address_of_a_pod_is_compared_by_its_holder_also_in_a_text() {
        let cluster = |own: &str, noted: &str| {
            state([
                ("pods/d/db".to_owned(), json!({ "status": { "podIP": own } })),
                ("configmaps/d/a".to_owned(), json!({ "data": { "url": format!("{noted}:80") } })),
            ])
        };
        let differences =
            |it| lines(&it, &cluster("10.0.0.1", "10.0.0.1"), &Tolerance::default()).len();
        assert_eq!(differences(cluster("10.0.0.12", "10.0.0.12")), 0);
        assert_eq!(differences(cluster("10.0.0.12", "10.0.0.1")), 1);
    }

    #[test]
    fn copy_of_a_random_value_has_to_equal_its_original() {
        let cluster = |original: &str, copy: &str| {
            state([
                ("secrets/d/a".to_owned(), json!({ "data": { "key": original } })),
                ("configmaps/d/a".to_owned(), json!({ "data": { "key": copy } })),
            ])
        };
        let (expected, mut tolerance) = (cluster("a1b2c3d4", "a1b2c3d4"), Tolerance::default());
        for group in ["secrets/d/a", "configmaps/d/a"] {
            tolerance.add(group, "/data/key", Mask::Random);
        }
        assert_eq!(lines(&cluster("f5e6d7c8", "f5e6d7c8"), &expected, &tolerance), [""; 0]);
        assert_eq!(lines(&cluster("f5e6d7c8", "a1b2c3d4"), &expected, &tolerance).len(), 2);
    }
}
