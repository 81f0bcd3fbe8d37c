//! Describes the outage in a few sentences and four figures.
//!
//! The sentences state an order of events, and call nothing a cause: see [`super::causes`].

use serde::Serialize;

use super::Report;
use super::impact::{self, Impact};
use super::{causal_links, latent_bands};
use crate::terminal::{duration, thousands};
use harness_scenario::outcome::buckets::{Bucket, WIDTH as BUCKET};
use harness_scenario::outcome::{
    JourneyOutcome, MissedObjectives, Outage, Phase, Severity, StepOutcome, StepResult,
};
use harness_scenario::{Action, EtcdctlAction};

/// The time after the start of the outage in which its first journeys fail.
const FIRST_FAILURES: i64 = 300;

/// The start of the report.
#[derive(Serialize)]
pub struct Overview {
    pub date: String,
    pub severity: &'static str,
    /// The severity as a state of the style sheet.
    pub state: &'static str,
    pub sentences: Vec<String>,
    /// The names and values of the figures.
    pub figures: Vec<(String, String)>,
}

/// Returns the overview of a run.
pub fn overview(report: &Report) -> Overview {
    let Report { scenario, outcome, .. } = report;
    let (impact, outage) = (impact::impact(report), outcome.outage());
    let missed = outcome.missed_objectives(scenario);
    let began =
        outage.map(|outage| outage.began as f64).or(missed.as_ref().map(|missed| missed.from));
    let began = began.or(outcome.acts.last().map(|act| act.start)).unwrap_or(0.0);
    Overview {
        date: scenario.calendar.date(began),
        severity: match outcome.severity {
            Severity::Ok => "all objectives met",
            Severity::Degraded => "degraded",
            Severity::Partial => "partial outage",
            Severity::Total => "total outage",
            Severity::DataLoss => "data loss",
        },
        state: match outcome.severity {
            Severity::Ok => "ok",
            Severity::Degraded | Severity::Partial => "degraded",
            Severity::Total | Severity::DataLoss => "down",
        },
        sentences: match (outage, &missed) {
            (Some(outage), _) => vec![
                start(report, outage),
                trigger(report, began),
                detection(report, impact.detected_after),
                escalation(report, outage),
                mitigation(report, outage),
            ],
            (None, Some(missed)) => vec![
                degradation(report, missed),
                trigger(report, began),
                detection(report, impact::detected_after(report, began)),
                "No critical journey failed for a minute.".to_owned(),
                recovery(report, missed),
            ],
            (None, None) => vec!["Every journey met its objective.".to_owned()],
        }
        .into_iter()
        .chain(beyond_journeys(report))
        .collect(),
        figures: figures(report, &impact, missed.as_ref()),
    }
}

/// Describes the failures that the success ratios of the journeys do not show.
fn beyond_journeys(report: &Report) -> impl Iterator<Item = String> {
    let Report { scenario, outcome, .. } = report;
    let more = |count: usize| match count {
        1 => String::new(),
        count => format!(" (the first of {count})"),
    };
    let downtime = outcome.downtimes.first().map(|first| {
        let (text, more) = (first.describe(&scenario.calendar), more(outcome.downtimes.len()));
        format!("The control plane was down: {text}{more}.")
    });
    let violation = outcome.violations.first().map(|first| {
        let more = more(outcome.violations.len());
        format!("The checker “{}” found a violation{more}.", first.checker)
    });
    downtime.into_iter().chain(violation)
}

