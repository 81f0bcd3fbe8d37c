//! Corrects the results of steps that one event does not decide: rules, failing pulls, blocked drains and rollouts.

use harness_scenario::outcome::event_kind::{
    DRAIN_BLOCKED, POD_MOUNT_FAILED, POD_PULL_FAILED, POD_STARTED, STEP_NO_EFFECT,
};
use harness_scenario::outcome::{StepOutcome, StepResult, meta};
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
            (
                Action::Deploy { .. }
                | Action::Rollback { .. }
                | Action::Scale { .. }
                | Action::Object(_),
                StepResult::Unfinished,
            ) => {
                if let Some(why) = volume_wait(step, &planned.action, events, scenario) {
                    step.why += &format!("; a new pod cannot start ({why})");
                }
            }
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

/// Returns why a pod that began to wait for a volume during a step never started.
fn volume_wait<'e>(
    step: &StepOutcome,
    action: &Action,
    events: &'e [Event],
    scenario: &Scenario,
) -> Option<&'e String> {
    let workload = action.service().and_then(|service| scenario.manifests.workload(service));
    let prefix = workload.map_or_default(|own| format!("{}/{}-", own.namespace, own.name));
    let mut waits = events.iter().filter(|event| {
        event.kind == POD_MOUNT_FAILED
            && event.fields.contains_key("attached_to")
            && event.fields.get("pod").is_some_and(|pod| pod.starts_with(&prefix))
            && scenario.calendar.offset_of(harness_env::WallTime(event.wall)) >= step.decided_at()
    });
    let wait = waits.rfind(|wait| {
        let mut starts =
            events.iter().filter(|event| event.kind == POD_STARTED && event.id > wait.id);
        !starts.any(|start| start.fields.get("pod") == wait.fields.get("pod"))
    })?;
    wait.fields.get(meta::DETAIL)
}
