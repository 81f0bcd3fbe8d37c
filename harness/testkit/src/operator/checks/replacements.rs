//! Checks that the program deletes an object after a step also under faults, if it always does so without them.
//!
//! The end state cannot show a missing deletion if a successor takes the name, as in the restart of a group of pods.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::check::{Check, Precedence};
use super::evidence::{Baseline, BaselineRun, Finished, Purpose, Timing};
use super::violations;
use crate::operator::compare::end_state::EndState;
use crate::operator::compare::tolerance::Tolerance;
use crate::operator::state::fields::{Fields, flatten};
use crate::operator::state::mirror::Change;
use crate::operator::state::objects::Stored;
use crate::search::{Basis, Entry, Kind, Remedy, Violation, steps};

pub(crate) const NAME: &str = "replacements";
pub(super) const RULE: &str =
    "After each step, the operator deletes the objects that it always deletes in the baseline.";

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Replacements {
    /// The replacements that baseline runs with two seeds have in common.
    expected: Vec<Replacement>,
}

impl Check for Replacements {
    /// An object that should be gone is usually an end state difference, which says enough.
    fn precedence(&self) -> Precedence {
        Precedence::Fallback
    }

    fn learn(&mut self, baseline: &Baseline<'_>) {
        let is_usual = |it: &&BaselineRun| {
            matches!(it.purpose, Purpose::First | Purpose::Variation(Timing::Usual))
        };
        let mut all = baseline.typical_runs().filter(is_usual).map(
            |BaselineRun { result, evidence, .. }| {
                collect(&evidence.changes, &result.history, &evidence.last, baseline.tolerance)
            },
        );
        if let (Some(one), Some(two)) = (all.next(), all.next()) {
            self.expected = one.into_iter().filter(|it| two.contains(it)).collect();
        }
    }

    fn after_run(&self, run: &Finished<'_>) -> Option<Violation> {
        find(&self.expected, run.changes, run.history, run.comparable_end?, run.tolerance)
    }
}

/// An object that the program deletes because of a step.
#[derive(Clone, Deserialize, PartialEq, Serialize)]
struct Replacement {
    /// The first write of the step.
    step: String,
    group: String,
    /// Its fields before the step. A late program can have an object in another form, which needs no replacement.
    form: Fields,
}

/// Returns the objects that lived at `time` and are `wanted`, each with its group and its form.
fn living(
    changes: &[Change],
    end: &EndState,
    time: Duration,
    tolerance: &Tolerance,
    wanted: impl Fn(&str, &Stored) -> bool,
) -> Vec<(String, Fields, Arc<Stored>)> {
    let mut objects: BTreeMap<_, _> = end.written().collect();
    for change in changes.iter().rev().take_while(|it| it.at >= time) {
        match &change.before {
            Some(before) => objects.insert(&change.key, before),
            None => objects.remove(&change.key),
        };
    }
    let names = end.names_in_writes(tolerance);
    let describe = |(key, stored): (&String, &Arc<Stored>)| {
        let group = names.replace(&tolerance.stable_key(key, stored.value()));
        (wanted(&group, stored) && stored.is_alive()).then(|| {
            let mut form = tolerance.apply(&group, flatten(key, stored.value(), &names));
            form.retain(|place, _| !place.starts_with("/status"));
            (group, form, stored.clone())
        })
    };
    objects.into_iter().filter_map(describe).collect()
}

/// Returns the replacements of a run without faults.
fn collect(
    changes: &[Change],
    history: &[Entry],
    end: &EndState,
    tolerance: &Tolerance,
) -> Vec<Replacement> {
    let (numbers, mut all) = (steps(history), Vec::new());
    let entries = || history.iter().zip(&numbers);
    for step in 1..=numbers.last().copied().unwrap_or(0) {
        let own = Vec::from_iter(entries().filter(|it| *it.1 == step).map(|it| it.0));
        let deleted = own.iter().filter_map(|it| it.api()).flat_map(|api| &api.deleted);
        let deleted: BTreeSet<_> = deleted.map(String::as_str).collect();
        // A later step can undo this one before a late program sees it.
        let is_revised = entries().any(|(later, number)| {
            let is_same =
                |it: &&Entry| it.kind == Kind::User && it.moment.object == later.moment.object;
            *number > step && later.kind == Kind::User && own.iter().any(is_same)
        });
        if deleted.is_empty() || is_revised {
            continue;
        }
        let is_deleted = |_: &str, it: &Stored| it.uid().is_some_and(|it| deleted.contains(it));
        let objects = living(changes, end, own[0].at, tolerance, is_deleted).into_iter();
        let step = own[0].moment.to_string();
        all.extend(objects.map(|(group, form, _)| Replacement { step: step.clone(), group, form }));
    }
    all
}

/// Finds the expected replacements whose objects have all survived as they were. A change in place can do instead.
fn find(
    expected: &[Replacement],
    changes: &[Change],
    history: &[Entry],
    end: &EndState,
    tolerance: &Tolerance,
) -> Option<Violation> {
    expected.first()?;
    let is_missing = |wanted: &&Replacement| {
        let mut writes = history.iter().filter(|it| it.kind == Kind::User);
        writes.find(|it| it.moment.to_string() == wanted.step).is_some_and(|step| {
            let [old, last] = [step.at, Duration::MAX].map(|time| {
                let all =
                    living(changes, end, time, tolerance, |it, _| it == wanted.group).into_iter();
                let same = all.filter(|(_, form, _)| *form == wanted.form);
                BTreeSet::from_iter(same.filter_map(|(.., stored)| stored.uid().map(str::to_owned)))
            });
            !old.is_empty() && old.is_subset(&last)
        })
    };
    let compared = expected.iter().filter(|it| !tolerance.ignores_object(&it.group));
    let missing: BTreeMap<_, _> =
        compared.filter(is_missing).map(|it| (&it.group, &it.step)).collect();
    let details =
        missing.iter().map(|(group, step)| format!("{group} is not deleted after {step}"));
    let title = "the operator keeps an object that it deletes in the baseline";
    let places = missing.keys().map(|group| (group.as_str(), None));
    let violation = violations::about(NAME, title, details.collect(), places);
    let remedies = vec![Remedy::SkipCheck(NAME.into())];
    (!missing.is_empty()).then(|| Violation {
        remedies,
        basis: Basis::Object,
        ..violation.recent()
    })
}
