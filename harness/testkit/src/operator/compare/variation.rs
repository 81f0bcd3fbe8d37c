//! Learns from runs without faults which parts of the end state are not a function of the workload.
//!
//! A run with other timing can also show a bug, and to learn from it would hide that bug. So nothing is learned
//! from a run that has a surplus object, loses something that the users still want, or disagrees about a value that
//! follows their [`inputs`](super::inputs), or about health.

use std::collections::BTreeSet;

use serde_json::Value;

use super::end_state::{Difference, EndState, Kind, compare_groups, describe, is_remark};
use super::inputs::{TELLING_MIN, follows_input};
use super::random_names::RandomNames;
use super::renaming::{self, collection, kin, shape};
use super::tolerance::{Mask, Tolerance, parent};
use crate::operator::state::conditions::is_unhealthy;
use crate::operator::state::fields::{Fields, are_equivalent, integer, text};
use crate::operator::state::pattern::Pattern;

/// Adds the names and values that differ in a run with another seed.
pub(crate) fn learn_random(tolerance: &mut Tolerance, expected: &EndState, other: &EndState) {
    let [one, two] = [(expected, other), (other, expected)].map(|(state, other)| {
        let names = state.names(tolerance);
        // The cluster can write an object just before the start of the program in one run, and after it in the other.
        let early = other.written().filter_map(|(key, _)| state.objects.stored.get_key_value(key));
        let all = state
            .written()
            .chain(early)
            .chain(state.deleted.iter().map(|(key, stored)| (key, stored)));
        all.map(|(key, it)| names.replace(&tolerance.stable_key(key, it.value())))
            .collect::<Vec<_>>()
    });
    let [one, two] = [&one, &two].map(|keys| keys.iter().map(String::as_str).collect());
    tolerance.random_names = RandomNames::find(&one, &two);
    // Values can only be compared when their places are equal.
    for (group, one, two) in merged_groups(tolerance, expected, other) {
        let only_two: Vec<_> = two.keys().filter(|place| !one.contains_key(*place)).collect();
        for place in one.keys().filter(|place| !two.contains_key(*place)) {
            let mut parents = place.rmatch_indices('/').map(|(end, _)| &place[..=end]);
            if let Some(parent) =
                parents.find(|it| only_two.iter().any(|other| other.starts_with(it)))
            {
                tolerance.add(&group, parent.trim_end_matches('/'), Mask::RandomSteps);
            }
        }
    }
    let roles = learn_members(tolerance, expected, other);
    learn_shared(tolerance, expected, other);
    for (group, one, two) in merged_groups(tolerance, expected, other) {
        for (place, values) in &one {
            if two.get(place).is_some_and(|others| !are_equivalent(place, others, values))
                && values.iter().chain(&two[place]).all(|it| !is_unhealthy(place, it))
                && !roles.iter().any(|it| it.group == group && it.place() == Some(place))
            {
                tolerance.add_part(&group, place, Mask::Random, [values, &two[place]]);
            }
        }
    }
    learn_relations(tolerance, expected, other);
}

/// Adds the series of pods in which two members have exchanged their roles. Returns the differences that this explains.
pub(crate) fn learn_members(
    tolerance: &mut Tolerance,
    expected: &EndState,
    other: &EndState,
) -> Vec<Difference> {
    let (actual, wanted) = (other.read(expected, tolerance), expected.read(other, tolerance));
    let mut all = compare_groups(&actual.0, &wanted.0, tolerance);
    let mut open = all.clone();
    for (prefix, members) in renaming::series(&wanted.0) {
        let count = open.len();
        if count > 0 {
            renaming::exchange_members(&members, &mut open, [&actual, &wanted]);
        }
        tolerance.interchangeable.extend((open.len() < count).then(|| prefix.to_owned()));
    }
    all.retain(|it| open.iter().all(|other| other.site() != it.site()));
    all
}

/// Adds the places among which words have only changed hands, and all others of their kin. Returns whether there are any.
/// A value with a digit can be drawn from a pool, so another run may rightly have a new one.
fn learn_shared(tolerance: &mut Tolerance, expected: &EndState, other: &EndState) -> bool {
    let differences = other.differences(expected, tolerance);
    let mut moved = renaming::moved(&differences);
    let is_role = |it: String| {
        it.parse::<bool>().is_ok() || !(it.contains(char::is_numeric) || tolerance.given.has(&it))
    };
    for Difference { group, kind, .. } in &differences {
        if let Kind::Field { place, actual, .. } = kind
            && (actual.is_empty() || !actual.iter().map(text).all(is_role))
        {
            moved.remove(&kin(group, place));
        }
    }
    if moved.is_empty() {
        return false;
    }
    for (group, objects) in expected.groups(other, tolerance) {
        let places = objects.iter().flat_map(|it| it.keys());
        for place in places.filter(|place| moved.contains(&kin(&group, place))) {
            tolerance.add(&group, place, Mask::Shared);
        }
    }
    true
}

