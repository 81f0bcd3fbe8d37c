//! What became of each injection of a schedule.

use std::collections::BTreeSet;

use harness_scenario::outcome::{StepOutcome, StepResult};
use harness_scenario::{Action, FaultAction};
use serde::Serialize;

use super::schedule::Schedule;
use super::search::{Plan, Search};
use crate::runs::RunSummary;

/// An injection that became due in a run.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Attempt {
    /// The kind of injection.
    pub kind: String,
    /// Why it had no effect, or `None` if it had one.
    pub no_effect: Option<String>,
}

/// Returns the attempts in the run of a schedule.
pub(super) fn of(
    plan: &Plan,
    schedule: &Schedule,
    run: &RunSummary,
) -> Result<Vec<Attempt>, String> {
    let scenario = &plan.scenario;
    let (_, changed) = schedule.apply_to(&plan.source, scenario)?;
    // Adding steps sorts them by time, after the scenario's own steps of that time.
    let own = scenario.main_act().steps.iter().filter(|step| step.rule.is_none());
    let added = schedule.timed_steps(scenario).map(|(index, at, _)| (at, Some(index)));
    let mut owners = Vec::from_iter(own.map(|it| (it.at.as_secs_f64(), None)).chain(added));
    owners.sort_by(|a, b| a.0.total_cmp(&b.0));
    let (act, mut results) =
        (changed.main_act(), vec![Vec::<&StepOutcome>::new(); schedule.injections.len()]);
    let steps = act.steps.iter().enumerate().filter(|(_, step)| step.rule.is_none());
    for ((index, step), (_, owner)) in steps.zip(owners) {
        let is_repair = matches!(step.action, Action::Fault(FaultAction::PowerOn(_)));
        if let Some(owner) = owner.filter(|_| !is_repair) {
            results[owner]
                .extend(run.steps.iter().find(|it| it.act == act.name && it.index == index));
        }
    }
    let attempts = schedule.injections.iter().zip(results).filter_map(|(injection, steps)| {
        let why = steps.last()?.why.clone();
        let has_effect =
            steps.iter().any(|it| it.result.may_matter() && it.result != StepResult::Failed);
        Some(Attempt { kind: injection.kind.clone(), no_effect: (!has_effect).then_some(why) })
    });
    Ok(attempts.collect())
}

/// Returns the kinds that had no effect on any target of the simple schedules.
pub(super) fn idle_kinds(simple: &[Search]) -> BTreeSet<&str> {
    let aimed = simple.iter().filter(|it| it.simple.as_ref().is_some_and(|it| it.target.is_some()));
    let attempts = aimed.flat_map(|it| &it.attempts);
    let mut kinds = BTreeSet::from_iter(attempts.clone().map(|it| it.kind.as_str()));
    kinds.retain(|kind| attempts.clone().all(|it| it.kind != *kind || it.no_effect.is_some()));
    // One random split proves little, but it cuts only links that the isolation of all machines cuts too.
    if kinds.contains("isolation") {
        kinds.insert("split");
    }
    kinds
}
