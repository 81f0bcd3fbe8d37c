//! Writes the journal of Chaos Toolkit, which is the result of `chaos run`.
//!
//! The format follows the page "Journal" of the Chaos Toolkit reference. The executed steps are the
//! method of the experiment, and the objectives of the journeys are its steady-state hypothesis.

use serde_json::{Value, json};

use super::{Period, Run};
use crate::terminal::duration;
use harness_scenario::Journey;
use harness_scenario::outcome::event_kind::STEP_NO_EFFECT;
use harness_scenario::outcome::{Phase, Severity, TimelineEntry};

/// The version of the journal format (chaostoolkit-lib 1.x).
const VERSION: &str = "1.0.0";

/// Returns the experiment, which `chaos run` can execute with `anatomy` on the `PATH`.
pub fn experiment(run: &Run) -> Value {
    let Run { scenario, outcome, .. } = run;
    let journeys = scenario.workload.journeys.iter();
    // Chaos Toolkit refuses an empty title or description.
    let title = if scenario.title.is_empty() { &scenario.name } else { &scenario.title };
    json!({
        "version": VERSION,
        "title": title,
        "description": format!("{} A run simulated by anatomy.", scenario.summary).trim(),
        "tags": ["anatomy", outcome.scenario],
        "configuration": outcome.settings,
        // A probe measures a whole run, so no state exists before the method.
        "runtime": { "hypothesis": { "strategy": "after-method-only" } },
        "steady-state-hypothesis": {
            "title": "every journey meets its objective",
            "probes": journeys.map(|one| probe(run, one, Period::Worst)).collect::<Vec<_>>(),
        },
        "method": steps(run).map(|step| activity(run, step)).collect::<Vec<_>>(),
        "rollbacks": [],
    })
}

/// Returns the journal.
pub fn journal(run: &Run) -> Value {
    let Run { scenario, outcome, .. } = run;
    let (start, end) = times(run);
    json!({
        "chaoslib-version": VERSION,
        "platform": "anatomy",
        "node": "simulation",
        "experiment": experiment(run),
        "start": scenario.calendar.stamp(start),
        "end": scenario.calendar.stamp(end),
        "duration": end - start,
        "status": "completed",
        "deviated": outcome.severity != Severity::Ok,
        "steady_states": {
            "before": state(run, Period::FirstMinute),
            "after": state(run, Period::LastMinute),
            "during": [state(run, Period::Worst)],
        },
        "run": steps(run).map(|step| json!({
            "activity": activity(run, step),
            "status": if step.kind == "step.failed" { "failed" } else { "succeeded" },
            "output": { "text": step.text, "because": step.because },
            "start": scenario.calendar.stamp(step.at),
            "end": scenario.calendar.stamp(step.at),
            "duration": 0.0,
        })).collect::<Vec<_>>(),
        "rollbacks": [],
        "anatomy": {
            "severity": outcome.severity.name(),
            "reasons": outcome.reasons,
            "downtimes": outcome.downtimes.iter().map(|one| one.describe(&scenario.calendar)).collect::<Vec<_>>(),
            "outage": outage(run),
            "digest": outcome.digest,
            "replay": outcome.replay(scenario),
        },
    })
}

/// Returns the start and the end of the run.
fn times(run: &Run) -> (f64, f64) {
    let acts = &run.outcome.acts;
    (acts.first().map_or(0.0, |act| act.start), acts.last().map_or(0.0, |act| act.end))
}

/// Returns the entries of the steps that ran.
fn steps<'r>(run: &Run<'r>) -> impl Iterator<Item = &'r TimelineEntry> {
    let remarks = ["step.skipped", "step.withheld", STEP_NO_EFFECT];
    let is_step = move |kind: &str| kind.starts_with("step.") && !remarks.contains(&kind);
    run.outcome.timeline.iter().filter(move |entry| is_step(&entry.kind))
}

/// Returns the command that repeats the whole run and prints `output`. Steps and probes cannot run
/// alone.
fn provider(run: &Run, output: [&str; 2]) -> Value {
    let Run { scenario, outcome, .. } = run;
    let mut arguments = vec!["run".to_owned(), scenario.found_by.clone()];
    arguments.extend(["--seed".to_owned(), outcome.seed.to_string()]);
    for (name, to) in outcome.settings.non_defaults(scenario) {
        arguments.extend(["--set".to_owned(), format!("{name}={to}")]);
    }
    if let Some(act) = &outcome.until {
        arguments.extend(["--until".to_owned(), act.clone()]);
    }
    arguments.extend(output.map(str::to_owned));
    // With a configuration, Chaos Toolkit replaces `$name` in arguments.
    if outcome.settings.iter().next().is_some() {
        arguments.iter_mut().for_each(|argument| *argument = argument.replace('$', "$$"));
    }
    json!({ "type": "process", "path": "anatomy", "arguments": arguments })
}

fn activity(run: &Run, step: &TimelineEntry) -> Value {
    let name = format!("{}: {}", step.actor, step.text);
    json!({ "type": "action", "name": name, "provider": provider(run, ["--json", "-"]) })
}

/// Compares every journey with its objective in a period.
fn state(run: &Run, period: Period) -> Value {
    let Run { scenario, outcome, .. } = run;
    let (start, end) = times(run);
    let (start, end) = match period {
        Period::Worst => (start, end),
        Period::FirstMinute => (start, end.min(start + 60.0)),
        Period::LastMinute => (start.max(end - 60.0), end),
    };
    let mut all_met = true;
    let mut probes = Vec::new();
    for (known, journey) in scenario.workload.journeys.iter().zip(&outcome.journeys) {
        let ratio = period.success_ratio(journey);
        let met = ratio >= known.objective;
        all_met &= met;
        probes.push(json!({
            "activity": probe(run, known, period),
            "output": ratio,
            "tolerance_met": met,
            "status": "succeeded",
            "start": scenario.calendar.stamp(start),
            "end": scenario.calendar.stamp(end),
            "duration": end - start,
        }));
    }
    json!({ "steady_state_met": all_met, "probes": probes })
}

fn probe(run: &Run, journey: &Journey, period: Period) -> Value {
    let measured = format!("{}@{}", journey.name, period.name());
    // Chaos Toolkit compares the decimal output with the binary bound, so 0.9 would be below 0.9.
    let lowest = journey.objective.next_down().max(0.0);
    json!({
        "type": "probe",
        "name": journey.name,
        "provider": provider(run, ["--success-ratio", &measured]),
        "tolerance": { "type": "range", "target": "stdout", "range": [lowest, 1.0] },
    })
}

fn outage(run: &Run) -> String {
    let outages = run.outcome.phases.iter().filter(|phase| phase.is_outage());
    duration(outages.map(Phase::seconds).sum())
}
