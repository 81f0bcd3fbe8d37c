//! Describes the outage with its story and four figures.

use serde::Serialize;

use super::impact::{self, Impact};
use super::{Report, cause_text};
use crate::headline::Headline;
use crate::terminal::{duration, thousands};
use harness_explore::story::{story, summarize};
use harness_scenario::outcome::{Downtime, MissedObjectives, Period, Severity};

/// The start of the report.
#[derive(Serialize)]
pub struct Overview {
    pub date: String,
    pub severity: &'static str,
    /// The severity as a state of the style sheet.
    pub state: &'static str,
    /// The sentences of the story, each after what it rests on.
    pub story: Vec<(&'static str, String)>,
    /// What the story leaves out.
    pub sentences: Vec<String>,
    /// The names and values of the figures.
    pub figures: Vec<(String, String)>,
}

/// Returns the overview of a run.
pub fn overview(report: &Report) -> Overview {
    let Report { scenario, outcome, .. } = report;
    let impact = impact::impact(report);
    let periods = outcome.periods(scenario);
    let outage = periods.iter().find(|period| period.is_severe());
    let missed = outcome.missed_objectives(scenario).map(|missed| {
        let times = outcome.edges.refine(missed.from as i64..missed.to as i64);
        MissedObjectives { from: times.start as f64, to: times.end as f64, ..missed }
    });
    let began =
        outage.map(|outage| outage.start as f64).or(missed.as_ref().map(|missed| missed.from));
    let began = began.or(outcome.acts.last().map(|act| act.start)).unwrap_or(0.0);
    let headline = Headline::of(outcome);
    let is_stalled = outcome.operations().is_some_and(|it| it.stalled_writes.is_some());
    Overview {
        date: scenario.calendar.date(began),
        severity: match outcome.severity {
            Severity::Ok if !outcome.has_passed() => headline.name(),
            Severity::Ok if is_stalled => "writes fail at the end",
            Severity::Ok => "all objectives met",
            _ => headline.title(),
        },
        state: match outcome.severity {
            Severity::Ok if headline == Headline::Violation => "down",
            Severity::Ok if headline == Headline::Inconclusive || is_stalled => "degraded",
            Severity::Ok => "ok",
            Severity::Degraded | Severity::Partial => "degraded",
            Severity::Total | Severity::DataLoss => "down",
        },
        story: told(report),
        sentences: match (outage, &missed) {
            (Some(_), _) => {
                vec![detection(report, impact.detected_after), escalation(report, &periods)]
            }
            (None, Some(missed)) => vec![
                detection(
                    report,
                    if impact.span > 0.0 {
                        impact.detected_after
                    } else {
                        impact::detected_after(report, began)
                    },
                ),
                "No critical journey failed for a simulated minute.".to_owned(),
                recovery(report, missed),
            ],
            (None, None) if outcome.journeys.is_empty() => {
                vec!["The scenario has no journeys.".to_owned()]
            }
            (None, None) => vec!["Every journey met its objective.".to_owned()],
        }
        .into_iter()
        .chain(checks(report))
        .chain(beyond_journeys(report, began))
        .collect(),
        figures: match outcome.journeys.is_empty() {
            true => Vec::new(),
            false => figures(report, &impact, missed.as_ref()),
        },
    }
}

/// Returns the sentences of the story, each after what it rests on.
pub fn told(report: &Report) -> Vec<(&'static str, String)> {
    let run = summarize(report.scenario, report.outcome);
    let sentences = story(report.scenario, &run, cause_text::explanation(report));
    sentences.into_iter().map(|sentence| (sentence.mark(), sentence.text)).collect()
}

/// Describes what was not checked, and the results of the clients' operations.
pub fn checks(Report { outcome, .. }: &Report) -> Vec<String> {
    let mut all =
        Vec::from_iter(outcome.inconclusive.iter().map(|why| format!("Inconclusive: {why}.")));
    if all.is_empty() {
        let waived = outcome.real_programs.iter().flat_map(|it| &it.unchecked);
        all.extend(waived.map(|why| format!("Operations are not checked: {why}.")));
    }
    if let Some(operations) = outcome.operations() {
        all.push(format!("Operations: {}.", operations.describe()));
        all.extend(
            operations.stalled_writes.iter().map(|it| format!("Writes fail at the end: {it}")),
        );
    }
    all
}

/// Describes the failures that the success ratios of the journeys do not show.
fn beyond_journeys(report: &Report, began: f64) -> impl Iterator<Item = String> {
    let Report { scenario, outcome, .. } = report;
    let calendar = &scenario.calendar;
    let more = |which: &str, count: usize| match count {
        1 => String::new(),
        count => format!(" (the {which} of {count})"),
    };
    let end = outcome.acts.last().map_or(0.0, |act| act.end);
    let seconds = |one: &&Downtime| (one.end.unwrap_or(end) - one.start) as i64;
    let downtime = outcome.downtimes.iter().rev().max_by_key(seconds).map(|longest| {
        let (text, more) = (longest.describe(calendar), more("longest", outcome.downtimes.len()));
        match calendar.date(longest.start) {
            date if date == calendar.date(began) => {
                format!("The control plane was down: {text}{more}.")
            }
            date => format!("On {date}, the control plane was down: {text}{more}."),
        }
    });
    let gap = outcome.failing_gaps(scenario).into_iter().next();
    let gap = gap.map(|text| format!("The failures may have lasted longer: {text}."));
    gap.into_iter().chain(downtime)
}

fn figures(
    report: &Report,
    impact: &Impact,
    missed: Option<&MissedObjectives>,
) -> Vec<(String, String)> {
    let (name, length, detected, mitigated) = match missed {
        _ if impact.span > 0.0 => {
            (impact.outage_name(), impact.in_outages, impact.detected_after, impact.mitigated_after)
        }
        Some(missed) => {
            let is_seen = !impact::ends_with_its_act(report.outcome, missed.to);
            let mitigated =
                (is_seen && has_recovered(report, missed)).then_some(missed.to - missed.from);
            let detected = impact::detected_after(report, missed.from);
            let longest = impact.journeys.iter().map(|journey| journey.missed).fold(0.0, f64::max);
            ("Objective missed".to_owned(), longest, detected, mitigated)
        }
        None => ("Outage".to_owned(), 0.0, None, None),
    };
    let after = |after: Option<f64>, otherwise: &str| match length > 0.0 {
        true => after.map_or(otherwise.to_owned(), duration),
        false => "–".to_owned(),
    };
    let detected = match impact::is_monitored(report.scenario) {
        true => after(detected, "no alert"),
        false => "no monitoring".to_owned(),
    };
    let share = impact.failed as f64 / impact.requests.max(1) as f64 * 100.0;
    let share = match share {
        _ if impact.failed > 0 && share < 1.0 => "< 1".to_owned(),
        _ if impact.failed < impact.requests && share > 99.0 => "> 99".to_owned(),
        _ => format!("{share:.0}"),
    };
    let failed = format!("Failed requests, {share} % of the run's");
    let figures = [
        (name.as_str(), duration(length)),
        ("Time to detect", detected),
        ("Objectives met again after", after(mitigated, "not seen")),
        (failed.as_str(), thousands(impact.failed)),
    ];
    figures.map(|(name, value)| (name.to_owned(), value)).into()
}

/// Returns whether every journey that missed its objective met it with its last requests. A time
/// without requests shows no recovery.
fn has_recovered(report: &Report, missed: &MissedObjectives) -> bool {
    let journeys = report.outcome.journeys.iter();
    let mut affected =
        journeys.filter(|one| missed.journeys.iter().any(|(name, _)| *name == one.name));
    affected
        .all(|one| impact::ends_well(&one.buckets, impact::objective(report.scenario, &one.name)))
}

fn recovery(report: &Report, missed: &MissedObjectives) -> String {
    match has_recovered(report, missed) {
        true if impact::ends_with_its_act(report.outcome, missed.to) => {
            "From the next act on, every journey met its objective.".to_owned()
        }
        true => {
            let at = report.scenario.calendar.time(missed.to);
            format!("From {at}, every journey met its objective.")
        }
        false => "No later request shows that all of them recovered.".to_owned(),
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

fn escalation(report: &Report, periods: &[Period]) -> String {
    let every = report.scenario.every_journey();
    let Some(total) = periods.iter().find(|period| period.severity == Severity::Total) else {
        return format!("At no time did {every} fail for a full minute.");
    };
    let calendar = &report.scenario.calendar;
    let from = calendar.time_and_day(total.start as f64);
    let to = if total.has_ended { calendar.time(total.end as f64) } else { "the end".to_owned() };
    format!("From {from} to {to}, {every} was down.")
}