fn figures(
    report: &Report,
    impact: &Impact,
    missed: Option<&MissedObjectives>,
) -> Vec<(String, String)> {
    let (name, length, detected, mitigated) = match missed {
        _ if impact.outage > 0.0 => {
            ("Duration", impact.outage, impact.detected_after, impact.mitigated_after)
        }
        Some(missed) => {
            let mitigated = has_recovered(report, missed.to).then_some(missed.to - missed.from);
            let detected = impact::detected_after(report, missed.from);
            ("Objective missed", missed.journeys[0].1, detected, mitigated)
        }
        None => ("Duration", 0.0, None, None),
    };
    let after = |after: Option<f64>, never: &str| match length > 0.0 {
        true => after.map_or(never.to_owned(), duration),
        false => "–".to_owned(),
    };
    let detected = match impact::is_monitored(report.scenario) {
        true => after(detected, "never"),
        false => "no monitoring".to_owned(),
    };
    let share = impact.failed as f64 / impact.requests.max(1) as f64 * 100.0;
    let share = match share {
        _ if impact.failed > 0 && share < 1.0 => "< 1".to_owned(),
        _ if impact.failed < impact.requests && share > 99.0 => "> 99".to_owned(),
        _ => format!("{share:.0}"),
    };
    let failed = format!("Failed requests, {share} % of all");
    let figures = [
        (name, duration(length)),
        ("Time to detect", detected),
        ("Time to mitigate", after(mitigated, "not mitigated")),
        (failed.as_str(), thousands(impact.failed)),
    ];
    figures.map(|(name, value)| (name.to_owned(), value)).into()
}

/// Returns whether the run continued after the last missed objective.
fn has_recovered(report: &Report, at: f64) -> bool {
    report.outcome.acts.last().is_some_and(|act| act.end >= at + BUCKET as f64)
}

fn degradation(report: &Report, missed: &MissedObjectives) -> String {
    let calendar = &report.scenario.calendar;
    let journeys = missed.journeys.iter();
    let journeys = journeys.map(|(name, length)| format!("{name} for {}", duration(*length)));
    format!(
        "On {} at {}, journeys began to miss their objectives: {}.",
        calendar.date(missed.from),
        calendar.time(missed.from),
        journeys.collect::<Vec<_>>().join(", ")
    )
}

fn recovery(report: &Report, missed: &MissedObjectives) -> String {
    match has_recovered(report, missed.to) {
        true => {
            let at = report.scenario.calendar.time(missed.to);
            format!("From {at}, every journey met its objective.")
        }
        false => "Objectives were still missed when the run ended.".to_owned(),
    }
}

fn start(report: &Report, outage: Outage) -> String {
    let calendar = &report.scenario.calendar;
    let end = outage.ended.unwrap_or(outage.watched_until);
    let until = end.min(outage.began + FIRST_FAILURES);
    let fails = |journey: &&JourneyOutcome| {
        let first = journey.buckets.iter().filter(|b| (outage.began..until).contains(&b.start));
        Bucket::sum(first).ratio().is_some_and(|ratio| ratio < 0.5)
    };
    let failing = report.outcome.journeys.iter().filter(fails).map(|journey| journey.name.as_str());
    let failing: Vec<&str> = failing.collect();
    let names = match &failing[..] {
        [] => "critical journeys".to_owned(),
        [one] => (*one).to_owned(),
        [most @ .., last] => format!("{} and {last}", most.join(", ")),
    };
    let (began, mut length) = (outage.began as f64, duration(outage.seconds()));
    let phases = report.outcome.phases.iter().filter(|phase| phase.is_outage());
    let breaks = outage.seconds() - phases.map(Phase::seconds).sum::<f64>();
    if breaks > 0.0 {
        length += &format!(", including {} between its periods", duration(breaks));
    }
    format!(
        "On {} at {}, requests of {names} began to fail, and the outage lasted {length}.",
        calendar.date(began),
        calendar.minute(began)
    )
}

