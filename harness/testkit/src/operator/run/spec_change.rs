//! Judges one spec change, and retries it on top of a sibling field if it tested nothing.
//!
//! The sibling is chosen by fresh installations, not by the results of other schedules. A replay, a shard and a
//! worker therefore choose the same one.

use serde_json::Value;

use super::changes::{violation, warn_of_regenerated};
use super::trials::{Stop, Trial, Trials, Variant};
use crate::operator::change::input::Sample;
use crate::operator::change::installation::{Installation, unready};
use crate::operator::change::mutations::{Mutation, Mutations};
use crate::operator::change::oracle::Oracle;
use crate::operator::change::refusal::{Complaint, new_complaints};
use crate::operator::change::target::Sibling;
use crate::operator::compare::end_state::{EndState, describe};
use crate::search::{EFFECTS, Fault, FieldResult, RunResult, Violation};
use crate::text::matches;

const SPEC_CHANGE: &str = "spec-change";
/// The number of sibling values that are checked for an effect. Neighbouring fields share these runs.
const SIBLINGS_MAX: usize = 12;
/// The number of siblings with an effect on which a field is tried. Each costs a run.
const RETRIES_MAX: usize = 3;

struct Judgement {
    result: FieldResult,
    /// Why the change was refused or skipped.
    reason: Option<String>,
    /// Whether a value of the change is invalid, or does not work in a fresh installation.
    has_unusable_value: bool,
    run: RunResult,
}

impl Judgement {
    fn of(result: FieldResult, run: RunResult) -> Self {
        Judgement { result, reason: None, has_unusable_value: false, run }
    }

    fn refused(by: &str, why: &str, run: RunResult) -> Self {
        Judgement {
            result: FieldResult::Refused,
            reason: Some(format!("refused by {by}: {why}")),
            has_unusable_value: false,
            run,
        }
    }

    fn skipped(why: &str, run: RunResult) -> Self {
        let reason = Some(format!("the value does not work in a fresh installation: {why}"));
        Judgement { result: FieldResult::Skipped, reason, has_unusable_value: true, run }
    }

    fn stopped(stop: Stop) -> Self {
        match stop {
            Stop::Rejected(why) => Judgement::refused("validation", &why, RunResult::default()),
            Stop::Failed(run) => Judgement::of(FieldResult::Failed, *run),
            Stop::OutOfTime => Judgement::of(FieldResult::Untested, RunResult::default()),
        }
    }
}

pub(super) fn run(trials: &Trials<'_>, all: &Mutations, mutation: &Mutation) -> RunResult {
    let Mutation { name, target, .. } = mutation;
    let field = &target.name;
    let sample = &trials.samples[target.sample];
    let change = SpecChange { trials, mutation, sample };
    let mut judgement = change.judge(&sample.object).unwrap_or_else(Judgement::stopped);
    let mut values = mutation.describe_values(&sample.object);
    if judgement.result < FieldResult::Covered
        && let Some(sibling) = change.find_prerequisite(all)
    {
        let base = sibling.target.with(&sample.object, sibling.value);
        judgement = change.judge(&base).unwrap_or_else(Judgement::stopped);
        let value = describe(std::slice::from_ref(sibling.value));
        values = format!(
            "{}, with {} set to {value}",
            mutation.describe_values(&base),
            sibling.target.name
        );
    }
    let Judgement { result, reason, has_unusable_value, mut run } = judgement;
    if let Some(violation) = &mut run.violation {
        let verb = match name.fault {
            Fault::SetField => "setting",
            Fault::RemoveField => "removing",
            Fault::ChangeField => "changing",
            Fault::RevertField => "breaking and reverting",
            _ => "repairing",
        };
        violation.title.insert_str(0, &format!("after {verb} {field}, "));
        violation.details.insert(0, format!("{field}: {values}"));
    }
    let mut supplied = trials.case.fields.values.iter().filter(|it| !it.1.is_empty());
    if let Some(why) = &reason
        && !name.fault.is_repair()
        && supplied.any(|it| matches(&it.0, &name.moment.object))
    {
        let text = format!("a value supplied for {field} was not tested: {why}");
        // A removal can fail for lack of any value, and an update because the field is immutable.
        if has_unusable_value && name.fault != Fault::RemoveField && trials.case.has(EFFECTS) {
            let details = vec![format!("{field}: {values}")];
            run.violation = Some(Violation::new(EFFECTS, text, details).skippable(true));
        } else {
            run.warnings.insert(text);
        }
    }
    run.changes.refused = usize::from(result == FieldResult::Refused);
    run.changes.add_field(field, result, reason.map(|why| format!("{}: {why}", name.fault.name())));
    run
}

