//! The conditions that led to an outage, from the events of a run.

use std::collections::BTreeSet;

use harness_scenario::outcome::buckets::WIDTH as BUCKET;
use harness_scenario::outcome::event_kind::{self as kinds, EventKind};
use harness_scenario::outcome::{ComponentState, FaultRecord, StepOutcome, TimelineEntry};
use harness_scenario::{Action, FaultAction, Outcome, Scenario};
use harness_sim::{Event, FaultReport};

use super::injected_faults::is_inert;
use super::quota_pools::Pools;
use super::timeline::entry;

/// Kinds of failures that an injected fault can cause. Without a fault they are consequences of other
/// links.
const CAUSED_BY_FAULTS: [&str; 5] = [
    kinds::NODE_LOST,
    kinds::NODE_EVICTED,
    kinds::PROCESS_CRASHED,
    kinds::APISERVER_TIMEOUT,
    kinds::LEADER_LOST,
];

/// The time after the end of a fault in which a failure can still be its effect. Kubernetes needs 40 s to
/// report a lost node.
const RECOVERY_SECONDS: f64 = 60.0;

/// The conditions that led to the outage, in order of time. It omits conditions that ended before
/// the act of the outage, faults after the outage, and conditions without an effect.
pub fn causal_chain(
    events: &[Event],
    faults: &[FaultReport],
    outcome: &Outcome,
    scenario: &Scenario,
) -> Vec<TimelineEntry> {
    let (start, began, end) = relevant_time(outcome, scenario);
    let offset = |wall| scenario.calendar.offset_of(harness_env::WallTime(wall));
    let time = |event: &Event| offset(event.wall);
    let is_before = |event: &Event| time(event) < start;
    let first = |kind: &str| events.iter().find(|event| event.kind == kind);
    let until_the_end =
        &events[..events.iter().rposition(|event| time(event) < end).map_or(0, |n| n + 1)];
    let in_the_outage = |kind: &EventKind| {
        let mut all = events.iter().filter(|event| event.kind == kind.name && !is_before(event));
        all.find(|event| !is_unrelated(event, kind, until_the_end, outcome, scenario))
    };
    let mut links = quotas_lost(events, is_before);
    if !links.is_empty() {
        links.extend(stream_limit(events));
    }
    if first(kinds::NAMER_FAILED).or(first(kinds::NAMER_FROZEN)).is_some() {
        links.extend(first(kinds::STEP_SCALE));
        links.extend(first(kinds::NAMER_FROZEN));
    }
    links.extend(kinds::KINDS.iter().filter(|kind| kind.is_link).filter_map(in_the_outage));
    let is_fault = |event: &&Event| {
        FaultAction::is_injected_by(&event.kind)
            && (start..end).contains(&time(event))
            && !is_inert(event, faults)
    };
    let mut injected: Vec<&Event> = events.iter().filter(is_fault).collect();
    // A step is no cause if its faults ended before the outage and no component reported lasting damage.
    let is_tolerated = |step: &Event| {
        let until = end_of_faults(step, outcome) + RECOVERY_SECONDS;
        let meanwhile = events.iter().filter(|event| (time(step)..until).contains(&time(event)));
        let mut kinds = meanwhile.filter_map(|event| EventKind::find(&event.kind));
        until < began && kinds.all(|kind| !kind.is_lasting)
    };
    // A step that repeats its fault is one link.
    let mut steps_seen = BTreeSet::new();
    injected.retain(|event| steps_seen.insert(event.process_id));
    // Requests that began before a fault can still fail by it.
    let patience = scenario.workload.patience.as_secs_f64();
    // Without another fault before the outage, one of these may have left damage that no component reports.
    if injected
        .iter()
        .any(|step| time(step) < began + patience + BUCKET as f64 && !is_tolerated(step))
    {
        injected.retain(|step| !is_tolerated(step));
    }
    if let Some(first) = injected.first() {
        let later = events.iter().filter(|event| event.id > first.id && time(event) < end);
        let first_of = |kind: &&str| later.clone().find(|event| event.kind == **kind);
        links.extend(CAUSED_BY_FAULTS.iter().filter_map(first_of));
    }
    links.extend(injected);
    // The step that ends an outage can be a little later than its end: waiting requests succeed too.
    links.retain(|event| time(event) < end + patience + BUCKET as f64);
    links.sort_by_key(|event| event.id);
    links.dedup_by_key(|event| event.id);
    let steps = &outcome.steps;
    links.into_iter().map(|event| entry(event, steps, &scenario.calendar)).collect()
}