/// Adds the relations that hold in only one of two runs.
fn learn_relations(tolerance: &mut Tolerance, expected: &EndState, other: &EndState) {
    for difference in other.differences(expected, tolerance) {
        if let Kind::Relation { shape, .. } = difference.kind {
            tolerance.loose.insert(shape);
        }
    }
}

/// Splits two keys around the one word in which they differ: the beginning, both words, and the end.
fn split_at_difference<'a>(one: &'a str, two: &'a str) -> Option<[&'a str; 4]> {
    let is_other = |c: char| !c.is_alphanumeric();
    let mut starts = one.match_indices(is_other).map(|(start, it)| start + it.len());
    let start = starts.rfind(|start| two.starts_with(&one[..*start]))?;
    let [(old, suffix), (new, other)] =
        [&one[start..], &two[start..]].map(|it| it.split_at(it.find(is_other).unwrap_or(it.len())));
    let are_numbered = [old, new].iter().all(|it| it.contains(char::is_numeric));
    (suffix == other && are_numbered && start > collection(one).len()).then_some([
        &one[..start],
        old,
        new,
        suffix,
    ])
}

/// Adds the objects that have another number or hash in their names. Returns each old word with its new one.
fn learn_names(tolerance: &mut Tolerance, differences: &[Difference]) -> BTreeSet<[String; 2]> {
    let mut words = BTreeSet::new();
    for missing in differences.iter().filter(|it| matches!(it.kind, Kind::Missing(_))) {
        let extras = differences.iter().filter(|it| matches!(it.kind, Kind::Extra));
        let mut splits = extras.filter_map(|it| split_at_difference(&missing.group, &it.group));
        let is_given = |word: &str| word.parse::<i64>().is_err() && tolerance.given.has(word);
        if let Some([prefix, old, new, suffix]) = splits.find(|it| !is_given(it[1])) {
            tolerance.add_numbered(prefix, suffix);
            words.insert([old, new].map(str::to_owned));
        }
    }
    words
}

/// Returns whether a value can be a choice of the program. `is_renamed` tells whether a name has changed with it.
fn is_choice(tolerance: &Tolerance, place: &str, value: &Value, is_renamed: bool) -> bool {
    let own = text(value);
    let is_small = integer(value).is_some_and(|it| it < TELLING_MIN);
    let is_note = place.starts_with("/status/") || place.starts_with("/metadata/");
    let is_given = match is_small && (is_note || is_renamed) {
        true => tolerance.given.has_at(place, &own),
        false => tolerance.given.has(&own),
    };
    !value.is_boolean() && !is_given
}

/// Returns the group whose objects or entries have exchanged the values of a difference, as ports in another order.
fn find_holders<'a>(difference: &'a Difference, all: &[Difference]) -> Option<&'a str> {
    let (Kind::Field { place, actual, .. }, group) = (&difference.kind, &difference.group) else {
        return None;
    };
    let is_numbered = matches!(&actual[..], [only] if text(only).contains(char::is_numeric));
    all.iter().filter(|_| is_numbered).find_map(|other| match &other.kind {
        Kind::Field { place: its, expected, .. } if expected == actual => match *group
            == other.group
        {
            true => (parent(its) == parent(place)).then_some(group.as_str()),
            false => (shape(group, place) == shape(&other.group, its)).then(|| collection(group)),
        },
        _ => None,
    })
}

/// Returns the groups that have as many objects in both states, each with the values of all its objects: random
/// values leave open which objects correspond.
fn merged_groups(
    tolerance: &Tolerance,
    one: &EndState,
    two: &EndState,
) -> Vec<(String, Fields, Fields)> {
    let merge = |objects: Vec<Fields>| {
        let mut all = Fields::new();
        objects
            .into_iter()
            .flatten()
            .for_each(|(place, values)| all.entry(place).or_default().extend(values));
        all.values_mut().for_each(|values| values.sort_by_cached_key(Value::to_string));
        all
    };
    let mut others = two.groups(one, tolerance);
    let pair = |(group, objects): (String, Vec<Fields>)| {
        let other = others.remove(&group).filter(|other| other.len() == objects.len())?;
        Some((group, merge(objects), merge(other)))
    };
    one.groups(two, tolerance).into_iter().filter_map(pair).collect()
}

