//! Lists the steps and states of the cause graph as timeline entries, together with the unlinked
//! steps and failures that may have mattered too.
//!
//! One run cannot show what was necessary. So no step is left out because it looks harmless: only
//! those that changed nothing, and those that came too late.

use harness_scenario::causes::{Records, announcements, recorded};
use harness_scenario::outcome::event_kind as kinds;
use harness_scenario::outcome::{Outage, Severity, StepOutcome, TimelineEntry};
use harness_scenario::{Action, Calls, FaultAction, FaultEffect, Outcome, Scenario};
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

/// The times of a run's failures, in seconds from the scenario's zero.
struct Failures {
    /// The start of the act in which they began.
    act: f64,
    /// The last time at which they began or got worse.
    last_onset: f64,
    end: f64,
}

impl Failures {
    /// Without an outage, missed objectives count; without these, or with lost data, the whole run.
    fn of(outcome: &Outcome, scenario: &Scenario) -> Self {
        let missed = outcome.missed_objectives(scenario).map(|missed| (missed.from, missed.to));
        let outages = outcome.outages();
        // Without a partial outage, the missed objectives cover all others.
        let severe = outcome.outage().and_then(|it| Outage::spanning(Some(it), &outages));
        let (began, mut end) = match severe {
            Some(outage) => (outage.began as f64, outage.ended.map_or(f64::MAX, |at| at as f64)),
            None => missed.unwrap_or((f64::MAX, f64::MAX)),
        };
        let worse =
            outcome.phases.windows(2).rev().find(|pair| {
                pair[1].name == "total" || (pair[1].is_outage() && !pair[0].is_outage())
            });
        let mut last_onset = match outcome.outage() {
            Some(_) => {
                let onsets = outages.iter().map(|outage| outage.last_start() as f64);
                onsets.fold(worse.map_or(began, |pair| pair[1].start as f64), f64::max)
            }
            None => end,
        };
        if outcome.severity == Severity::DataLoss {
            (last_onset, end) = (f64::MAX, f64::MAX);
        }
        // A request counts when it begins, but a later step can still make it fail.
        let patience = scenario.workload.patience.as_secs_f64();
        let act = outcome.acts.iter().find(|act| act.end > began).or(outcome.acts.last());
        Failures {
            act: act.map_or(f64::MIN, |act| act.start),
            last_onset: last_onset + BUCKET + patience,
            end: end + patience,
        }
    }
}

/// The width of a bucket in seconds.
const BUCKET: f64 = harness_scenario::outcome::buckets::WIDTH as f64;

/// Returns every step that may have mattered, the linked states and the first failures, in order of
/// time. None of them is tested. `unreported` has timeline entries without an event, of which it
/// includes the first of each kind.
pub(crate) fn causal_chain(
    events: &[Event],
    faults: &[FaultReport],
    outcome: &Outcome,
    scenario: &Scenario,
    unreported: Vec<TimelineEntry>,
) -> Vec<TimelineEntry> {
    let failures = Failures::of(outcome, scenario);
    let steps = outcome.steps.iter().enumerate();
    let steps = steps.filter(|(_, step)| {
        may_have_mattered(step, &failures, scenario) && !only_prevents(step, events)
    });
    let mut candidates: Vec<_> = steps.map(|(n, _)| step_entry(outcome, n)).collect();
    let observed = first_failures(events, faults, &failures, scenario).into_iter();
    candidates.extend(observed.map(|event| entry(event, &outcome.steps, &scenario.calendar)));
    candidates.extend(program_writes(outcome, &failures, scenario).into_iter().cloned());
    for entry in unreported.into_iter().filter(|it| it.kind != kinds::NODE_READY) {
        if candidates.iter().all(|it| it.kind != entry.kind) {
            candidates.push(entry);
        }
    }
    from_graph(outcome, scenario, candidates)
}

/// An entry of the chain. Of two at the same time, the cause has the lower rank.
struct Ranked {
    entry: TimelineEntry,
    rank: usize,
}

/// Returns the entries of the cause graph and the candidates that it lacks, in order of time.
fn from_graph(
    outcome: &Outcome,
    scenario: &Scenario,
    candidates: Vec<TimelineEntry>,
) -> Vec<TimelineEntry> {
    let outages = outcome.outages_or_degradation(scenario);
    let run = Records::of(outcome, &outages);
    let mut chain = Vec::from_iter(candidates.into_iter().map(|entry| Ranked { entry, rank: 0 }));
    for linked in recorded::graph(scenario, &outcome.settings, run).entries(run) {
        let entry = match linked.step {
            Some(n) if !outcome.steps[n].result.may_matter() => continue,
            Some(n) => step_entry(outcome, n),
            None => outcome.timeline[linked.entry].clone(),
        };
        match chain.iter_mut().find(|it| it.entry.is_same_event(&entry)) {
            Some(known) => known.rank = linked.rank,
            None => chain.push(Ranked { entry, rank: linked.rank }),
        }
    }
    chain.sort_by(|one, other| {
        one.entry.at.total_cmp(&other.entry.at).then(one.rank.cmp(&other.rank))
    });
    chain.into_iter().map(|it| TimelineEntry { tested: Some(false), ..it.entry }).collect()
}

