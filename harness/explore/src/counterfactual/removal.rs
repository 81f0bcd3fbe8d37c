//! The steps that an analysis can leave out one by one, with or without a factor.
//!
//! The setting `step.3=off` leaves out the third step of the file. The step keeps its place, and its
//! operator still checks for the symptom, so nothing else changes.

use super::opposite_level;
use crate::runs::{RunSummary, Runs};
use harness_scenario::outcome::StepOutcome;
use harness_scenario::{Act, Action, Factor, FaultEffect, Kind, Scenario, Step};

/// Returns the steps that can change a run, with their acts. A report changes nothing.
pub(crate) fn removable_steps(scenario: &Scenario) -> impl Iterator<Item = (&Act, &Step)> {
    let steps = scenario.acts.iter().flat_map(|act| act.steps.iter().map(move |step| (act, step)));
    steps.filter(|(_, step)| step.action != Action::Report)
}

/// Returns whether a step only ends faults.
pub fn is_repair(step: &Step) -> bool {
    step.action.fault_effect() == Some(FaultEffect::Repair)
}

/// Returns the step of the scenario that an outcome belongs to.
pub fn planned<'s>(scenario: &'s Scenario, step: &StepOutcome) -> Option<&'s Step> {
    step.planned_in(scenario)
}

/// Describes an action with the keys of a scenario file: `scale replicas=0 service=auth`.
pub fn describe_action(action: &Action) -> String {
    let mut text = action.keyword().to_owned();
    if let Action::Object(action) = action {
        return format!("{text} {}", action.describe_effect());
    }
    // A deploy without `replicas` has this default. Printed, it would read as if the step scaled the service.
    let has_default = matches!(action, Action::Deploy { replicas: 2, .. });
    let is_shown = |key: &str| key != "action" && !(has_default && key == "replicas");
    for (key, value) in action.to_table().iter().filter(|(key, _)| is_shown(key)) {
        let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        text += &format!(" {key}={value}");
    }
    text
}

/// Describes a step: `14:00:20 ops: scale replicas=0 service=auth`.
pub(crate) fn describe_step(scenario: &Scenario, act: &Act, step: &Step) -> String {
    let at = scenario.calendar.offset_of(act.starts.plus(step.at));
    let (time, action) = (scenario.calendar.time_and_day(at), describe_action(&step.action));
    let factor = step.factor.as_ref().map_or_default(|name| format!(" (part of {name})"));
    match &step.rule {
        Some(rule) => {
            format!("the assumed rule {}: when {}, {action}{factor}", step.actor, rule.describe())
        }
        None => format!("{time} {}: {action}{factor}", step.actor),
    }
}

/// Returns the kind that a factor of the step would have.
pub(crate) fn kind_of(step: &Step) -> Kind {
    match step.action {
        _ if step.symptom.is_some() => Kind::Human,
        Action::Fault(_) => Kind::Fault,
        _ => Kind::Environment,
    }
}

/// Returns the steps that a run has taken, in the order of their decisions.
pub(super) fn taken_steps<'s>(scenario: &'s Scenario, row: &RunSummary) -> Vec<&'s Step> {
    let taken = row.steps.iter().filter(|step| step.taken);
    let steps = taken.filter_map(|step| planned(scenario, step));
    steps.filter(|step| step.action != Action::Report).collect()
}

/// Returns the taken steps that need a run of their own: all except the only step of a factor that
/// `flips` switches off. A constraint against switching off a factor holds for its steps too.
pub(super) fn separately_removed<'r>(
    runs: &'r Runs<'_>,
    base: &RunSummary,
    flips: &[(&Factor, &str)],
) -> Vec<&'r Step> {
    let scenario = runs.scenario();
    let taken = taken_steps(scenario, base);
    let needs_run = |step: &&Step| {
        let of_step = |factor: &&Factor| Some(&factor.name) == step.factor.as_ref();
        let Some(factor) = scenario.factors.iter().find(of_step) else { return true };
        if flips.iter().any(|(flipped, level)| flipped.name == factor.name && *level == "off") {
            return taken.iter().filter(|other| other.factor == step.factor).count() > 1;
        }
        opposite_level::absent_level(factor) != Some("off")
    };
    taken.iter().copied().filter(needs_run).collect()
}