/// Adds what differs in a run with other timing.
pub(crate) fn learn_timing(tolerance: &mut Tolerance, expected: &EndState, other: &EndState) {
    // A program that is late never sees these objects, and so keeps no record of them.
    let gone =
        expected.deleted.iter().filter(|(key, _)| !expected.objects.stored.contains_key(key));
    let gone: Vec<_> = gone
        .filter_map(|(key, _)| key.rsplit('/').next())
        .filter(|it| tolerance.given.has(it))
        .collect();
    learn(tolerance, expected, other, |text| gone.iter().any(|name| has_word(text, name)));
}

/// Adds the values that differ in a control.
pub(crate) fn learn_choices(tolerance: &mut Tolerance, expected: &EndState, other: &EndState) {
    learn_movable(tolerance, &other.differences(expected, tolerance));
    learn(tolerance, expected, other, |_| false);
}

/// Adds a field that one holder has in place of another, and the fields that have moved with it. Only a control may
/// show that: after most faults, a holder must not lose what it has.
fn learn_movable(tolerance: &mut Tolerance, differences: &[Difference]) {
    let shapes = renaming::moved(differences);
    let mut moved = differences.iter().filter(|it| it.kin().is_some_and(|it| shapes.contains(&it)));
    let is_absent =
        |it: &Difference| matches!(&it.kind, Kind::Field { actual, .. } if actual.is_empty());
    if moved.clone().any(is_absent) && !moved.any(|it| follows_input(it, tolerance)) {
        tolerance.movable.extend(shapes);
    }
}

fn learn(
    tolerance: &mut Tolerance,
    expected: &EndState,
    other: &EndState,
    is_record: impl Fn(&str) -> bool,
) {
    let is_record_field = |place: &str, values: &[Value]| {
        is_record(place) || values.iter().any(|it| is_record(&text(it)))
    };
    let (mut learned, mut differences) =
        (tolerance.clone(), other.differences(expected, tolerance));
    if differences.is_empty() {
        return;
    }
    let words = learn_names(&mut learned, &differences);
    let has_members = !learn_members(&mut learned, expected, other).is_empty();
    if learn_shared(&mut learned, expected, other) || has_members || !words.is_empty() {
        differences = other.differences(expected, &learned);
    }
    for difference @ Difference { group, kind, .. } in &differences {
        match kind {
            Kind::Missing(fields)
                if is_record(group)
                    || fields.iter().any(|(place, it)| is_record_field(place, it)) =>
            {
                learned.optional.insert(group.clone());
            }
            Kind::Missing(_) | Kind::Extra => return,
            Kind::Relation { .. } => {}
            Kind::Field { place, expected, .. } if is_record_field(place, expected) => {
                learned.add(group, place, Mask::Optional);
            }
            Kind::Field { place, actual, expected } => {
                let is_racy = learned.racy.contains(&(group.clone(), place.clone()));
                let is_renamed =
                    words.contains(&[expected, actual].map(|it| it.iter().map(text).collect()));
                let is_listed = matches!((&actual[..], &expected[..]), ([new], [old]) if learned.given.lists(&text(new), &text(old)));
                if !is_racy && actual.iter().chain(expected).any(|it| is_unhealthy(place, it)) {
                    return;
                } else if actual.len() != expected.len() && is_remark(difference) {
                    // A late program can lack a note on a step. That is not learned, but spoils nothing else.
                    continue;
                } else if actual.len() != expected.len()
                    || !(is_racy
                        || is_listed
                        || expected.iter().all(|it| is_choice(&learned, place, it, is_renamed)))
                {
                    return;
                }
                match find_holders(difference, &differences) {
                    Some(holders) => learned.add(holders, place, Mask::Assigned),
                    None if !is_racy
                        && !is_listed
                        && !is_renamed
                        && follows_input(difference, &learned) =>
                    {
                        return;
                    }
                    None => learned.add_part(group, place, Mask::Timing, [expected, actual]),
                }
                let seen = learned.values.entry(Pattern::of(group, Some(place)).to_string());
                seen.or_default().extend([expected, actual].map(|it| describe(it)));
            }
        }
    }
    learn_relations(&mut learned, expected, other);
    *tolerance = learned;
}

