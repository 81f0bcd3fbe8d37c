//! Groups failing runs by their likely cause.
//!
//! Two runs need the same check and the same kinds of differences, whatever the objects are called. They then have
//! one cause if the fault hit the same request up to object names, or if the same object went wrong in the same way.
//! Spec changes have one cause if they change the same field, or if the same paths differ, whatever their values.

use std::collections::{BTreeMap, BTreeSet};

use super::failure::Failure;
use crate::search::record::injection::{Fault, Injection, Schedule};

type Paths = BTreeSet<String>;

/// Returns the verb, the resource and the subresource at the last fault.
fn request(schedule: &Schedule) -> Option<(&str, &str, Option<&str>)> {
    let moment = &schedule.0.last()?.moment;
    let mut steps = moment.object.trim_start_matches('/').split('/');
    let resource = steps.next()?;
    let subresource =
        steps.enumerate().find(|(index, it)| *index == 2 || (*index == 1 && *it == "status"));
    Some((&moment.verb, resource, subresource.map(|it| it.1)))
}

/// Returns whether two spec changes exercise the same code: that for one field, or the recovery from any broken value.
fn is_same_change(one: &Injection, two: &Injection) -> bool {
    one.moment.verb == two.moment.verb
        && match one.fault.is_repair() || two.fault.is_repair() {
            true => {
                one.fault == two.fault
                    || (one.fault.is_repair() == two.fault.is_repair()
                        && one.moment.object == two.moment.object)
            }
            false => one.moment.object == two.moment.object,
        }
}

impl Failure {
    pub(crate) fn schedules(&self) -> impl Iterator<Item = &Schedule> {
        [&self.0.schedule].into_iter().chain(&self.0.similar)
    }

    /// Returns the objects and fields that went wrong.
    fn paths(&self) -> Paths {
        self.0.violation.damage().into_keys().collect()
    }

    /// Returns whether two failures probably show the same bug.
    pub(crate) fn has_cause_of(&self, other: &Failure) -> bool {
        let (one, two) = (&self.0.violation, &other.0.violation);
        let changes = self.0.schedule.change().zip(other.0.schedule.change());
        let has_fault = |it: &Failure| it.can_be_accepted() && it.0.schedule.change().is_none();
        if changes.is_none() && (!has_fault(self) || !has_fault(other)) {
            return one.symptoms == two.symptoms;
        }
        let is_same_request =
            self.schedules().any(|own| other.schedules().any(|it| request(it) == request(own)));
        let damage = [one.damage(), two.damage()];
        let kinds =
            damage.each_ref().map(|all| BTreeSet::from_iter(all.values().map(|it| &it.kind)));
        let mut common = damage[0]
            .iter()
            .filter_map(|(symptom, it)| Some((it, damage[1].get(symptom)?)))
            .peekable();
        let is_same_damage = common.peek().is_some() && common.all(|(one, two)| one == two);
        if let Some((own, its)) = changes {
            let [paths, others] = [self, other].map(Failure::paths);
            let is_alike = paths == others || (kinds[0] == kinds[1] && !paths.is_disjoint(&others));
            return one.check == two.check && (is_same_change(own, its) || is_alike);
        }
        one.check == two.check && kinds[0] == kinds[1] && (is_same_request || is_same_damage)
    }
}

/// Returns the sets of paths that differ after changes to several fields.
fn widespread_paths(failures: &[Failure]) -> BTreeSet<Paths> {
    let mut fields = BTreeMap::<_, BTreeSet<_>>::new();
    for failure in failures {
        let changes = failure.schedules().filter_map(Schedule::change);
        fields.entry(failure.paths()).or_default().extend(changes.map(|it| &it.moment.object));
    }
    fields.into_iter().filter(|(_, fields)| fields.len() > 1).map(|(paths, _)| paths).collect()
}

/// Returns whether one of two changes has more than the other's widespread paths. Joining them would let a path that
/// differs after every change absorb all other findings.
fn exceeds_widespread(one: &Failure, two: &Failure, widespread: &BTreeSet<Paths>) -> bool {
    if [one, two].iter().any(|it| it.0.schedule.change().is_none_or(|it| it.fault.is_repair())) {
        return false;
    }
    let mut paths = [one.paths(), two.paths()];
    paths.sort_by_key(BTreeSet::len);
    let [fewer, more] = paths;
    fewer != more && fewer.is_subset(&more) && widespread.contains(&fewer)
}

/// Returns the failures of each cause, the one with the fewest faults first.
pub(crate) fn partition(failures: Vec<Failure>) -> Vec<Vec<Failure>> {
    let widespread = widespread_paths(&failures);
    let mut groups = Vec::<Vec<Failure>>::new();
    for failure in failures {
        let is_related = |group: &[Failure]| {
            failure.can_be_accepted()
                && group.iter().any(|it| {
                    it.0.reason == failure.0.reason
                        && it.has_cause_of(&failure)
                        && !exceeds_widespread(it, &failure, &widespread)
                })
        };
        let first = groups.iter().position(|it| is_related(it)).unwrap_or(groups.len());
        let mut joined = Vec::from_iter(groups.extract_if(.., |it| is_related(it)).flatten());
        joined.push(failure);
        joined.sort_by_key(|it| (it.0.schedule.0.len(), it.0.runs));
        groups.insert(first, joined);
    }
    groups
}