/// Returns the index of the step that reported an event.
fn step_index(event: &Event, outcome: &Outcome) -> Option<usize> {
    let is_own = |own: &StepOutcome| own.process_id.is_some() && own.process_id == event.process_id;
    outcome.steps.iter().position(is_own)
}

/// Whether a step changed a service that no journey calls, and `events` has no later failure that it
/// can cause.
fn is_unrelated(
    event: &Event,
    kind: &EventKind,
    events: &[Event],
    outcome: &Outcome,
    scenario: &Scenario,
) -> bool {
    let action = step_index(event, outcome).and_then(|n| outcome.steps[n].action_in(scenario));
    let Some(service) = action.and_then(Action::service) else { return false };
    let mut called = scenario.workload.journeys.iter().flat_map(|journey| &journey.path);
    let mut later = events.iter().filter(|later| later.id > event.id);
    called.all(|name| name != service)
        && later.all(|later| !kind.causes.contains(&later.kind.as_str()))
}

/// Returns when the last fault of a step ended, or `f64::MAX` if it did not.
fn end_of_faults(step: &Event, outcome: &Outcome) -> f64 {
    let Some(index) = step_index(step, outcome) else { return f64::MAX };
    if step.kind == "step.pause" {
        return outcome.steps[index].ended.unwrap_or(f64::MAX);
    }
    let power_back = |machine: &String, lost: f64| {
        let mut changes = outcome.state_changes.iter().filter(|change| change.at >= lost);
        let back = changes.find(|change| {
            change.machine == *machine
                && change.process.is_empty()
                && change.state == ComponentState::Running
        });
        back.map_or(f64::MAX, |change| change.at)
    };
    let end = |fault: &FaultRecord| match step.kind.as_str() {
        // The supervisor restarts a killed program.
        "step.kill" => fault.start,
        "step.power-off" => {
            let machines = outcome.steps[index].machines.iter();
            machines.map(|machine| power_back(machine, fault.start)).fold(fault.start, f64::max)
        }
        // Dropped connections have no duration, and a lasting effect.
        _ => fault.end.filter(|end| *end > fault.start).unwrap_or(f64::MAX),
    };
    let own = outcome.faults.iter().filter(|fault| fault.step_index == Some(index));
    own.map(end).reduce(f64::max).unwrap_or(f64::MAX)
}

/// Returns the start of the act in which the outage began, and its beginning and end. Without an
/// outage, missed objectives count; without these, the last act.
fn relevant_time(outcome: &Outcome, scenario: &Scenario) -> (f64, f64, f64) {
    let missed = outcome.missed_objectives(scenario).map(|missed| (missed.from, missed.to));
    let (began, ended) = match outcome.outage() {
        Some(outage) => (outage.began as f64, outage.ended.map_or(f64::MAX, |ended| ended as f64)),
        None => missed.unwrap_or((f64::MAX, f64::MAX)),
    };
    let act = outcome.acts.iter().find(|act| act.end > began).or(outcome.acts.last());
    (act.map_or(f64::MIN, |act| act.start), began, ended)
}

/// The first member that sent its clients a stream limit. Clients do not use their quota before, so
/// their release has no effect.
pub fn stream_limit(events: &[Event]) -> Option<&Event> {
    let limits = |event: &&Event| {
        event.kind == kinds::ETCD_READY && event.fields.contains_key("stream_limit")
    };
    events.iter().find(limits)
}

/// Quota losses that persist in the main act or happen in it.
fn quotas_lost(events: &[Event], is_before: impl Fn(&Event) -> bool) -> Vec<&Event> {
    let mut pools = Pools::default();
    let mut lost: Vec<&Event> = Vec::new();
    for event in events {
        if is_before(event) {
            pools.apply(event);
            lost.retain(|loss| pools.is_stuck(loss));
        }
        if event.kind == kinds::QUOTA_LOST {
            lost.push(event);
        }
    }
    lost
}
