//! Checks that a value which is written once without faults is written once with them.
//!
//! The end state cannot show two kinds of damage: a random value, such as a password, is generated again; or a
//! value is wrong for some time and then repaired. A status may do the latter, because it reports failures.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::operator::checks::{self, WRITTEN_ONCE};
use crate::operator::compare::end_state::{EndState, describe};
use crate::operator::compare::tolerance::{Mask, Tolerance};
use crate::operator::state::fields::{are_equivalent, dotted, integer};
use crate::operator::state::mirror::Change;
use crate::search::{Entry, Violation};

/// The places whose values are overwritten or removed, each with the group of its object.
pub(crate) type Rewritten = BTreeSet<(String, String)>;

/// Calls `visit` for each value that a change overwrites or removes, with the group, the place, and the old and
/// the new values.
fn each_rewrite<'a>(
    changes: impl Iterator<Item = &'a Change>,
    state: &EndState,
    tolerance: &Tolerance,
    mut visit: impl FnMut(&'a Change, &str, &str, [&[Value]; 2]),
) {
    let names = state.names(tolerance);
    for change in changes {
        let (Some(before), Some(after)) = (&change.before, &change.after) else { continue };
        let group = names.replace(&tolerance.stable_key(&change.key, after.value()));
        let [before, after] = [before, after].map(|it| it.fields(&change.key));
        for (place, old) in before.iter().filter(|(place, old)| after.get(*place) != Some(old)) {
            visit(change, &group, place, [old, after.get(place).map_or(&[], Vec::as_slice)]);
        }
    }
}

/// Returns the places that a run has written more than once.
pub(crate) fn collect<'a>(
    changes: impl Iterator<Item = &'a Change>,
    state: &EndState,
    tolerance: &Tolerance,
) -> Rewritten {
    let mut places = Rewritten::new();
    each_rewrite(changes, state, tolerance, |_, group, place, _| {
        places.insert((group.to_owned(), place.to_owned()));
    });
    places
}

/// Finds the values that the program has overwritten, although runs without faults do not.
pub(crate) fn find(
    changes: &[Change],
    history: &[Entry],
    state: &EndState,
    tolerance: &Tolerance,
    allowed: &Rewritten,
) -> Option<Violation> {
    let mut found = BTreeMap::new();
    let own =
        changes.iter().filter(|change| change.before.is_some() && change.is_by_program(history));
    each_rewrite(own, state, tolerance, |change, group, place, [old, new]| {
        let at = (group.to_owned(), place.to_owned());
        if allowed.contains(&at)
            || are_equivalent(place, new, old)
            || tolerance.ignores_place(group, place)
        {
            return;
        }
        let is_repaired = || {
            let end = state
                .objects
                .stored
                .get(&change.key)
                .filter(|end| end.uid() == change.object().uid());
            end.is_some_and(|end| end.fields(&change.key).get(place).is_some_and(|end| end == old))
        };
        let is_damage = match tolerance.mask(group, place) {
            // Numbers that differ between seeds can be counters or versions.
            Some(Mask::Random) => {
                old.iter().all(|value| value.is_string() && integer(value).is_none())
            }
            Some(_) => false,
            None => {
                !place.starts_with("/status") && place != "/metadata/finalizers" && is_repaired()
            }
        };
        if is_damage {
            let (place, seconds) = (dotted(place), change.at.as_secs_f64());
            let line = format!(
                "{group}: {place} changes from {} to {} at {seconds:.3} s",
                describe(old),
                describe(new)
            );
            found.entry(at).or_insert(line);
        }
    });
    let title = "the program overwrites a value that it writes only once without faults";
    let places = found.keys().map(|(group, place)| (group.as_str(), Some(place.as_str())));
    (!found.is_empty())
        .then(|| checks::about(WRITTEN_ONCE, title, found.values().cloned().collect(), places))
}
