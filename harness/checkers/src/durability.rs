//! Durability: no acknowledged write is lost.
//!
//! etcd promises that a completed operation is durable ("KV API guarantees" in its documentation).
//! A key that was overwritten has a later revision. A key that is missing, has an earlier revision,
//! or has another value at the same revision has lost the write.

use std::collections::BTreeMap;

use crate::Violation;

/// The name in [`Violation::checker`].
pub const NAME: &str = "acknowledged";

/// A value and the revision that wrote it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredValue {
    /// The value.
    pub value: String,
    /// The revision.
    pub revision: i64,
}

/// Compares acknowledged writes with the final contents of a store in which no key was deleted.
pub fn check(
    acknowledged: &[(String, StoredValue)],
    final_contents: &BTreeMap<String, StoredValue>,
) -> Vec<Violation> {
    let lost = |(key, write): &(String, StoredValue)| {
        let (value, revision) = (shorten(&write.value), write.revision);
        let was = format!("{key}={value} was acknowledged at revision {revision}");
        match final_contents.get(key) {
            None => Some(format!("{was}, but {key} is missing")),
            Some(found) if found.revision < revision => Some(format!(
                "{was}, but {key} has value {} from revision {}",
                shorten(&found.value),
                found.revision
            )),
            Some(found) if found.revision == revision && found.value != write.value => {
                Some(format!("{was}, but revision {revision} wrote {}", shorten(&found.value)))
            }
            Some(_) => None,
        }
    };
    let violation = |text| Violation { checker: NAME.to_owned(), text, data_loss: true };
    acknowledged.iter().filter_map(lost).map(violation).collect()
}

fn shorten(value: &str) -> String {
    value.chars().take(40).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(key: &str, value: &str, revision: i64) -> (String, StoredValue) {
        (key.to_owned(), StoredValue { value: value.to_owned(), revision })
    }

    fn texts(
        acknowledged: &[(String, StoredValue)],
        final_contents: &[(String, StoredValue)],
    ) -> Vec<String> {
        let found = check(acknowledged, &final_contents.iter().cloned().collect());
        assert!(found.iter().all(|violation| violation.data_loss));
        found.into_iter().map(|violation| violation.text).collect()
    }

    #[test]
    fn present_and_overwritten_writes_are_accepted() {
        let acknowledged = [written("a", "1", 2), written("b", "1", 3), written("a", "2", 5)];
        let final_contents = [written("a", "3", 7), written("b", "1", 3), written("c", "9", 6)];
        assert_eq!(texts(&acknowledged, &final_contents), [""; 0]);
    }

    #[test]
    fn missing_write_is_reported() {
        let found = texts(&[written("a", "1", 2)], &[written("b", "1", 3)]);
        assert_eq!(found, ["a=1 was acknowledged at revision 2, but a is missing"]);
    }

    #[test]
    fn key_with_an_older_write_is_reported() {
        let found = texts(&[written("a", "2", 5)], &[written("a", "1", 2)]);
        let text = "a=2 was acknowledged at revision 5, but a has value 1 from revision 2";
        assert_eq!(found, [text]);
    }

    #[test]
    fn revision_with_another_value_is_reported() {
        let found = texts(&[written("a", "2", 5)], &[written("a", "1", 5)]);
        assert_eq!(found, ["a=2 was acknowledged at revision 5, but revision 5 wrote 1"]);
    }
}
