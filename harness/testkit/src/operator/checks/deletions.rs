//! Finds objects that the tested program deletes while their owner lives.
//!
//! Such a deletion can be intended, for example when an operator has fewer replicas to run. It is an error if
//! a fault causes it, even if the program creates the object again: its data can be lost.

use std::collections::{BTreeMap, BTreeSet};

use apimachinery::items;
use serde::{Deserialize, Serialize};

use super::check::Check;
use super::evidence::{Baseline, BaselineRun, Finished};
use super::violations;
use crate::operator::compare::end_state::EndState;
use crate::operator::compare::tolerance::Tolerance;
use crate::operator::state::mirror::Change;
use crate::operator::state::objects::without_group;
use crate::search::{Basis, Entry, Remedy, Violation};

pub(crate) const NAME: &str = "deletions";
pub(super) const RULE: &str =
    "The operator deletes an existing owner's children no more often than in the baseline.";

/// A number for each group of objects.
type Counts = BTreeMap<String, usize>;

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Deletions {
    /// How often a baseline run deleted an object whose owner existed.
    allowed: Counts,
    /// The most objects that existed at one time.
    peaks: Counts,
}

impl Check for Deletions {
    fn learn(&mut self, baseline: &Baseline<'_>) {
        for BaselineRun { result, evidence, .. } in baseline.typical_runs() {
            let (changes, end, tolerance) = (&evidence.changes, &evidence.last, baseline.tolerance);
            let deleted = count(changes, &result.history, end, tolerance, None);
            let peaks = peaks(changes, end, tolerance);
            for (counts, most) in [(deleted, &mut self.allowed), (peaks, &mut self.peaks)] {
                for (group, count) in counts {
                    let allowed = most.entry(group).or_default();
                    *allowed = count.max(*allowed);
                }
            }
        }
    }

    fn after_run(&self, run: &Finished<'_>) -> Option<Violation> {
        let actual =
            count(run.changes, run.history, run.comparable_end?, run.tolerance, Some(self));
        find(&actual, &self.allowed, run.history, run.tolerance)
    }

    /// Findings that were accepted with 0.2.0 also list the deletions of surplus objects.
    fn explain(&self, run: &Finished<'_>, violation: &mut Violation) {
        let Some(end) = run.comparable_end else { return };
        let all = count(run.changes, run.history, end, run.tolerance, None);
        let former = find(&all, &self.allowed, run.history, run.tolerance);
        violation.excused.extend(former.into_iter().flat_map(|it| it.symptoms));
    }
}

/// Returns the most objects of each group that have lived at one time.
fn peaks(changes: &[Change], state: &EndState, tolerance: &Tolerance) -> Counts {
    let mut peaks = Counts::new();
    follow_groups(changes, state, tolerance, |_, group, living| {
        let peak = peaks.entry(group.to_owned()).or_default();
        *peak = living.len().max(*peak);
    });
    peaks
}

/// Calls `visit` for each change of an object with a generated name, with its group and the uids of the group's
/// living objects, the oldest first.
fn follow_groups<'a>(
    changes: &'a [Change],
    state: &EndState,
    tolerance: &Tolerance,
    mut visit: impl FnMut(&'a str, &str, &[&'a str]),
) {
    let (names, mut groups) = (state.names(tolerance), BTreeMap::<_, Vec<_>>::new());
    for change in changes {
        let group = names.replace(&tolerance.stable_key(&change.key, change.object().value()));
        let Some(uid) = change.object().uid().filter(|_| group.contains('*')) else { continue };
        let living = groups.entry(group.clone()).or_default();
        living.extend(change.before.is_none().then_some(uid));
        visit(uid, &group, living);
        if change.after.as_ref().is_none_or(|it| !it.is_alive()) {
            living.retain(|it| *it != uid);
        }
    }
}

/// Counts the deletions of a run. With `usual`, it leaves out those of a surplus: of an object that has had as many
/// older ones beside it, for all of its life, as runs without faults have in all. The age does not count in a
/// temporary group, whose objects the program deletes without faults too, and of which none is left.
fn count(
    changes: &[Change],
    history: &[Entry],
    state: &EndState,
    tolerance: &Tolerance,
    usual: Option<&Deletions>,
) -> Counts {
    let deleted = history.iter().filter_map(Entry::api).flat_map(|api| &api.deleted);
    let names = state.names(tolerance);
    let group = |change: &Change| {
        names.replace(&tolerance.stable_key(&change.key, change.object().value()))
    };
    let changed: BTreeSet<_> = changes.iter().map(|change| &change.key).collect();
    let installed = state.objects.stored.iter().filter(|(key, _)| !changed.contains(key));
    let mut deleted: BTreeSet<_> = deleted.map(String::as_str).collect();
    if let Some(usual) = usual.filter(|_| !deleted.is_empty()) {
        let left: BTreeSet<_> = state
            .written()
            .map(|(key, it)| names.replace(&tolerance.stable_key(key, it.value())))
            .collect();
        let mut is_surplus = BTreeMap::new();
        follow_groups(changes, state, tolerance, |uid, group, living| {
            if let Some(older) = living.iter().position(|it| *it == uid) {
                let is_temporary =
                    usual.allowed.get(group).is_some_and(|it| *it > 0) && !left.contains(group);
                let others = if is_temporary { living.len() - 1 } else { older };
                is_surplus.insert(uid, usual.peaks.get(group).is_some_and(|peak| others >= *peak));
            }
        });
        deleted.retain(|uid| is_surplus.get(uid) != Some(&true));
    }
    let living = installed.filter(|_| !deleted.is_empty()).filter_map(|(_, it)| it.uid()).collect();
    let mut counts: Counts = changes.iter().map(|change| (group(change), 0)).collect();
    counts.extend(count_in(changes, &deleted, living, group));
    counts
}