/// Returns whether a text has `word` with no letter or digit beside it.
fn has_word(text: &str, word: &str) -> bool {
    text.match_indices(word).any(|(start, _)| {
        !text[..start].ends_with(char::is_alphanumeric)
            && !text[start + word.len()..].starts_with(char::is_alphanumeric)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::operator::compare::end_state::tests::{lines, state};
    use crate::operator::state::objects::Stored;

    fn maps<const N: usize>(maps: [(&str, Value); N]) -> EndState {
        state(maps.map(|(name, data)| (format!("configmaps/d/{name}"), json!({ "data": data }))))
    }

    #[test]
    fn values_that_differ_between_seeds_are_not_compared() {
        let map = |password: &str, port: u16, user: &str| {
            maps([("s", json!({ "pass/word": password, "port": port, "user": user }))])
        };
        let (expected, mut tolerance) = (map("x1", 1, "root"), Tolerance::default());
        learn_random(&mut tolerance, &expected, &map("y2", 2, "root"));
        assert_eq!(
            tolerance.describe_random(),
            ["configmaps/d/s/data/pass~1word", "configmaps/d/s/data/port"]
        );
        for (actual, count) in
            [(map("z3", 3, "root"), 0), (map("z3", 3, "guest"), 1), (map("", 3, "root"), 1)]
        {
            assert_eq!(lines(&actual, &expected, &tolerance).len(), count);
        }
    }

    #[test]
    fn random_values_do_not_decide_the_order_of_objects_with_random_names() {
        let secrets = |secrets: [(&str, &str); 2]| {
            state(secrets.map(|(password, user)| {
                (format!("secrets/d/db-{password}"), json!({ "password": password, "user": user }))
            }))
        };
        let (expected, mut tolerance) =
            (secrets([("a", "admin"), ("b", "reader")]), Tolerance::default());
        learn_random(&mut tolerance, &expected, &secrets([("d", "admin"), ("c", "reader")]));
        for (user, is_equal) in [("reader", true), ("admin", false)] {
            let actual = secrets([("f", "admin"), ("e", user)]);
            assert_eq!(lines(&actual, &expected, &tolerance).is_empty(), is_equal);
        }
    }

    #[test]
    fn entries_with_random_keys_are_counted() {
        let (expected, mut tolerance) =
            (maps([("s", json!({ "k1": "on" }))]), Tolerance::default());
        learn_random(&mut tolerance, &expected, &maps([("s", json!({ "k2": "on" }))]));
        assert!(lines(&maps([("s", json!({ "k3": "on" }))]), &expected, &tolerance).is_empty());
        assert_eq!(
            lines(&maps([("s", json!({ "k3": "on", "k4": "on" }))]), &expected, &tolerance).len(),
            1
        );
    }

    #[test]
    fn timing_explains_arrival_orders_and_records_but_no_lost_work() {
        let data = |port: &str, size: &str| ("a", json!({ "port": port, "size": size }));
        let (record, child) = (|| ("old-removed", json!({})), || ("child", json!({})));
        let mut expected = maps([data("1", "20Gi"), record(), child()]);
        expected.deleted.push(("pages/d/old".to_owned(), Stored::of_value(json!({}), None)));
        for (other, learned) in [
            (
                maps([data("2", "20Gi"), child()]),
                &["configmaps/d/a:.data.port", "configmaps/d/old-removed"][..],
            ),
            (maps([data("2", "10Gi"), record(), child()]), &[]),
            (maps([data("2", "20Gi"), record()]), &[]),
            (maps([data("2", "20Gi"), record(), child(), ("twice", json!({}))]), &[]),
        ] {
            let mut tolerance = Tolerance::default();
            tolerance.given.add("", &json!({ "name": "old", "size": "20Gi" }));
            learn_timing(&mut tolerance, &expected, &other);
            assert_eq!(tolerance.describe_varying(), learned);
        }
    }

    #[test]
    fn running_number_may_differ_if_names_and_fields_agree_on_it() {
        let cluster = |child: u8, noted: u8, size: &str| {
            let child = format!("a-{child}");
            maps([("a", json!({ "number": noted })), (&child, json!({ "size": size }))])
        };
        let (expected, mut tolerance) = (cluster(2, 2, "2"), Tolerance::default());
        ["1", "2"].into_iter().for_each(|size| tolerance.given.add("size", &json!(size)));
        learn_choices(&mut tolerance, &expected, &cluster(1, 1, "1"));
        assert_eq!(tolerance.describe_varying(), [""; 0], "the size is that of the user");
        learn_choices(&mut tolerance, &expected, &cluster(1, 1, "2"));
        for (actual, count) in
            [(cluster(3, 3, "2"), 0), (cluster(3, 2, "2"), 1), (cluster(3, 3, "1"), 1)]
        {
            assert_eq!(lines(&actual, &expected, &tolerance).len(), count);
        }
    }

    #[test]
    fn roles_that_change_hands_are_counted_in_objects_and_in_entries() {
        let role = |it: bool| if it { "leader" } else { "follower" };
        let objects = |[a, b, c]: [bool; 3]| {
            maps(
                [("a", a), ("b", b), ("c", c)]
                    .map(|(name, it)| (name, json!({ "role": role(it) }))),
            )
        };
        let entries = |[a, b, c]: [bool; 3]| {
            let all = [("a", a), ("b", b), ("c", c)]
                .map(|(name, it)| json!({ "name": name, "leads": it }));
            state([("a.io/ts/t".to_owned(), json!({ "status": { "members": all } }))])
        };
        let clusters: [&dyn Fn([bool; 3]) -> EndState; 2] = [&objects, &entries];
        for (cluster, learn) in
            clusters.iter().flat_map(|it| [learn_random, learn_choices].map(|learn| (it, learn)))
        {
            let (expected, mut tolerance) = (cluster([true, false, false]), Tolerance::default());
            learn(&mut tolerance, &expected, &cluster([false, true, false]));
            assert_eq!(lines(&cluster([false, false, true]), &expected, &tolerance), [""; 0]);
            for (wrong, text) in
                [([true, true, false], "as in 2 of 3"), ([false; 3], "as in 3 of 3")]
            {
                let found = lines(&cluster(wrong), &expected, &tolerance);
                std::assert_matches!(&found[..], [line] if line.contains(text), "{found:?}");
            }
        }
    }

    #[test]
    fn field_that_only_one_holder_has_may_move_but_not_vanish_or_double() {
        for value in [json!(true), json!("leader"), json!(8000), json!("192.0.2.1")] {
            let with = |holders: &str| {
                maps(
                    ["a", "b", "c"]
                        .map(|it| (it, json!({ "x": holders.contains(it).then_some(&value) }))),
                )
            };
            let mut tolerance = Tolerance::default();
            learn_choices(&mut tolerance, &with("a"), &with("b"));
            let passes =
                ["c", "", "bc"].map(|it| lines(&with(it), &with("a"), &tolerance).is_empty());
            assert_eq!(passes, [true, false, false], "{value}");
        }
    }

    #[test]
    fn program_may_choose_from_a_list_of_the_user_but_not_from_an_earlier_one() {
        let leader = |it: &str| maps([("s", json!({ "leader": it }))]);
        for (other, is_learned) in [("d", true), ("a", false)] {
            let mut tolerance = Tolerance::default();
            tolerance.given.add("members", &json!(["a", "b"]));
            tolerance.given.add("members", &json!([{ "name": "c" }, { "name": "d" }]));
            learn_choices(&mut tolerance, &leader("c"), &leader(other));
            assert_eq!(lines(&leader(other), &leader("c"), &tolerance).is_empty(), is_learned);
        }
    }

    #[test]
    fn ports_in_another_order_stay_different_from_each_other() {
        let ports = |a: u16, b: u16| maps([("ports", json!({ "a": a, "b": b }))]);
        let (expected, mut tolerance) = (ports(8000, 8001), Tolerance::default());
        learn_choices(&mut tolerance, &expected, &ports(8001, 8000));
        assert_eq!(lines(&ports(8002, 8000), &expected, &tolerance), [""; 0]);
        assert_eq!(lines(&ports(8000, 8000), &expected, &tolerance).len(), 1);
    }

    #[test]
    fn state_that_varies_is_named_and_hides_no_unhealthy_one() {
        let phase =
            |it: &str| state([("a.io/ts/t".to_owned(), json!({ "status": { "phase": it } }))]);
        let (expected, mut tolerance) = (phase("Updated"), Tolerance::default());
        learn_choices(&mut tolerance, &expected, &phase("Pending"));
        assert!(tolerance.values.is_empty());
        learn_choices(&mut tolerance, &expected, &phase("Created"));
        assert_eq!(tolerance.values["a.io/ts/t:.status.phase"].len(), 2);
        assert_eq!(lines(&phase("Created"), &expected, &tolerance), [""; 0]);
        assert_eq!(lines(&phase("Failed"), &expected, &tolerance).len(), 1);
    }
}
