//! Checks that a living object keeps the value that the program has assigned to it, such as an address or a port.
//!
//! The end state cannot show a change, because the program may assign such values in any order.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::check::Check;
use super::evidence::{Baseline, BaselineRun, Finished};
use super::violations;
use crate::operator::compare::end_state::{EndState, describe};
use crate::operator::compare::renaming::shape;
use crate::operator::compare::tolerance::{Mask, Tolerance};
use crate::operator::state::fields::{Rewritten, dotted, text};
use crate::operator::state::mirror::Change;
use crate::operator::state::names::addresses_of;
use crate::search::{Basis, Entry, Violation};

pub(crate) const NAME: &str = "assignments";
pub(super) const RULE: &str = "An assigned value, such as an address, stays the same for its object's lifetime if it does so in the baseline.";

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Assignments {
    /// The places whose assigned values changed in a baseline run.
    allowed: Rewritten,
}

impl Check for Assignments {
    fn learn(&mut self, baseline: &Baseline<'_>) {
        for BaselineRun { result, evidence, .. } in baseline.typical_runs() {
            let changed =
                collect(&evidence.changes, &result.history, &evidence.last, baseline.tolerance);
            self.allowed.extend(changed.into_keys());
        }
    }

    fn after_run(&self, run: &Finished<'_>) -> Option<Violation> {
        find(collect(run.changes, run.history, run.comparable_end?, run.tolerance), &self.allowed)
    }
}

/// Describes the first change of each assigned value, by its group and its place.
fn collect(
    changes: &[Change],
    history: &[Entry],
    state: &EndState,
    tolerance: &Tolerance,
) -> BTreeMap<(String, String), String> {
    // The program only reports the addresses that the cluster assigns.
    let versions = changes.iter().map(|it| (&it.key, it.object())).chain(&state.objects.stored);
    let reported: BTreeSet<_> = versions.flat_map(|(key, it)| addresses_of(key, it)).collect();
    let names = state.names(tolerance);
    let (mut held, mut found) = (BTreeMap::<_, Vec<Value>>::new(), BTreeMap::new());
    for change in changes {
        let (Some(before), Some(after)) = (&change.before, &change.after) else { continue };
        if !change.is_by_program(history) {
            continue;
        }
        let group = names.replace(&tolerance.stable_key(&change.key, after.value()));
        let is_assigned = |place: &str, value: &Value| {
            let value = text(value);
            let is_address = value.parse::<IpAddr>().is_ok_and(|it| !it.is_unspecified());
            (is_address || tolerance.mask(&group, place) == Some(Mask::Assigned))
                && !(value.is_empty() || reported.contains(&*value) || tolerance.given.has(&value))
        };
        for version in [before, after] {
            for (place, values) in version.fields(&change.key) {
                let new =
                    Vec::from_iter(values.iter().filter(|it| is_assigned(place, it)).cloned());
                if new.is_empty() || tolerance.ignores_place(&group, place) {
                    continue;
                }
                let holder = (&change.key, after.uid(), place);
                let old = held.insert(holder, new.clone()).unwrap_or_default();
                if old.iter().any(|it| !new.contains(it)) && new.iter().any(|it| !old.contains(it))
                {
                    let (old, new, at) = (describe(&old), describe(&new), change.at.as_secs_f64());
                    let line = format!(
                        "{group}: {} changes from {old} to {new} at {at:.3} s",
                        dotted(place)
                    );
                    found.entry((group.clone(), place.clone())).or_insert(line);
                }
            }
        }
    }
    found
}

/// Finds the changes that runs without faults do not have. Which of several holders has to give way can vary.
fn find(mut found: BTreeMap<(String, String), String>, allowed: &Rewritten) -> Option<Violation> {
    let shapes = Vec::from_iter(found.keys().map(|(group, place)| shape(group, place)));
    found.retain(|site, _| {
        let own = shape(&site.0, &site.1);
        let usual = allowed.iter().filter(|(group, place)| shape(group, place) == own).count();
        !allowed.contains(site) && shapes.iter().filter(|it| **it == own).count() > usual
    });
    let title = "the operator changes a value that it had assigned to an existing object";
    let places = found.keys().map(|(group, place)| (group.as_str(), Some(place.as_str())));
    let violation = violations::about(NAME, title, found.values().cloned().collect(), places);
    (!found.is_empty()).then(|| Violation { basis: Basis::Value, ..violation.recent() })
}
