//! Corrects the results of steps that one event does not decide: rules, failing pulls and blocked drains.

use harness_scenario::outcome::event_kind::{DRAIN_BLOCKED, POD_PULL_FAILED, STEP_NO_EFFECT};
use harness_scenario::outcome::{StepOutcome, StepResult};
use harness_scenario::{Action, FaultAction, Scenario};
use harness_sim::Event;

/// A rule has an effect if one of its actions has, and none if its condition never held, and `pull-error` only if a pull has failed.
pub(crate) fn correct_results(steps: &mut [StepOutcome], events: &[Event], scenario: &Scenario) {
    for step in steps {
        let Some(planned) = step.planned_in(scenario) else {
            continue;
        };
        let count = |kind: &str| {
            events.iter().filter(|it| it.process_id == step.process_id && it.kind == kind).count()
        };
        match (&planned.action, step.result) {
            (Action::Fault(FaultAction::PullError(..)), StepResult::Effect) => {
                let is_own = |event: &Event| {
                    let at = scenario.calendar.offset_of(harness_env::WallTime(event.wall));
                    at >= step.decided_at() && step.machines.contains(&event.machine)
                };
                if !events.iter().any(|event| event.kind == POD_PULL_FAILED && is_own(event)) {
                    (step.result, step.why) =
                        (StepResult::NoEffect, "no pull has failed".to_owned());
                }
            }
            (_, StepResult::Skipped) if planned.rule.is_some() && step.seen.is_empty() => {
                step.result = StepResult::NoEffect;
            }
            (Action::Fault(_), _) => {}
            (_, StepResult::Unfinished) => {
                let mut own = events.iter().filter(|it| it.process_id == step.process_id);
                let blocked = own.rfind(|it| it.kind == DRAIN_BLOCKED);
                if let Some(budget) = blocked.and_then(|it| it.fields.get("budget")) {
                    step.why += &format!("; its last obstacle was the disruption budget {budget}");
                }
            }
            (_, StepResult::NoEffect)
                if planned.rule.is_some()
                    && count(&format!("step.{}", step.action)) > count(STEP_NO_EFFECT) =>
            {
                (step.result, step.why) = (StepResult::Effect, String::new());
            }
            _ => {}
        }
    }
}