/// Returns one finding for each cause.
pub(crate) fn group(mut failures: Vec<Failure>) -> Vec<Failure> {
    // The baseline includes the upgrade, so a write that the upgrade makes invalid fails there too.
    let is_upgrade =
        |it: &&Failure| it.0.schedule.change().is_some_and(|it| it.fault == Fault::Upgrade);
    if let Some(damage) = failures.iter().find(is_upgrade).map(|it| it.0.violation.damage()) {
        failures.retain(|it| !it.0.schedule.0.is_empty() || it.0.violation.damage != damage);
    }
    let join = |mut first: Failure, other: Failure| {
        let schedules = Vec::from_iter(
            other.schedules().filter(|it| first.schedules().all(|own| own != *it)).cloned(),
        );
        let further = &other.0.violation.symptoms - &first.0.violation.symptoms;
        first.0.similar.extend(schedules);
        first.0.further.extend(further.into_iter().chain(other.0.further));
        first
    };
    partition(failures).into_iter().filter_map(|it| it.into_iter().reduce(join)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::search::record::result::RunResult;
    use crate::search::record::violation::{Damage, Violation};

    /// `wrong` has the names of the objects, the field and its value.
    fn failure((schedule, wrong): (&str, [&str; 3])) -> Failure {
        let [names, kind, value] = wrong;
        let mut violation = Violation::default();
        for symptom in names.split(' ').map(|it| format!("{it}: {kind}")) {
            violation.symptoms.insert(symptom.clone());
            violation.damage.insert(symptom, Damage { kind: kind.into(), value: value.into() });
        }
        let run = RunResult { violation: Some(violation), ..RunResult::default() };
        Failure::new(&run, &schedule.parse().expect("a schedule"), 3, None)
    }

    #[test]
    fn one_bug_is_one_finding_and_different_bugs_stay_apart() {
        for (other, count) in [
            (("timeout@PUT pods/e/b#2", ["b", "message", "other"]), 1),
            (("downtime@USER-PUT dbs/d/a", ["a b", "message", "timed out"]), 1),
            (("kill@PUT pods/d/b", ["b", "size", "timed out"]), 2),
            (("kill@PUT pods/d/b/status", ["b", "message", "timed out"]), 2),
            (("kill@POST pods/d/b", ["b", "message", "timed out"]), 2),
            (("stale-cache@ADDED pods/d/a", ["a", "message", "it exists"]), 2),
        ] {
            let all = [("kill@PUT pods/d/a", ["a", "message", "timed out"]), other];
            assert_eq!(group(all.map(failure).into()).len(), count, "{other:?}");
        }
    }

    #[test]
    fn repair_and_revert_of_one_field_are_one_finding() {
        for (other, count) in [
            ("revert-field@Db/a .spec.image", 1),
            ("revert-field@Db/a .spec.size", 2),
            ("change-field@Db/a .spec.image", 2),
        ] {
            let all =
                [("repair-field@Db/a .spec.image", ["a", "gone", ""]), (other, ["b", "image", ""])];
            assert_eq!(group(all.map(failure).into()).len(), count, "{other}");
        }
    }

    #[test]
    fn one_path_is_one_finding_and_absorbs_no_other() {
        let all = [
            ("set-field@Db/a .spec.x", ["hash", "differs", "abc"]),
            ("set-field@Db/a .spec.y", ["hash", "differs", "def"]),
            ("remove-field@Db/a .spec.z", ["hash", "differs", "ghi"]),
            ("remove-field@Db/a .spec.y", ["hash y", "differs", "jkl"]),
        ];
        let found = group(all.map(failure).into());
        assert_eq!(Vec::from_iter(found.iter().map(|it| it.schedules().count())), [3, 1]);
    }

    #[test]
    fn headline_names_the_first_violation_of_a_run() {
        let mut first = failure(("kill@PUT x", ["deletions", "pods/d/a", ""]));
        let second = failure(("kill@PUT x", ["availability", "services/d/a", ""]));
        first.0.violation.subjects.push("pods/d/a".into());
        first.0.violation = first.0.violation.clone().and(second.0.violation);
        assert!(first.headline().starts_with("deletions: pods/d/a (and 1 more)"));
    }

    #[test]
    fn upgrade_finding_covers_the_same_damage_in_the_baseline() {
        for (name, count) in [("a", 1), ("b", 2)] {
            let all = [("", [name, "422", ""]), ("upgrade@from old-version", ["a", "422", ""])];
            let found = group(all.map(failure).into());
            assert_eq!((found.len(), found[count - 1].faults()), (count, vec!["upgrade"]));
        }
    }

    #[test]
    fn later_run_can_join_two_findings() {
        let all = [("kill@PUT x", "a"), ("kill@PUT y", "b"), ("kill@PUT z", "a b")];
        let found =
            group(all.map(|(schedule, names)| failure((schedule, [names, "gone", ""]))).into());
        let [only] = &found[..] else { panic!("{found:?}") };
        assert_eq!(only.other_schedules(), ["kill@PUT y", "kill@PUT z"]);
        assert_eq!(only.other_differences(), ["b: gone"]);
    }
}
