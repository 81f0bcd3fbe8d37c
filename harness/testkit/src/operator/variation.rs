//! Learns from runs without faults which parts of the end state are not a function of the workload.
//!
//! A run with other timing can also show a bug, and to learn from it would hide that bug. So nothing is learned
//! from a run that has a surplus object, loses something that the users still want, or disagrees about a value that
//! the users have given.

use std::collections::BTreeSet;

use serde_json::Value;

use super::end_state::{Difference, EndState, Kind};
use super::fields::{Fields, are_equivalent};
use super::random_names::RandomNames;
use super::tolerance::{Mask, Tolerance};

/// Adds the names and values that differ in a run with another seed.
pub(crate) fn learn_random(tolerance: &mut Tolerance, expected: &EndState, other: &EndState) {
    let [one, two] = [expected, other].map(|state| {
        let names = state.names(tolerance);
        let all = state.written().chain(state.deleted.iter().map(|(key, stored)| (key, stored)));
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
    for (group, one, two) in merged_groups(tolerance, expected, other) {
        for (place, values) in &one {
            if two.get(place).is_some_and(|others| !are_equivalent(place, others, values)) {
                tolerance.add(&group, place, Mask::Random);
            }
        }
    }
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

/// Adds what differs in a run with other timing. `given` are the values that the users have written.
pub(crate) fn learn_timing(
    tolerance: &mut Tolerance,
    expected: &EndState,
    other: &EndState,
    given: &BTreeSet<String>,
) {
    // A program that is late never sees these objects, and so keeps no record of them.
    let gone =
        expected.deleted.iter().filter(|(key, _)| !expected.objects.stored.contains_key(key));
    let gone: Vec<_> = gone
        .filter_map(|(key, _)| key.rsplit('/').next())
        .filter(|it| given.contains(*it))
        .collect();
    let is_record = |text: &str| gone.iter().any(|name| has_word(text, name));
    let is_record_field = |place: &str, values: &[Value]| {
        is_record(place) || values.iter().any(|it| is_record(&text(it)))
    };
    let mut learned = tolerance.clone();
    for Difference { group, kind, .. } in other.differences(expected, tolerance) {
        match kind {
            Kind::Missing(fields)
                if is_record(&group)
                    || fields.iter().any(|(place, it)| is_record_field(place, it)) =>
            {
                learned.optional.insert(group);
            }
            Kind::Field { place, expected, .. } if is_record_field(&place, &expected) => {
                learned.add(&group, &place, Mask::Optional);
            }
            Kind::Field { place, actual, expected }
                if actual.len() == expected.len()
                    && !expected.iter().any(|it| it.is_boolean() || given.contains(&text(it))) =>
            {
                learned.add(&group, &place, Mask::Timing);
            }
            _ => return,
        }
    }
    *tolerance = learned;
}

/// Returns a value without the quotes of a string.
pub(crate) fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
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

    use super::super::end_state::tests::{lines, state};
    use super::super::objects::Stored;
    use super::*;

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
        let given = ["old", "20Gi"].map(str::to_owned).into();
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
            learn_timing(&mut tolerance, &expected, &other, &given);
            assert_eq!(tolerance.describe_varying(), learned);
        }
    }
}
