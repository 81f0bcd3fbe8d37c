//! The laws for the end of the last act: no state outlives the faults.

use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::{ActSpan, StepOutcome, StepResult};
use harness_scenario::{Action, FaultAction, FaultEffect, Journey, Outcome, Scenario};

use super::Finding;
use crate::counterfactual::removal::planned;

/// The time at the end of the last act in which every request must succeed, in seconds.
const HEALTHY_SECONDS: f64 = 60.0;
/// How long an operation or a fault may reach into the last act, in seconds.
const OVERLAP_SECONDS_MAX: f64 = 60.0;
/// The age in seconds up to which a socket without a process can be closing normally.
const CLOSING_SECONDS_MAX: f64 = 180.0;

pub(super) fn no_leftover_sockets(scenario: &Scenario, outcome: &Outcome) -> Finding {
    if quiet_act(scenario, outcome).is_none() {
        return Ok(false);
    }
    let mut old = outcome.leftover_sockets.iter().filter(|socket| socket.age > CLOSING_SECONDS_MAX);
    let Some(first) = old.next() else { return Ok(true) };
    Err(format!(
        "{} has held {} to {} in the state {} for {:.0} s; {} more are left",
        first.machine,
        first.local,
        first.peer,
        first.state,
        first.age,
        old.count()
    ))
}

pub(super) fn recovers(scenario: &Scenario, outcome: &Outcome) -> Finding {
    let Some(act) = quiet_act(scenario, outcome) else { return Ok(false) };
    if let Some(down) = outcome.downtimes.iter().find(|downtime| downtime.end.is_none()) {
        return Err(format!("the control plane is down to the end: {}", down.why));
    }
    // The end of the run cuts the last requests off.
    let end = act.end - scenario.workload.patience.as_secs_f64() - WIDTH as f64;
    for (journey, result) in scenario.workload.journeys.iter().zip(&outcome.journeys) {
        let late = result
            .buckets
            .iter()
            .filter(|it| (end - HEALTHY_SECONDS..end).contains(&(it.start as f64)));
        let (requests, ok) =
            late.fold((0, 0), |sum, bucket| (sum.0 + bucket.requests, sum.1 + bucket.ok));
        if ok < requests && !lacks_pods(journey, scenario, outcome) {
            return Err(format!(
                "{} of the last {requests} requests of {} fail",
                requests - ok,
                journey.name
            ));
        }
    }
    Ok(true)
}

/// Returns the last act if no fault and no operation lasts far into it.
fn quiet_act<'o>(scenario: &Scenario, outcome: &'o Outcome) -> Option<&'o ActSpan> {
    let act = outcome.acts.last()?;
    let taken = || outcome.steps.iter().filter(|step| step.taken);
    let is_heal =
        |step: &&StepOutcome| step.action_in(scenario) == Some(&Action::Fault(FaultAction::Heal));
    let healed = taken().filter(is_heal).map(StepOutcome::decided_at).reduce(f64::max);
    let limit = act.start + OVERLAP_SECONDS_MAX;
    let is_rule = |step: &StepOutcome| planned(scenario, step).is_some_and(|it| it.rule.is_some());
    let has_ended = |step: &StepOutcome| match step.action_in(scenario) {
        // The state of the run decides when a rule acts, and for how long.
        _ if is_rule(step) => {
            let number = outcome.steps.iter().position(|it| it.id() == step.id());
            let mut faults = outcome.faults.iter().filter(|it| it.step_index == number);
            let mut entries = outcome.timeline.iter().filter(|it| it.step == number);
            faults.all(|it| it.end.is_some_and(|end| end < limit))
                && entries.all(|it| it.at < limit)
        }
        // The file decides when a fault ends, so a fault that the simulation forgets to end breaks the law.
        Some(Action::Fault(fault)) if *fault != FaultAction::Heal => {
            let repeat = scenario.act(&step.act).and_then(|act| act.steps[step.index].repeat);
            let last = repeat.map_or(0.0, |it| it.every.as_secs_f64() * f64::from(it.times - 1));
            healed.is_some_and(|healed| step.decided_at() < healed && healed < limit)
                || seconds(fault).is_some_and(|seconds| step.decided_at() + last + seconds < limit)
        }
        _ => step.ended.is_some_and(|ended| ended < limit),
    };
    taken().all(has_ended).then_some(act)
}

/// Returns how long a fault lasts without `heal`; `None` if it does not end within minutes.
fn seconds(fault: &FaultAction) -> Option<f64> {
    let is_instant = matches!(fault.effect(), FaultEffect::Stop | FaultEffect::Repair);
    let mut fault = fault.clone();
    let mut durations = fault.durations_mut().into_iter();
    let duration = durations.find(|(key, _)| *key != "amount");
    duration.map(|(_, duration)| duration.as_secs_f64()).or(is_instant.then_some(0.0))
}

/// Whether a step may have left a service of the journey without pods.
fn lacks_pods(journey: &Journey, scenario: &Scenario, outcome: &Outcome) -> bool {
    journey.path.iter().any(|name| {
        let scalings = outcome.steps.iter().filter(|step| step.taken).filter_map(|step| match step
            .action_in(
            scenario,
        )? {
            Action::Scale { service, replicas } if service == name => Some((step, *replicas)),
            _ => None,
        });
        let scalings: Vec<_> = scalings.collect();
        // A Service that was deleted while it had no pod stays deleted.
        let has_deletion = outcome.steps.iter().any(|step| {
            step.result == StepResult::Effect
                && step.action_in(scenario) == Some(&Action::DeleteEmptyServices)
        });
        let is_undone = |zero: &StepOutcome| {
            scalings.iter().any(|(step, replicas)| {
                *replicas > 0
                    && step.result == StepResult::Effect
                    && zero.ended.is_some_and(|ended| ended <= step.decided_at())
            })
        };
        has_deletion || scalings.iter().any(|(step, replicas)| *replicas == 0 && !is_undone(step))
    })
}
