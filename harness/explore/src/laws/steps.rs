//! The laws for steps: each is accounted for, and one without effect changes nothing.

use harness_scenario::outcome::{StepId, StepResult};
use harness_scenario::{Outcome, Scenario};

use super::Finding;

pub(super) fn are_accounted(scenario: &Scenario, outcome: &Outcome) -> Finding {
    for act in &scenario.acts {
        for (index, planned) in act.steps.iter().enumerate() {
            let wrong = |why: &str| {
                Err(format!(
                    "step {} of the act {} ({}) {why}",
                    index + 1,
                    act.name,
                    planned.action.keyword()
                ))
            };
            let mut steps = outcome.steps.iter();
            let Some(number) = steps.position(|step| step.act == act.name && step.index == index)
            else {
                return wrong("is not in the outcome");
            };
            let step = &outcome.steps[number];
            let faults = outcome.faults.iter().filter(|fault| fault.step_index == Some(number));
            let effects: u64 = faults.map(|fault| fault.effects).sum();
            let is_candidate = outcome.candidates().any(|id| *id == step.id());
            match step.result {
                StepResult::Unknown => return wrong("has no result"),
                StepResult::Effect | StepResult::Observed if !step.taken => {
                    return wrong("has a result although it was not taken");
                }
                StepResult::Effect | StepResult::Observed => {}
                _ if step.why.is_empty() => return wrong("had no effect, and no reason is given"),
                StepResult::NoEffect | StepResult::Skipped if effects > 0 => {
                    return wrong(&format!(
                        "is listed as having no effect, but its faults had {effects}"
                    ));
                }
                StepResult::NoEffect | StepResult::Skipped if is_candidate => {
                    return wrong("had no effect, but is a candidate for a cause");
                }
                _ => {}
            }
        }
    }
    Ok(true)
}

/// Returns the index in its act of a `[[step]]` that follows `number` others. The act also has the rules.
pub(super) fn index_among_rules(scenario: &Scenario, act: &str, number: usize) -> usize {
    let steps = scenario.acts.iter().filter(|it| it.name == act).flat_map(|it| &it.steps);
    let mut written = steps.enumerate().filter(|(_, step)| step.rule.is_none());
    written.nth(number).expect("the case has this step").0
}

/// Compares a run with one that has a further step, the `index`th of `act`.
pub(super) fn idle_step(without: &Outcome, with: &Outcome, act: &str, index: usize) -> Finding {
    let added = with.steps.iter().find(|step| step.act == act && step.index == index);
    if added.is_none_or(|step| step.result != StepResult::NoEffect) {
        return Ok(false);
    }
    let step = format!("step {} of the act {act} has no effect", index + 1);
    if without.severity != with.severity {
        return Err(format!(
            "{step}, but the run is {} with it and {} without",
            with.severity.name(),
            without.severity.name()
        ));
    }
    let moved =
        |id: &StepId| (id.act.clone(), id.index + usize::from(id.act == act && id.index >= index));
    let before: Vec<_> = without.candidates().map(moved).collect();
    let after: Vec<_> = with.candidates().map(|id| (id.act.clone(), id.index)).collect();
    match before == after {
        true => Ok(true),
        false => {
            Err(format!("{step}, but the candidates are {after:?} with it and {before:?} without"))
        }
    }
}
