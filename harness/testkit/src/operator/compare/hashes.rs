//! Shows what lies behind a difference in a hash, which alone tells a reader nothing.

use std::collections::BTreeMap;

use serde_json::Value;

use super::end_state::{Difference, EndState, Kind, describe};
use crate::operator::state::fields::text;
use crate::text::without_random;

/// The parts of objects of which programs and controllers compute hashes.
const SOURCES: [&str; 2] = ["/spec/template", "/data"];
/// The number of fields that a report shows.
const FIELDS_MAX: usize = 2;

/// Returns whether two values differ only in a hash.
pub(crate) fn is_hash(difference: &Difference) -> bool {
    let Kind::Field { actual, expected, .. } = &difference.kind else { return false };
    let plain = |all: &[Value]| Vec::from_iter(all.iter().map(|it| without_random(&text(it))));
    actual.iter().all(Value::is_string) && plain(actual) == plain(expected)
}

fn collect<'a>(place: String, value: &'a Value, found: &mut BTreeMap<String, &'a Value>) {
    match value {
        Value::Object(fields) => {
            fields.iter().for_each(|(name, it)| collect(format!("{place}.{name}"), it, found));
        }
        Value::Array(items) => {
            (0..)
                .zip(items)
                .for_each(|(index, it)| collect(format!("{place}[{index}]"), it, found));
        }
        _ => _ = found.insert(place, value),
    }
}

/// Describes the differences of templates and data that the comparison leaves out, such as a time or an order.
pub(crate) fn behind(actual: &EndState, expected: &EndState, hashes: &[Difference]) -> Vec<String> {
    let mut lines = Vec::new();
    let is_own = |key: &str| hashes.iter().any(|it| it.group == key);
    for (key, stored) in actual.written().filter(|(key, _)| !key.starts_with("secrets/")) {
        let Some(other) = expected.objects.stored.get(key) else { continue };
        let [one, two] = [stored, other].map(|stored| {
            let mut found = BTreeMap::new();
            for source in SOURCES {
                let value = stored.value().pointer(source);
                value.into_iter().for_each(|it| collect(source.replace('/', "."), it, &mut found));
            }
            found
        });
        for place in one.keys().chain(two.keys().filter(|it| !one.contains_key(*it))) {
            let [new, old] = [&one, &two].map(|it| Vec::from_iter(it.get(place).copied().cloned()));
            let (new, old) = (describe(&new), describe(&old));
            if without_random(&new) != without_random(&old) {
                let line =
                    format!("the hash may come from {key}: {place} is {new}, expected {old}");
                lines.push((!is_own(key), line));
            }
        }
    }
    lines.sort();
    lines.into_iter().take(FIELDS_MAX).map(|(_, line)| line).collect()
}

#[test]
fn time_in_a_template_is_shown_behind_the_hash_of_its_revision() {
    use crate::operator::compare::end_state::tests::state;
    let set = |time: &str, hash: &str| {
        let spec =
            serde_json::json!({ "template": { "metadata": { "annotations": { "at": time } } } });
        let set = serde_json::json!({ "spec": spec, "status": { "updateRevision": hash } });
        state([("statefulsets/d/db".to_owned(), set)])
    };
    let actual = set("2017-01-01T00:00:02Z", "db-7d9f8c6b54");
    let expected = set("2017-01-01T00:00:01Z", "db-5c4b8f9d67");
    let differences = actual.differences(&expected, &Default::default());
    assert!(differences.len() == 1 && is_hash(&differences[0]), "{differences:?}");
    let [line] = &behind(&actual, &expected, &differences)[..] else { panic!("one line") };
    assert!(line.contains(r#".spec.template.metadata.annotations.at is "2017-01-01T00:00:02Z""#));
}