fn trigger(report: &Report, began: f64) -> String {
    let last = last_step(report, began);
    // The condition that this step created is the trigger, and not latent.
    let triggered = last.as_ref().map_or(began, |(step, _)| step.decided_at());
    let step = match last {
        Some((_, step)) => format!("The last step before it was {step}"),
        None => "No step preceded it".to_owned(),
    };
    let latent = latent_bands::latent(report);
    let existed = latent.iter().filter(|one| {
        one.since < began - BUCKET as f64
            && (one.since - triggered).abs() >= 1.0
            && one.ended.as_ref().is_none_or(|(end, _)| *end > began)
    });
    let step = match existed.count() {
        0 => format!("{step}."),
        1 => format!("{step}; a latent condition existed by then."),
        n => format!("{step}; {n} latent conditions existed by then."),
    };
    // The diagram begins with this entry, unless an explanation has ruled it out.
    let first = report.outcome.causal_chain.first().filter(|_| !report.is_explained());
    match first.filter(|first| first.at < triggered - BUCKET as f64) {
        Some(first) => {
            let age = duration(began - first.at);
            format!(
                "{step} The earliest event that may have mattered was {age} before the failures."
            )
        }
        None => step,
    }
}

fn detection(report: &Report, after: Option<f64>) -> String {
    match after {
        _ if !impact::is_monitored(report.scenario) => "The system has no monitoring.".to_owned(),
        Some(after) if after <= 0.0 => "An alert was already firing.".to_owned(),
        Some(after) => format!("The first alert fired after {}.", duration(after)),
        None => "No alert fired.".to_owned(),
    }
}

fn escalation(report: &Report, outage: Outage) -> String {
    let total = report.outcome.phases.iter().find(|phase| phase.name == "total");
    let shared = report.scenario.world.shared_path();
    match total.map(|phase| phase.start) {
        None => format!("At no time did all journeys {shared} fail for a minute."),
        Some(start) if start == outage.began => {
            format!("Every journey {shared} failed from the beginning.")
        }
        Some(start) => {
            let at = report.scenario.calendar.minute(start as f64);
            let step =
                last_step(report, start as f64).map_or("no step".to_owned(), |(_, text)| text);
            format!(
                "From {at}, every journey {shared} failed; the last step before that was {step}."
            )
        }
    }
}

fn mitigation(report: &Report, outage: Outage) -> String {
    let Some(ended) = outage.ended.map(|ended| ended as f64) else {
        return "The outage had not ended when the run ended.".to_owned();
    };
    let at = report.scenario.calendar.minute(ended);
    let during = (outage.began + BUCKET) as f64..ended + BUCKET as f64;
    match last_step(report, ended) {
        Some((step, text)) if during.contains(&step.decided_at()) => {
            format!("The outage ended at {at}, after {text}.")
        }
        Some((step, text)) if step.ended.is_some_and(|end| during.contains(&end)) => {
            format!("The outage ended at {at}, after the end of {text}.")
        }
        _ => format!("The outage ended at {at}."),
    }
}

/// Describes the last step that changed the system and began before `at`. A step that was still
/// running at `at` takes precedence over steps that had ended.
fn last_step<'r>(report: &Report<'r>, at: f64) -> Option<(&'r StepOutcome, String)> {
    let Report { scenario, outcome, .. } = report;
    let changes = |step: &StepOutcome| {
        step.result != StepResult::NoEffect
            && !matches!(
                step.action_in(scenario),
                Some(
                    Action::Report
                        | Action::Etcdctl(
                            EtcdctlAction::Put(_) | EtcdctlAction::Get(..) | EtcdctlAction::Audit
                        )
                )
            )
    };
    // The outage begins in the bucket of the step.
    let latest = at + BUCKET as f64;
    let before = outcome
        .steps
        .iter()
        .enumerate()
        .filter(|(_, step)| step.taken && step.decided_at() < latest && changes(step));
    let is_running = |step: &StepOutcome| step.ended.is_none_or(|ended| ended >= at);
    let (n, step) = before.max_by(|(_, one), (_, other)| {
        let key = |step: &StepOutcome| (is_running(step), step.decided_at());
        key(one).partial_cmp(&key(other)).unwrap_or(std::cmp::Ordering::Equal)
    })?;
    let text = causal_links::announcement(outcome, n).map(|n| outcome.timeline[n].text.as_str());
    Some((step, format!("“{}” ({})", text.unwrap_or(step.keyword()), step.actor)))
}
