//! Decides what became of each step, from its events and the effects of its faults.

use std::collections::BTreeMap;

use harness_scenario::outcome::event_kind::STEP_NO_EFFECT;
use harness_scenario::outcome::{FaultRecord, StepOutcome, StepResult};
use harness_scenario::{Action, EtcdctlAction, FaultAction, Scenario};
use harness_sim::Event;

/// The kind of the event with the machines that have a role.
pub(crate) const ROLE_FOUND: &str = "role.found";
/// The kind of the event of a step that waits for its role.
pub(crate) const ROLE_VACANT: &str = "role.vacant";

/// What the events and the faults of one step show.
#[derive(Default)]
struct Traces<'r> {
    /// Whether it logged its action.
    is_announced: bool,
    /// Why it changed nothing, if it logged so.
    no_effect: Option<&'r str>,
    /// The sum of the effects of its faults, if it injected any.
    effects: Option<u64>,
}

/// Sets the result of every step that was taken.
pub(crate) fn assign(
    steps: &mut [StepOutcome],
    events: &[Event],
    faults: &[FaultRecord],
    scenario: &Scenario,
) {
    let mut traces: Vec<Traces> = steps.iter().map(|_| Traces::default()).collect();
    let numbers: BTreeMap<usize, usize> =
        steps.iter().enumerate().filter_map(|(n, step)| Some((step.process_id?, n))).collect();
    for event in events {
        let Some(n) = event.process_id.and_then(|id| numbers.get(&id)) else { continue };
        traces[*n].is_announced |= event.kind.strip_prefix("step.") == Some(&steps[*n].action);
        if event.kind == ROLE_FOUND {
            let known = &mut steps[*n].machines;
            let holders = event.fields["machines"].split_whitespace().map(str::to_owned);
            let new = Vec::from_iter(holders.filter(|it| !known.contains(it)));
            known.extend(new);
        }
        let is_fault = || matches!(steps[*n].action_in(scenario), Some(Action::Fault(_)));
        if event.kind == STEP_NO_EFFECT || (event.kind == ROLE_VACANT && is_fault()) {
            traces[*n].no_effect = event.fields.get("why").map(String::as_str);
        }
    }
    for fault in faults {
        if let Some(n) = fault.step_index {
            *traces[n].effects.get_or_insert(0) += fault.effects;
        }
    }
    let mut taken = steps.iter().filter(|step| step.taken);
    let needs_machines = taken.any(|step| step.action_in(scenario).is_some_and(adds_members));
    for (step, traces) in steps.iter_mut().zip(traces).filter(|(step, _)| step.taken) {
        if let Some(action) = step.action_in(scenario) {
            let (result, why) = result(step, action, &traces, needs_machines);
            (step.result, step.why) = (result, why.to_owned());
        }
    }
}

/// `needs_machines` says whether a step adds members, which avoid machines without power.
fn result<'r>(
    step: &'r StepOutcome,
    action: &Action,
    traces: &Traces<'r>,
    needs_machines: bool,
) -> (StepResult, &'r str) {
    if let Some(error) = &step.error {
        return (StepResult::Failed, error);
    }
    if let Action::Fault(fault) = action {
        // A repeated fault has an effect if one of its repetitions has.
        let why = match fault {
            _ if !traces.is_announced => traces.no_effect,
            _ if traces.effects != Some(0) => None,
            FaultAction::Chaos(_) | FaultAction::Trap(..) => None,
            FaultAction::PowerOff(_) if needs_machines => None,
            FaultAction::PowerOff(_) => Some("no program ran on its machines"),
            FaultAction::DropConnections(..) => Some("its sides had no connection"),
            FaultAction::DiskFull(..) => Some("no write needed more space"),
            FaultAction::SlowDisk(..) => Some("no program waited for the disk"),
            FaultAction::DiskError(..) => Some("no program synced or needed more space"),
            FaultAction::Partition(..)
            | FaultAction::SlowLink(..)
            | FaultAction::PacketLoss(..) => Some("it affected no packet"),
            FaultAction::Kill(_)
            | FaultAction::Pause(..)
            | FaultAction::ClockSkew(..)
            | FaultAction::PullError(..)
            | FaultAction::Command(..)
            | FaultAction::FlipBit(..)
            | FaultAction::TruncateFile(..)
            | FaultAction::PowerOn(_)
            | FaultAction::Heal => Some("it affected no program"),
        };
        return why.map_or((StepResult::Effect, ""), |why| (StepResult::NoEffect, why));
    }
    match (traces.no_effect, action) {
        (Some(why), _) => (StepResult::NoEffect, why),
        _ if only_observes(action) => (StepResult::Observed, ""),
        _ if step.ended.is_none() => {
            (StepResult::Unfinished, "still running when the scenario ended")
        }
        _ => (StepResult::Effect, ""),
    }
}

fn only_observes(action: &Action) -> bool {
    use EtcdctlAction::{Audit, Get, Put};
    matches!(action, Action::Report | Action::Etcdctl(Put(_) | Get(..) | Audit))
}

fn adds_members(action: &Action) -> bool {
    matches!(
        action,
        Action::EtcdGrow { .. }
            | Action::Fault(FaultAction::Chaos(_))
            | Action::Etcdctl(EtcdctlAction::Replace(_) | EtcdctlAction::RemoveUnresponsive(true))
    )
}
