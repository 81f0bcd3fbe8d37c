//! Checks that a value which is written once without faults is written once with them.
//!
//! The end state cannot show two kinds of damage: a random value, such as a password, is generated again; or a
//! value is wrong for some time and then repaired. A status may do the latter, because it reports failures.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::check::Check;
use super::evidence::{Baseline, BaselineRun, Finished};
use super::violations;
use crate::operator::compare::end_state::{EndState, describe};
use crate::operator::compare::tolerance::{Mask, Tolerance};
use crate::operator::state::fields::{Rewritten, are_equivalent, dotted, integer};
use crate::operator::state::mirror::Change;
use crate::search::{Basis, Entry, Violation};

pub(crate) const NAME: &str = "written-once";
pub(super) const RULE: &str =
    "A value that the operator writes only once in the baseline is never overwritten.";

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct WrittenOnce {
    /// The places that a baseline run overwrote.
    allowed: Rewritten,
}

impl Check for WrittenOnce {
    fn learn(&mut self, baseline: &Baseline<'_>) {
        for BaselineRun { evidence, .. } in baseline.typical_runs() {
            self.allowed.extend(collect(
                evidence.changes.iter(),
                &evidence.last,
                baseline.tolerance,
            ));
        }
    }

    fn after_run(&self, run: &Finished<'_>) -> Option<Violation> {
        let (history, end) = (run.history, run.comparable_end?);
        let violation = find(run.changes, history, end, run.tolerance, &self.allowed)?;
        // Only a second process can have values of its own, and finding them takes another run.
        if history.iter().all(|it| it.sender.process() == history[0].sender.process()) {
            return Some(violation);
        }
        let allowed = &self.allowed | &(run.values_of_process)();
        find(run.changes, history, end, run.tolerance, &allowed)
    }
}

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
fn find(
    changes: &[Change],
    history: &[Entry],
    state: &EndState,
    tolerance: &Tolerance,
    allowed: &Rewritten,
) -> Option<Violation> {
    let (mut found, mut damaging) = (BTreeMap::new(), Vec::new());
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
            damaging.extend((!found.contains_key(&at)).then_some(change));
            found.entry(at).or_insert(line);
        }
    });
    let title = "the operator overwrites a value that it writes only once in the baseline";
    let places = found.keys().map(|(group, place)| (group.as_str(), Some(place.as_str())));
    // The baseline may rewrite the field that matters, such as a selector, and leave only an annotation to be noticed.
    let mut others = BTreeSet::new();
    each_rewrite(damaging.into_iter(), state, tolerance, |_, group, place, [old, new]| {
        let is_found = found.contains_key(&(group.to_owned(), place.to_owned()));
        if !is_found && !place.starts_with("/status") && !tolerance.ignores_place(group, place) {
            others.insert(format!(
                "{group}: the same write changes {} from {} to {}",
                dotted(place),
                describe(old),
                describe(new)
            ));
        }
    });
    let details = found.values().chain(&others).cloned().collect();
    let mut violation = violations::about(NAME, title, details, places);
    if !others.is_empty() {
        violation.remedies.clear();
    }
    (!found.is_empty()).then_some(Violation { basis: Basis::Value, ..violation })
}