/// Returns the last writes of real programs that delete something or change a service, before the failures began.
fn program_writes<'o>(
    outcome: &'o Outcome,
    failures: &Failures,
    scenario: &Scenario,
) -> Vec<&'o TimelineEntry> {
    const WRITES_MAX: usize = 4;
    if scenario.manifests.images.is_empty() {
        return Vec::new();
    }
    let calls = Calls::of(scenario, &outcome.settings);
    let may_matter = |entry: &&TimelineEntry| {
        entry.kind == kinds::PROGRAM_WROTE
            && (failures.act..failures.last_onset).contains(&entry.at)
            && (entry.field("method") == Some("DELETE") || calls.service_of_event(entry).is_some())
    };
    outcome.timeline.iter().rev().filter(may_matter).take(WRITES_MAX).collect()
}

fn may_have_mattered(step: &StepOutcome, failures: &Failures, scenario: &Scenario) -> bool {
    let latest = match step.action_in(scenario).and_then(Action::fault_effect) {
        // The end of a fault can begin an outage, but it does not prolong one.
        Some(FaultEffect::Repair) => failures.last_onset,
        _ => failures.end,
    };
    step.result.may_matter() && step.decided_at() < latest
}

/// Whether a step is a `heal` that ended faults before their first effect. It changed nothing that
/// a program had seen.
fn only_prevents(step: &StepOutcome, events: &[Event]) -> bool {
    let is_own = |event: &&Event| event.process_id == step.process_id && event.kind == "step.heal";
    step.action == FaultAction::Heal.name()
        && events.iter().filter(is_own).all(|event| event.fields.contains_key("only_prevents"))
}

/// Returns the entry of the step `n`.
fn step_entry(outcome: &Outcome, n: usize) -> TimelineEntry {
    let (step, timeline) = (&outcome.steps[n], &outcome.timeline);
    let announced = announcements(timeline, &outcome.steps, n).next();
    // A step can fail or hang before it knows what to announce.
    let entry = announced.map(|it| timeline[it].clone()).unwrap_or_else(|| TimelineEntry {
        at: step.decided_at(),
        actor: step.actor.clone(),
        text: format!("attempts {}", step.keyword()),
        kind: format!("step.{}", step.action),
        step: Some(n),
        ..TimelineEntry::default()
    });
    TimelineEntry { origin: Some(step.id()), ..entry }
}

/// Returns the first event of each kind of failure, and the damage that earlier acts have left.
fn first_failures<'e>(
    events: &'e [Event],
    faults: &[FaultReport],
    failures: &Failures,
    scenario: &Scenario,
) -> Vec<&'e Event> {
    let time = |event: &Event| scenario.calendar.offset_of(harness_env::WallTime(event.wall));
    let is_before = |event: &Event| time(event) < failures.act;
    let mut found = quotas_lost(events, is_before);
    if !found.is_empty() {
        found.extend(stream_limit(events));
    }
    found.extend(events.iter().find(|event| event.kind == kinds::NAMER_FROZEN));
    let in_act = || events.iter().filter(|event| !is_before(event));
    let links = kinds::KINDS.iter().filter(|kind| kind.is_link && !kind.name.starts_with("step."));
    found.extend(links.filter_map(|kind| in_act().find(|event| event.kind == kind.name)));
    let is_fault =
        |event: &Event| FaultAction::is_injected_by(&event.kind) && !is_inert(event, faults);
    let after_a_fault = in_act().skip_while(|event| !is_fault(event));
    let first_of = |kind: &&str| after_a_fault.clone().find(|event| event.kind == **kind);
    found.extend(CAUSED_BY_FAULTS.iter().filter_map(first_of));
    found.retain(|event| time(event) < failures.end);
    found.sort_by_key(|event| event.id);
    found
}

/// Describes the first sign that something ran out while the cluster started, which no act shows.
pub(crate) fn failure_before_the_acts(events: &[Event], scenario: &Scenario) -> Option<String> {
    let signs = [
        kinds::API_REQUEST_FAILED,
        kinds::APISERVER_FAILED,
        kinds::POD_OUT_OF_MEMORY,
        kinds::POD_OVERLOADED,
    ];
    let starts = scenario.acts.first()?.starts.0;
    let mut before = events.iter().take_while(|event| event.wall < starts);
    let first = before.find(|event| signs.contains(&event.kind.as_str()))?;
    Some(format!("already in the warm-up before the first act: {}", first.message))
}

/// Adds the first failures of a run to the error with which it could not be built.
pub(crate) fn with_first_failures(error: String, events: &[Event]) -> String {
    const SHOWN_MAX: usize = 2;
    let signs = kinds::KINDS.iter().filter(|kind| kind.tone == kinds::Tone::Bad);
    let of_kind = |kind: &kinds::EventKind| {
        let mut all = events.iter().filter(|event| event.kind == kind.name);
        Some((all.next()?, all.count() + 1))
    };
    let mut found: Vec<(&Event, usize)> = signs.filter_map(of_kind).collect();
    found.sort_by_key(|(first, _)| first.id);
    let describe = |(first, count): &(&Event, usize)| {
        let times = if *count > 1 { format!(" ({count} times)") } else { String::new() };
        format!("{}{times}", first.message)
    };
    let signs: Vec<String> = found.iter().take(SHOWN_MAX).map(describe).collect();
    match signs.is_empty() {
        true => error,
        false => format!("{error}; the first failures: {}", signs.join("; ")),
    }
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
