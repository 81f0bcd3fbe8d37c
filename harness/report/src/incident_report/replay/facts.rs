//! Lists the latent conditions and faults at each time, and the evidence that operators could
//! observe.

use std::ops::Range;

use serde::Serialize;

use super::super::cause_graph::when;
use super::Report;
use super::clock::ReplayClock;
use harness_explore::counterfactual::latent_timeline::{LatentCondition, lasting_entries};
use harness_scenario::lists::distinct;
use harness_scenario::outcome::buckets::Bucket;
use harness_scenario::outcome::{FaultRecord, JourneyOutcome, StepOutcome, TimelineEntry};
use harness_scenario::{EntryPoint, Symptom};

/// The number of observations of one check.
const EVIDENCE_MAX: usize = 2;

/// A sentence that applies for a time.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Fact {
    pub from: f64,
    pub to: f64,
    pub text: String,
    /// The time, and the operator or the source.
    pub source: String,
}

/// Returns the state of the system and the observable evidence, each in order of time.
pub fn facts(report: &Report, clock: &ReplayClock) -> (Vec<Fact>, Vec<Fact>) {
    let mut actual = conditions(report, clock);
    actual.extend(report.outcome.downtimes.iter().map(|downtime| Fact {
        from: clock.second(downtime.start),
        to: downtime.end.map_or(f64::MAX, |end| clock.second(end)),
        text: downtime.why.clone(),
        source: format!("{} control plane", when(report, downtime.start)),
    }));
    let mut observed = alerts(report, clock);
    observed.extend(evidence(report, clock));
    for list in [&mut actual, &mut observed] {
        list.iter_mut().for_each(|fact| fact.to = fact.to.min(clock.seconds() + 1.0));
        list.retain(|fact| fact.to > fact.from);
        list.sort_by(|one, other| one.from.total_cmp(&other.from));
    }
    (actual, observed)
}

/// Returns the lasting conditions, and the faults that are not among them.
fn conditions(report: &Report, clock: &ReplayClock) -> Vec<Fact> {
    let outcome = report.outcome;
    let end = outcome.acts.last().map_or(0.0, |act| act.end);
    let lasting = lasting_entries(report.scenario, &outcome.timeline, &outcome.steps, end);
    let fact = |(entry, one): &(&TimelineEntry, LatentCondition)| Fact {
        from: clock.second(one.since),
        to: one.ended.as_ref().map_or(f64::MAX, |(at, _)| clock.second(*at)),
        text: entry.summary().to_owned(),
        source: format!("{} {}", when(report, one.since), one.on),
    };
    let is_listed = |fault: &FaultRecord| {
        // A repeated fault has a single entry, but each injection is a fact.
        let times = fault.step_index.and_then(|n| outcome.steps.get(n)?.times);
        times.is_none_or(|it| it < 2) && lasting.iter().any(|(entry, _)| entry.announces(fault))
    };
    let is_other = |fault: &&FaultRecord| !fault.targets.is_empty() && !is_listed(fault);
    let faults: Vec<&FaultRecord> = outcome.faults.iter().filter(is_other).collect();
    let is_same_step = |one: &&FaultRecord, other: &&FaultRecord| {
        (&one.step, &one.kind, one.start, one.end)
            == (&other.step, &other.kind, other.start, other.end)
    };
    let fault = |faults: &[&FaultRecord]| Fact {
        from: clock.second(faults[0].start),
        to: faults[0].end.map_or(f64::MAX, |end| clock.second(end)),
        text: match faults[0].step.as_str() {
            "" => describe(faults),
            step => step.to_owned(),
        },
        source: when(report, faults[0].start),
    };
    lasting.iter().map(fact).chain(faults.chunk_by(is_same_step).map(fault)).collect()
}

/// Describes faults without a step. A fault of links has a record for each pair of machines.
fn describe(faults: &[&FaultRecord]) -> String {
    let targets = |n: usize| {
        let names = faults.iter().filter_map(|fault| fault.targets.get(n));
        distinct(names.map(String::as_str)).join(", ")
    };
    let (kind, from, to) = (&faults[0].kind, targets(0), targets(1));
    if to.is_empty() { format!("{kind} on {from}") } else { format!("{kind} from {from} to {to}") }
}

fn alerts(report: &Report, clock: &ReplayClock) -> Vec<Fact> {
    let alerts = super::super::alerts::Alerts::of(report.events, f64::MAX);
    let mut facts = Vec::new();
    for journey in &report.outcome.journeys {
        for (since, until) in alerts.of_journey(&journey.name) {
            let is_open = *until == f64::MAX;
            facts.push(Fact {
                from: clock.second(*since),
                to: if is_open { f64::MAX } else { clock.second(*until) },
                text: describe_alert(report, journey, *since..*until),
                source: format!("{} alert", report.scenario.calendar.minute(*since)),
            });
        }
    }
    facts
}

/// Describes what an alert measured. The monitor counts requests in the cluster, over the last
/// minute, so the users of the journey can see something else.
fn describe_alert(report: &Report, journey: &JourneyOutcome, firing: Range<f64>) -> String {
    let Report { scenario, outcome, .. } = report;
    let name = &journey.name;
    let mut known = scenario.workload.journeys.iter();
    let has_stand_in = outcome.settings.level("standin") == "on"
        && known.any(|known| known.name == *name && known.entry == EntryPoint::DataCentre);
    let during = journey.buckets.iter().filter(|bucket| firing.contains(&(bucket.start as f64)));
    let is_hidden = has_stand_in && Bucket::sum(during).ratio().is_some_and(|ratio| ratio >= 0.5);
    let users = if is_hidden { "; stand-in serves its users" } else { "" };
    format!("{name}: most requests to the cluster failed in the previous minute{users}")
}

/// Returns what operators observed when they checked for a symptom. An observation stands until the
/// next one, or until the end of the act.
fn evidence(report: &Report, clock: &ReplayClock) -> Vec<Fact> {
    let Report { scenario, outcome, .. } = report;
    // The evidence of failing journeys is their alerts, which the list already contains. That of
    // a rule, which has no symptom, is not seen by the staff.
    let has_evidence = |step: &&StepOutcome| {
        !step.seen.is_empty()
            && step.symptom.as_ref().is_some_and(|it| it != Symptom::JourneysFailing.name())
    };
    let steps: Vec<&StepOutcome> = outcome.steps.iter().filter(has_evidence).collect();
    let mut facts = Vec::new();
    for step in &steps {
        let at = step.decided_at();
        let later = steps.iter().map(|other| other.decided_at()).filter(|other| *other > at);
        let act = outcome.acts.iter().filter(|act| act.name == step.act).map(|act| act.end);
        let end = later.chain(act).fold(f64::INFINITY, f64::min);
        for text in step.seen.iter().take(EVIDENCE_MAX) {
            let source = format!("{} {}", scenario.calendar.minute(at), step.actor);
            let (from, to) = (clock.second(at), clock.second(end));
            facts.push(Fact { from, to, text: text.clone(), source });
        }
    }
    distinct(facts)
}