/// Finds a group with more deletions than `expected`. A group that runs without faults never have is not needed.
fn find(
    actual: &Counts,
    expected: &Counts,
    history: &[Entry],
    tolerance: &Tolerance,
) -> Option<Violation> {
    let surplus = actual.iter().filter(|(group, _)| !tolerance.ignores_object(group)).filter_map(
        |(group, count)| {
            let allowed = expected.get(group)? + unknown_creations(group, history);
            (*count > allowed).then(|| {
                (group.as_str(), format!("{group}: deletions: {count}, expected: {allowed}"))
            })
        },
    );
    let (groups, details): (Vec<_>, Vec<_>) = surplus.unzip();
    let title = "the operator deletes an object whose owner still exists";
    let violation =
        violations::about(NAME, title, details, groups.iter().map(|group| (*group, None)));
    // To ignore the objects would also leave them out of the end state.
    (!groups.is_empty()).then(|| Violation {
        remedies: vec![Remedy::SkipCheck(NAME.into())],
        basis: Basis::Object,
        ..violation
    })
}

/// Counts the objects with generated names of which the program could not know that they exist: the answer was
/// lost, or a second replica created them. It can only delete the surplus, as the ReplicaSet controller does.
fn unknown_creations(group: &str, history: &[Entry]) -> usize {
    let Some(prefix) = without_group(group).strip_suffix('*') else { return 0 };
    let is_creation = |it: &&Entry| {
        it.moment.verb == "POST" && it.moment.object == prefix && it.is_accepted_write()
    };
    let creations: Vec<_> = history.iter().filter(is_creation).collect();
    let is_unknown = |entry: &&&Entry| {
        entry.fault.is_some_and(|fault| fault.loses_answer() || fault.false_answer().is_some())
            || entry.sender.replica != creations[0].sender.replica
    };
    creations.iter().filter(is_unknown).count()
}

/// Counts the objects in `deleted` that are removed or marked for deletion while an owner lives. `living` are the
/// uids of the objects without changes.
fn count_in<'a>(
    changes: &'a [Change],
    deleted: &BTreeSet<&str>,
    mut living: BTreeSet<&'a str>,
    group: impl Fn(&Change) -> String,
) -> Counts {
    let mut counts = Counts::new();
    for change in changes {
        let Some(uid) = change.object().uid() else { continue };
        if change.after.as_ref().is_some_and(|after| after.is_alive()) {
            living.insert(uid);
            continue;
        }
        living.remove(uid);
        let before = change.before.as_ref().filter(|it| it.is_alive() && deleted.contains(uid));
        let Some(before) = before else { continue };
        let mut owners = items(&before.value()["metadata"]["ownerReferences"]);
        if owners.any(|owner| owner["uid"].as_str().is_some_and(|uid| living.contains(uid))) {
            *counts.entry(group(change)).or_default() += 1;
        }
    }
    counts
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::operator::state::objects::Stored;

    /// A key, and its object unless it is removed.
    type Write = (&'static str, Option<Value>);

    fn put(key: &'static str, uid: &str, owner: &str, is_marked: bool) -> Write {
        let mut meta = json!({ "uid": uid, "ownerReferences": [{ "uid": owner }] });
        if is_marked {
            meta["deletionTimestamp"] = "2017-10-27T14:10:00Z".into();
        }
        (key, Some(json!({ "metadata": meta })))
    }

    fn remove(key: &'static str) -> Write {
        (key, None)
    }

    /// Returns the deletions of a child by the program.
    fn deletions(end: impl IntoIterator<Item = Write>) -> BTreeMap<String, usize> {
        let writes =
            [put("owner", "1", "", false), put("child", "2", "1", false)].into_iter().chain(end);
        let mut objects = BTreeMap::new();
        let changes = writes.map(|(key, object)| {
            let after = object.map(|object| Stored::of_value(object, None));
            let before = objects.insert(key, after.clone()).flatten();
            Change { at: Default::default(), key: key.to_owned(), before, after }
        });
        let (changes, deleted): (Vec<_>, _) = (changes.collect(), BTreeSet::from(["2", "4"]));
        count_in(&changes, &deleted, BTreeSet::new(), |change| change.key.clone())
    }

    #[test]
    fn deletions_after_the_end_of_the_owner_are_accepted() {
        assert!(deletions([remove("owner"), remove("child")]).is_empty());
        assert!(deletions([put("owner", "1", "", true), remove("child")]).is_empty());
        // The object has another owner now.
        let released = [put("child", "2", "", false), remove("child")];
        assert!(deletions(released).is_empty());
        // The garbage collector deletes a successor of the child.
        let successor = [remove("owner"), remove("child"), put("child", "3", "1", false)];
        assert!(deletions(successor.into_iter().chain([remove("child")])).is_empty());
    }

    #[test]
    fn deletions_while_the_owner_lives_are_counted_once() {
        let expected = BTreeMap::from([("child".to_owned(), 1)]);
        assert_eq!(deletions([remove("child")]), expected);
        assert_eq!(deletions([put("child", "2", "1", true), remove("child")]), expected);
        // The owner and the child have successors with the same names.
        let successors = [put("owner", "3", "", false), put("child", "4", "3", false)];
        let changes = [remove("owner"), remove("child")].into_iter().chain(successors);
        assert_eq!(deletions(changes.chain([remove("child")])), expected);
    }
}
