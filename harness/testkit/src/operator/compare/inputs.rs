//! Recognises values that follow the user's input, so that a stale one is never learned as noise.
//!
//! Two control runs with the same seed and timing, one with the first input and one with the final input, show what
//! the operator derives from it, including hashes and computed numbers. Where the workload allows no such runs,
//! only literal copies of the user's values are recognised.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::end_state::{Difference, EndState, Kind};
use super::history::is_record;
use super::texts::plain;
use super::tolerance::Tolerance;

/// The smallest number that does not equal one of the user's by chance.
pub(super) const TELLING_MIN: i64 = 100;

/// Words, each after the one that precedes it. In a file, that is usually the name of the setting.
type Words = BTreeSet<(String, String)>;

/// For each group and place, the words that only the first input produces, and those that only the final one does.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(crate) struct Inputs(BTreeMap<String, BTreeMap<String, [Words; 2]>>);

/// Returns the words that only the expected values have, and those that only the actual ones have.
fn differing_words(difference: &Difference) -> Option<[Words; 2]> {
    let Kind::Field { place, actual, expected } = &difference.kind else { return None };
    let words = |value: &Value| {
        let text = plain(&difference.group, place, value);
        let all = text.split(|c: char| !c.is_alphanumeric() && !"._-".contains(c));
        let all = Vec::from_iter([""].into_iter().chain(all.filter(|it| !it.is_empty())));
        Vec::from_iter(all.windows(2).map(|it| (it[0].to_owned(), it[1].to_owned())))
    };
    let [one, two] = [expected, actual].map(|it| Words::from_iter(it.iter().flat_map(words)));
    Some([&one - &two, &two - &one])
}

impl Inputs {
    /// Compares the states after each step, with the first and with the final input.
    pub fn new(first: &[EndState], last: &[EndState], tolerance: &Tolerance) -> Self {
        let (mut inputs, mut seen) = (Inputs::default(), BTreeSet::new());
        for (first, last) in first.iter().zip(last) {
            // After its first step, an object also reflects how often it has changed.
            for it in
                last.differences(first, tolerance).iter().filter(|it| !seen.contains(&it.group))
            {
                let words = it.place().map(str::to_owned).zip(differing_words(it));
                inputs.0.entry(it.group.clone()).or_default().extend(words);
            }
            seen.extend(first.by_group(tolerance).into_keys());
        }
        inputs
    }
}

/// Returns whether the expected value, and whether the actual value, is the one for the first input, while the
/// other is the one for the final input.
pub(crate) fn stale_sides(difference: &Difference, tolerance: &Tolerance) -> [bool; 2] {
    let sides = || {
        let places = tolerance.inputs.as_ref()?.0.get(&difference.group)?;
        let [old, new] = places.get(difference.place()?).filter(|_| !is_record(difference))?;
        let [expected, actual] = &differing_words(difference)?;
        let fits = |one: &Words, two: &Words| one == two || !one.is_disjoint(two);
        Some([fits(old, expected) && fits(new, actual), fits(old, actual) && fits(new, expected)])
    };
    sides().unwrap_or_default()
}

/// Returns whether two values differ because they were derived from different inputs.
pub(crate) fn follows_input(difference: &Difference, tolerance: &Tolerance) -> bool {
    let Some([expected, actual]) = differing_words(difference) else { return false };
    let is_telling = |(key, word): &&(String, String)| {
        let is_small =
            word.parse::<i64>().is_ok_and(|it| it < TELLING_MIN) || word.parse::<bool>().is_ok();
        !is_small || (tolerance.inputs.is_none() && !key.is_empty() && !difference.is_of_notes())
    };
    let is_copy = expected.iter().filter(is_telling).any(|(key, old)| {
        actual.iter().any(|(other, new)| key == other && tolerance.given.are_alternatives(old, new))
    });
    (is_copy && !is_record(difference)) || stale_sides(difference, tolerance).contains(&true)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::operator::compare::end_state::tests::{lines, state};
    use crate::operator::compare::variation::learn_timing;

    fn file(text: &str) -> EndState {
        state([("configmaps/d/a".to_owned(), json!({ "data": { "file": text } }))])
    }

    /// Returns whether a late start teaches the comparison to ignore the difference.
    fn is_learned(controls: Option<[&str; 2]>, [baseline, late]: [&str; 2]) -> bool {
        let mut tolerance = Tolerance::default();
        tolerance.given.add("", &json!({ "size": 1, "version": "7.0" }));
        tolerance.given.add("", &json!({ "size": 2, "version": "7.2" }));
        tolerance.inputs =
            controls.map(|[one, two]| Inputs::new(&[file(one)], &[file(two)], &tolerance));
        learn_timing(&mut tolerance, &file(baseline), &file(late));
        lines(&file(late), &file(baseline), &tolerance).is_empty()
    }

    #[test]
    fn derived_value_is_never_noise_but_a_counter_is() {
        for pair in
            [["workers = 1", "workers = 2"], ["-Xmx512m", "-Xmx1024m"], ["9f86d081", "60303ae2"]]
        {
            assert!(!is_learned(Some(pair), pair), "{pair:?}");
        }
        let controls = Some(["revision 1\nworkers 1", "revision 1\nworkers 2"]);
        assert!(is_learned(controls, ["revision 2\nworkers 2", "revision 1\nworkers 2"]));
        assert!(!is_learned(controls, ["revision 2\nworkers 1", "revision 1\nworkers 2"]));
    }

    #[test]
    fn literal_copy_is_recognised_without_controls() {
        assert!(!is_learned(None, ["workers = 1", "workers = 2"]));
        assert!(!is_learned(None, ["db:7.0", "db:7.2"]));
        assert!(is_learned(None, ["took 1 s", "took 301 s"]));
    }
}