struct SpecChange<'a> {
    trials: &'a Trials<'a>,
    mutation: &'a Mutation,
    sample: &'a Sample,
}

impl SpecChange<'_> {
    /// Returns the workload's custom resources, with this version of the sample.
    fn resources(&self, version: &Value) -> Vec<Value> {
        let mut resources = self.trials.resources();
        resources[self.mutation.target.sample] = version.clone();
        resources
    }

    fn fresh(&self, version: &Value, variant: Variant) -> Result<Installation, Stop> {
        self.trials.fresh(&self.resources(version), variant)
    }

    /// Says why a fresh installation with this version of the sample does not work.
    fn find_breakage(&self, version: &Value, variant: Variant) -> Result<Option<String>, Stop> {
        if *version == self.sample.object {
            return Ok(None);
        }
        let usual = self.fresh(&self.sample.object, variant)?;
        Ok(self.fresh(version, variant)?.find_breakage(&self.sample.key, &usual))
    }

    fn oracle(&self, from: &Value, to: &Value) -> Result<Oracle, Stop> {
        let mut oracle =
            self.trials.oracle(&self.resources(to), self.fresh(to, Variant::Usual)?.state);
        oracle.tolerance.given.add("", from);
        Ok(oracle)
    }

    fn has_work(&self, oracle: &Oracle, before: &EndState) -> bool {
        // Frameworks copy the spec into an annotation, whether the operator uses it or not.
        let work = oracle.work(before);
        work.iter().any(|it| {
            it.group != self.sample.key || it.place().is_none_or(|it| it.starts_with("/status/"))
        })
    }

    /// Returns whether a fresh installation of `version` works, and differs from one of `base`.
    fn takes_effect(&self, version: &Value, base: &Value) -> Result<bool, Stop> {
        Ok(self.find_breakage(version, Variant::Usual)?.is_none()
            && self.has_work(
                &self.oracle(version, base)?,
                &self.fresh(version, Variant::Usual)?.state,
            ))
    }

    /// Returns a sibling that the field needs in order to take effect.
    fn find_prerequisite<'m>(&self, all: &'m Mutations) -> Option<Sibling<'m>> {
        let target = &self.mutation.target;
        let sample = &self.sample.object;
        let value = target.working.first()?;
        if matches!(self.takes_effect(&target.with(sample, value), sample), Ok(true)) {
            return None;
        }
        let siblings = target.siblings(&all.targets).into_iter().take(SIBLINGS_MAX);
        let effective = siblings.filter(|it| {
            matches!(self.takes_effect(&it.target.with(sample, it.value), sample), Ok(true))
        });
        effective.take(RETRIES_MAX).find(|sibling| {
            let base = sibling.target.with(sample, sibling.value);
            // A combination that crashes the operator is worth a report.
            matches!(
                self.takes_effect(&target.with(&base, value), &base),
                Ok(true) | Err(Stop::Failed(_))
            )
        })
    }

    /// Runs the change on `base`, which is the sample with at most one sibling set.
    fn judge(&self, base: &Value) -> Result<Judgement, Stop> {
        let SpecChange { trials, mutation, sample } = *self;
        let versions = mutation.versions(base);
        let [first, .., last] = &versions[..] else { unreachable!("a change has an update") };
        // A careful operator stops the rollout of a broken value, and so rightly differs from a fresh installation.
        match self.find_breakage(last, Variant::Usual) {
            Ok(None) => {}
            Ok(Some(why)) => return Ok(Judgement::skipped(&why, RunResult::default())),
            Err(stop @ Stop::Rejected(_)) => {
                return Ok(Judgement { has_unusable_value: true, ..Judgement::stopped(stop) });
            }
            Err(stop) => return Err(stop),
        }
        let oracle = self.oracle(first, last)?;
        let updates = versions.windows(2).map(|it| trials.update(sample, &it[0], &it[1]));
        let mut trial = trials.change(&self.resources(first), updates.collect(), &oracle)?;
        warn_of_regenerated(&oracle, &mut trial, &format!("changing {}", mutation.target.name));
        let complaints = new_complaints(&sample.key, &trial.after.state, &trial.before.state);
        if let Some(why) = self.find_refusal(&oracle, &trial, &complaints) {
            return Ok(Judgement::refused("the operator", &why, trial.run));
        }
        let differences =
            trials.confirmed_differences(oracle.clone(), &self.resources(last), &trial)?;
        if let Some(mut violation) = violation(SPEC_CHANGE, &oracle, &trial, &differences) {
            // An operator that retries slowly shows its errors only in a longer run.
            if let Some(why) = self.find_breakage(last, Variant::UntilTimeout)? {
                return Ok(Judgement::skipped(&why, trial.run));
            }
            violation.details.extend(complaints.first().map(|it| {
                format!(
                    "the operator reports {}; a refusal needs a condition type or reason such as InvalidSpec, and \
                     must leave other objects unchanged",
                    it.text
                )
            }));
            return Ok(Judgement::of(
                FieldResult::Failed,
                RunResult { violation: Some(violation), ..trial.run },
            ));
        }
        // Leaving a value that never worked does not show that the operator can update the field.
        if !mutation.name.fault.is_repair()
            && let Some(why) = self.find_breakage(first, Variant::Usual)?
        {
            return Ok(Judgement::skipped(&why, trial.run));
        }
        let has_effect = self.has_work(&oracle, &trial.before.state);
        Ok(Judgement::of(
            if has_effect { FieldResult::Covered } else { FieldResult::NoEffect },
            trial.run,
        ))
    }

    /// An operator refuses a change if it leaves all other objects alone, and either says so or restores the field.
    /// One that reports a write which the apiserver rejects has tried and failed.
    fn find_refusal(
        &self,
        oracle: &Oracle,
        trial: &Trial,
        complaints: &[Complaint],
    ) -> Option<String> {
        if trial.after.invalid_writes.is_some() || self.mutation.name.fault.is_repair() {
            return None;
        }
        let key = &self.sample.key;
        let pointer = &self.mutation.target.pointer;
        let before = &trial.before.state;
        let after = &trial.after.state;
        // If it calls the field immutable, it may still apply the rest of the change, provided that nothing breaks.
        let unusual = new_complaints(key, after, &oracle.fresh);
        if let Some(complaint) =
            complaints.iter().chain(&unusual).find(|it| it.is_about_immutability())
            && unready(after).len() <= unready(before).len()
            && !oracle.differences(before, after).is_empty()
        {
            return Some(complaint.text.clone());
        }
        let [old, new, fresh] =
            [before, after, &oracle.fresh].map(|it| it.objects.get(key)?.pointer(pointer));
        let why = match complaints.iter().find(|it| it.refuses(pointer)) {
            Some(complaint) => complaint.text.clone(),
            None if new == old && new != fresh => "it restores the previous value".to_owned(),
            None => return None,
        };
        after
            .differences(before, &oracle.tolerance)
            .iter()
            .all(|it| it.group == *key)
            .then_some(why)
    }
}
