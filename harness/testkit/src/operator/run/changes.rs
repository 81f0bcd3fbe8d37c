//! Lists and dispatches the changes of a test, and judges its upgrade.

use std::sync::Arc;

use super::course::Goal;
use super::expected::Expected;
use super::spec_change;
use super::trials::{Stop, Trial, Trials, Variant};
use crate::operator::change::input;
use crate::operator::change::oracle::Oracle;
use crate::operator::checks::{end_state, permissions};
use crate::operator::compare::end_state::{Difference, Kind};
use crate::operator::setup::case::{Operator, Step};
use crate::search::{
    ChangeCoverage, Damage, Fault, FieldResult, HOST, Injection, Moment, RunResult, Schedule,
    Settings, Violation,
};

pub(super) const UPGRADE: &str = "upgrade";

fn upgrade_name() -> Injection {
    let moment =
        Moment { program: None, verb: "from".into(), object: "old-version".into(), number: 1 };
    Injection { fault: Fault::Upgrade, moment }
}

/// Returns the changes that a search tries, and their coverage before the first run.
pub(super) fn list(
    case: &Operator,
    expected: &Expected,
) -> Result<(Vec<Injection>, ChangeCoverage), String> {
    let mut all = Vec::from_iter(case.old.as_ref().map(|_| upgrade_name()));
    let mut coverage = ChangeCoverage::default();
    if case.mutates {
        if expected.trials.samples(case, expected).is_empty() {
            return Err("there is no custom resource to mutate: apply the manifest of a named sample in the workload".into());
        }
        let mutations = expected.trials.mutations(case, expected)?;
        if mutations.all.is_empty() {
            return Err("there is no field to mutate: add fields to the sample, supply values, or exclude fewer".into());
        }
        all.extend(mutations.all.iter().map(|it| it.name.clone()));
        mutations
            .all
            .iter()
            .for_each(|it| coverage.add_field(&it.target.name, FieldResult::Untested, None));
        for (field, why) in &mutations.skipped {
            coverage.add_field(field, FieldResult::Skipped, Some(why.clone()));
        }
        coverage.warnings.clone_from(&mutations.warnings);
    }
    coverage.possible = all.len();
    Ok((all, coverage))
}

pub(super) fn error(why: impl Into<String>) -> RunResult {
    RunResult { violation: Some(Violation::new(HOST, why, Vec::new())), ..RunResult::default() }
}

/// Executes a schedule that names a change.
pub(super) fn run(
    case: &Operator,
    settings: &Settings,
    schedule: &Schedule,
    expected: &Expected,
) -> RunResult {
    let [name] = &schedule.0[..] else {
        return error("a spec change or `upgrade` must be alone in its schedule");
    };
    // Only mutations need the objects that their values refer to.
    let case = &Operator { mutates: name.fault != Fault::Upgrade, ..case.clone() };
    let trials = Trials::new(case, settings, expected);
    let missed = || RunResult { missed: vec![name.clone()], ..RunResult::default() };
    let mut run = match &case.old {
        Some(old) if *name == upgrade_name() => run_upgrade(&trials, old),
        _ => match expected.trials.mutations(case, expected) {
            Ok(found) => found
                .all
                .iter()
                .find(|it| it.name == *name)
                .map_or_else(missed, |it| spec_change::run(&trials, found, it)),
            Err(why) => error(why),
        },
    };
    run.changes.executed = 1;
    run.used_permissions = permissions::used(&expected.permissions, &run.history);
    run
}

pub(super) fn violation(
    check: &str,
    oracle: &Oracle,
    trial: &Trial,
    differences: &[Difference],
) -> Option<Violation> {
    differences.first()?;
    let mut violation =
        end_state::violation(check, "the cluster differs from a fresh installation", differences);
    violation.controls = 2;
    // A finding that 0.4.0 accepted can also name the records of Kubernetes' controllers.
    let mut notes = trial.after.state.differences(&oracle.fresh, &oracle.tolerance);
    notes.retain(Difference::is_of_notes);
    violation.excused = end_state::symptoms(&notes);
    // A rejected write explains the differences, and is one bug whichever field provokes it.
    if let Some(rejected) = &trial.after.invalid_writes {
        violation.details.extend(rejected.details.clone());
        violation.damage = rejected.damage();
    } else if differences.iter().all(is_leftover_metadata) {
        // Operators merge the labels and annotations of all their objects in one place.
        let damage = Damage { kind: "leftover metadata".to_owned(), value: String::new() };
        violation.damage = [(damage.kind.clone(), damage)].into();
    }
    Some(violation)
}

fn is_leftover_metadata(difference: &Difference) -> bool {
    let Kind::Field { place, expected, .. } = &difference.kind else { return false };
    let maps = ["/metadata/labels/", "/metadata/annotations/"];
    expected.is_empty() && maps.iter().any(|it| place.starts_with(it))
}

/// This is not a finding, because operators also rotate keys and certificates on purpose.
pub(super) fn warn_of_regenerated(oracle: &Oracle, trial: &mut Trial, change: &str) {
    let values = oracle.regenerated(&trial.before.state, &trial.after.state);
    trial
        .run
        .warnings
        .extend(values.iter().map(|it| format!("{change} regenerates the random value {it}")));
}

fn run_upgrade(trials: &Trials<'_>, old: &Operator) -> RunResult {
    let mut run = match judge_upgrade(trials, old) {
        Ok(run) => run,
        Err(Stop::Failed(run)) => *run,
        Err(Stop::Rejected(why)) => error(format!(
            "the new version rejects the workload's final input; apply a valid one after the upgrade: {why}"
        )),
        Err(Stop::OutOfTime) => RunResult::default(),
    };
    run.changes.upgrade_passed = Some(run.violation.is_none());
    run
}

fn judge_upgrade(trials: &Trials<'_>, old: &Operator) -> Result<RunResult, Stop> {
    let (case, resources) = (trials.case, trials.resources());
    let mut oracle = trials.oracle(&resources, trials.fresh(&resources, Variant::Usual)?.state);
    let installed = [&old.installed.objects, &case.installed.objects, &case.upgrade_hooks()];
    oracle.ignore_installed(installed.into_iter().flatten(), &case.namespace().unwrap_or_default());
    let upgraded = &trials.expected.states[0].objects;
    oracle.ignore_retained(input::samples(installed.into_iter().flatten(), upgraded));
    let steps = input::without_cleanup(&case.workload);
    let (workload, changes) =
        steps.split_at(steps.iter().take_while(|it| !matches!(it, Step::Upgrade)).count());
    let goal = Goal::Fresh(Arc::new(oracle.clone()));
    let mut trial = trials.play(workload.to_vec(), changes.to_vec(), goal, None)?;
    warn_of_regenerated(&oracle, &mut trial, "the upgrade");
    let mut earlier = trial.run.history.iter().take_while(|it| !it.is_upgrade());
    if !earlier.any(|it| it.is_accepted_write() && !it.is_report()) {
        let why = "the old version wrote nothing, so there is nothing to upgrade; apply a sample before the upgrade";
        return Ok(RunResult { violation: error(why).violation, ..trial.run });
    }
    let differences = trials.confirmed_differences(oracle.clone(), &resources, &trial)?;
    let mut violation = violation(UPGRADE, &oracle, &trial, &differences);
    violation.iter_mut().for_each(|it| it.title.insert_str(0, "after the upgrade, "));
    Ok(RunResult { violation, ..trial.run })
}
