//! Lists and judges the spec changes and the upgrade of a test.

use std::sync::Arc;

use serde_json::Value;

use super::course::Goal;
use super::expected::Expected;
use super::trials::{Installation, Stop, Trial, Trials, Variant};
use crate::operator::change::input;
use crate::operator::change::mutations::Mutation;
use crate::operator::change::oracle::Oracle;
use crate::operator::change::signals;
use crate::operator::checks::{end_state, permissions};
use crate::operator::compare::end_state::{Difference, EndState, Kind};
use crate::operator::setup::case::{Operator, Step};
use crate::search::{
    ChangeCoverage, Damage, Fault, FieldResult, HOST, Injection, Moment, RunResult, Schedule,
    Settings, Violation,
};
use crate::text::matches;

const SPEC_CHANGE: &str = "spec-change";
pub(super) const UPGRADE: &str = "upgrade";

/// The result of a spec change, with its reason and its run.
type Judged = (FieldResult, Option<String>, RunResult);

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
            .for_each(|it| coverage.add_field(&it.field, FieldResult::Untested, None));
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
                .map_or_else(missed, |it| run_mutation(&trials, it)),
            Err(why) => error(why),
        },
    };
    run.changes.executed = 1;
    run.used_permissions = permissions::used(&expected.permissions, &run.history);
    run
}

fn violation(check: &str, trial: &Trial, differences: &[Difference]) -> Option<Violation> {
    differences.first()?;
    let mut violation =
        end_state::violation(check, "the cluster differs from a fresh installation", differences);
    violation.controls = 2;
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
fn warn_of_regenerated(oracle: &Oracle, trial: &mut Trial, change: &str) {
    let values = oracle.regenerated(&trial.before, &trial.after.state);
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
    let installed = [&old.installed.objects, &case.installed.objects, &case.upgrade_hooks];
    oracle.ignore_installed(installed.into_iter().flatten(), &case.namespace().unwrap_or_default());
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
    let mut violation =
        violation(UPGRADE, &trial, &trials.confirmed_differences(oracle, &resources, &trial)?);
    violation.iter_mut().for_each(|it| it.title.insert_str(0, "after the upgrade, "));
    Ok(RunResult { violation, ..trial.run })
}

fn run_mutation(trials: &Trials<'_>, mutation: &Mutation) -> RunResult {
    let (result, why, mut run) =
        judge_mutation(trials, mutation).unwrap_or_else(|stop| match stop {
            Stop::Rejected(why) => (
                FieldResult::Refused,
                Some(format!("refused by validation: {why}")),
                RunResult::default(),
            ),
            Stop::Failed(run) => (FieldResult::Failed, None, *run),
            Stop::OutOfTime => (FieldResult::Untested, None, RunResult::default()),
        });
    let Mutation { name, field, .. } = mutation;
    if let Some(violation) = &mut run.violation {
        let verb = match name.fault {
            Fault::SetField => "setting",
            Fault::RemoveField => "removing",
            Fault::ChangeField => "changing",
            Fault::RevertField => "breaking and reverting",
            _ => "repairing",
        };
        violation.title.insert_str(0, &format!("after {verb} {field}, "));
        violation.details.insert(0, format!("{field}: {}", mutation.describe_values()));
    }
    let mut supplied = trials.case.fields.values.iter().filter(|it| !it.1.is_empty());
    if !name.fault.is_repair() && supplied.any(|it| matches(&it.0, &name.moment.object)) {
        run.warnings.extend(
            why.iter().map(|why| format!("a value supplied for {field} was not tested: {why}")),
        );
    }
    run.changes.refused = usize::from(result == FieldResult::Refused);
    run.changes.add_field(field, result, why.map(|why| format!("{}: {why}", name.fault.name())));
    run
}

fn judge_mutation(trials: &Trials<'_>, mutation: &Mutation) -> Result<Judged, Stop> {
    let (sample, versions) = (&trials.samples[mutation.sample], &mutation.versions);
    let [first, last] = [0, versions.len() - 1].map(|version| {
        let mut resources = trials.resources();
        resources[mutation.sample] = versions[version].clone();
        resources
    });
    let (usual, fresh) =
        (trials.fresh(&trials.resources(), Variant::Usual)?, trials.fresh(&last, Variant::Usual)?);
    // A careful operator stops the rollout of a broken value, and so rightly differs from a fresh installation.
    if let Some(why) = find_breakage(&sample.key, &fresh, &usual) {
        let why = format!("the value does not work in a fresh installation: {why}");
        return Ok((FieldResult::Skipped, Some(why), RunResult::default()));
    }
    let mut oracle = trials.oracle(&last, fresh.state);
    oracle.tolerance.given.add("", &versions[0]);
    let updates = versions.windows(2).map(|it| trials.update(sample, &it[0], &it[1]));
    let mut trial = trials.change(&first, updates.collect(), &oracle)?;
    warn_of_regenerated(&oracle, &mut trial, &format!("changing {}", mutation.field));
    if let Some(why) = find_refusal(trials, mutation, &oracle, &trial) {
        return Ok((
            FieldResult::Refused,
            Some(format!("refused by the operator: {why}")),
            trial.run,
        ));
    }
    // Frameworks copy the spec into an annotation, whether the operator uses it or not.
    let is_effect = |it: &Difference| {
        it.group != sample.key || it.place().is_none_or(|it| it.starts_with("/status/"))
    };
    let has_effect = oracle.work(&trial.before).iter().any(is_effect);
    let violation =
        violation(SPEC_CHANGE, &trial, &trials.confirmed_differences(oracle, &last, &trial)?);
    // Leaving a value that never worked does not show that the operator can update the field.
    let has_worked = mutation.name.fault.is_repair()
        || (signals::new_complaint(sample, &trial.before, &usual.state).is_none()
            && signals::unready(&trial.before).len() <= signals::unready(&usual.state).len());
    let result = match violation {
        Some(_) => FieldResult::Failed,
        None if !has_worked => FieldResult::Skipped,
        None if has_effect => FieldResult::Covered,
        None => FieldResult::NoEffect,
    };
    Ok((result, None, RunResult { violation, ..trial.run }))
}

/// Says what is broken in an installation, unless it is also broken with the sample.
fn find_breakage(key: &str, fresh: &Installation, usual: &Installation) -> Option<String> {
    if (fresh.invalid_writes.is_some() && usual.invalid_writes.is_none())
        || (fresh.has_failed_write && !usual.has_failed_write)
    {
        return Some("the apiserver rejects what the operator writes".to_owned());
    }
    let has_status = |it: &Installation| {
        let status = it.state.objects.get(key).and_then(|it| it["status"].as_object());
        status.is_some_and(|it| !it.is_empty())
    };
    if has_status(usual) && !has_status(fresh) {
        return Some("the operator never writes the status".to_owned());
    }
    let known = signals::unready(&usual.state);
    signals::unready(&fresh.state)
        .iter()
        .find(|it| !known.contains(it))
        .map(|it| format!("{it} is not ready"))
}

/// An operator refuses a change if it leaves all other objects alone, and either says why or restores the field. One
/// that reports a write which the apiserver rejects has tried and failed.
fn find_refusal(
    trials: &Trials<'_>,
    mutation: &Mutation,
    oracle: &Oracle,
    trial: &Trial,
) -> Option<String> {
    let (sample, before, after) =
        (&trials.samples[mutation.sample], &trial.before, &trial.after.state);
    if trial.after.invalid_writes.is_some() || mutation.name.fault.is_repair() {
        return None;
    }
    // If it calls the field immutable, it may still apply the rest of the change, provided that nothing breaks.
    if let Some(why) = signals::immutability(sample, after, [before, &oracle.fresh])
        && signals::unready(after).len() <= signals::unready(before).len()
        && !oracle.differences(before, after).is_empty()
    {
        return Some(why);
    }
    let stored = |state: &EndState| -> Option<Value> {
        state.objects.get(&sample.key)?.pointer(&mutation.pointer).cloned()
    };
    let is_restored = stored(after) == stored(before) && stored(after) != stored(&oracle.fresh);
    let why = signals::refusal(sample, after, before, &oracle.fresh)
        .or_else(|| is_restored.then(|| "it restores the previous value".to_owned()))?;
    after
        .differences(before, &oracle.tolerance)
        .iter()
        .all(|it| it.group == sample.key)
        .then_some(why)
}
