//! Renders a run as a post-mortem in Markdown.
//!
//! The post-mortem lists contributing conditions and no root cause, and operator actions with the
//! evidence that operators had.

mod analyses;
pub(crate) mod markup;

use std::fmt::Write as _;

use markup::{heading, section, table};

use super::{Report, health, impact, lessons_learned, overview, recorded_incident, summary_card};
use crate::headline::{self, Headline};
use crate::terminal::duration;
use harness_explore::story::{clause, fault_duration, summarize};
use harness_explore::sweep::RecoveryMap;
use harness_scenario::FaultAction;
use harness_scenario::outcome::TimelineEntry;

/// The number of observations per action.
const EVIDENCE_MAX: usize = 3;

/// Renders the post-mortem.
pub fn markdown(report: &Report, maps: &[RecoveryMap]) -> String {
    let Report { scenario, outcome, .. } = report;
    let card = summary_card::card(report);
    let mut page = String::new();
    let _ = writeln!(page, "# {}\n", markup::line(&scenario.title));
    if !scenario.summary.is_empty() {
        let _ = writeln!(page, "{}\n", markup::line(&scenario.summary));
    }
    let _ = match Headline::of(outcome) {
        Headline::Severity(_) => {
            writeln!(page, "A simulated run; severity **{}**.\n", card.severity)
        }
        other => writeln!(page, "A simulated run; verdict **{}**.\n", other.name()),
    };
    for sentence in overview::checks(report) {
        let _ = writeln!(page, "{}\n", markup::line(&sentence));
    }
    let run = summarize(scenario, outcome);
    let outages = headline::outages(scenario, &run);
    if !outages.is_empty() {
        let _ = writeln!(page, "Outage: {}.\n", markup::line(&outages.join("; ")));
    }
    let causes = headline::causes(scenario, &run);
    if !causes.is_empty() {
        heading(&mut page, "Named causes");
        let _ = writeln!(page, "These are the causes {}:\n", headline::CAUSES_NOTE);
        markup::list(
            &mut page,
            causes.iter().map(|cause| format!("{}: {}", cause.title, cause.text)),
        );
    }
    let story = overview::told(report).into_iter();
    section(&mut page, "Story", story.map(|(basis, text)| format!("{text} ({basis})")));
    if let Some(cause) = &card.cause {
        let _ = writeln!(page, "{}\n", markup::line(cause));
    }
    add_impact(&mut page, report, &card);
    analyses::causes(&mut page, report);
    analyses::cut_sets(&mut page, report);
    analyses::but_for(&mut page, report);
    analyses::fixes(&mut page, report);
    analyses::policies(&mut page, report);
    analyses::recovery_maps(&mut page, report, maps);
    section(&mut page, "Excluded by constraints", report.analyses.skipped());
    section(&mut page, "Assumptions", card.assumptions.into_iter().chain(card.versions));
    let steps = outcome.timeline.iter().filter(|entry| entry.kind.starts_with("step."));
    let (faults, actions): (Vec<_>, Vec<_>) =
        steps.partition(|entry| FaultAction::is_reported_by(&entry.kind));
    let described = |steps: Vec<&TimelineEntry>| {
        steps.into_iter().map(|step| describe_action(report, step)).collect::<Vec<_>>()
    };
    section(&mut page, "Injected faults and repairs", described(faults));
    section(&mut page, "Actions and evidence", described(actions));
    section(&mut page, "Steps without the intended effect", card.ineffective);
    let lessons = lessons_learned::lessons_learned(report, &impact::impact(report));
    section(&mut page, "What went well", lessons.went_well);
    section(&mut page, "What went wrong", lessons.went_wrong);
    section(&mut page, "Where we got lucky", lessons.luck);
    let moments = recorded_incident::recorded_moments(report);
    if !moments.is_empty() {
        heading(&mut page, "Recorded incident");
        let rows = moments.into_iter().map(|moment| {
            let run = moment.simulated.unwrap_or_else(|| "–".to_owned());
            vec![moment.recorded, run, moment.text, moment.source]
        });
        table(&mut page, &["recorded", "run", "event", "source"], rows);
    }
    let line = |entry: &TimelineEntry| {
        let (clock, since) = (clock(report, entry.at), relative(entry.at));
        let lasts = fault_duration(report.scenario, &outcome.steps, entry);
        format!("{clock} ({since}) · {} · {}{lasts}", entry.actor, entry.text)
    };
    section(&mut page, "Timeline", outcome.timeline.iter().map(line));
    section(&mut page, "Violations", card.violations);
    heading(&mut page, "Reproduction");
    if let Some(why) = &card.not_exact {
        let _ = writeln!(page, "This run is not exact: {}.\n", markup::line(why));
    }
    markup::code_block(&mut page, &card.replay);
    page
}

fn clock(report: &Report, at: f64) -> String {
    let calendar = &report.scenario.calendar;
    format!("{} {}", calendar.date(at), calendar.time(at))
}

/// Formats a time relative to the scenario's zero: `+2 min`.
fn relative(at: f64) -> String {
    let sign = if at < 0.0 { '−' } else { '+' };
    format!("{sign}{}", duration(at.abs()))
}

fn add_impact(page: &mut String, report: &Report, card: &summary_card::Card) {
    section(page, "Impact", card.reasons.iter().chain(&card.downtimes).cloned());
    let pair = |(name, value): &(String, String)| vec![name.clone(), value.clone()];
    table(page, &["", ""], card.figures.iter().map(pair));
    let heads = [
        "journey",
        "objective",
        "success ratio",
        "failed in the worst 10 s",
        "objective missed for",
        "missed without an alert",
        "time to detect",
        "burn rate, worst hour",
        "30-day error budget",
    ];
    let rows = health::health(report).rows.into_iter().map(|row| {
        let detected = row.detected.unwrap_or_else(|| "–".to_owned());
        vec![
            row.name,
            row.objective,
            row.success,
            row.depth,
            row.missed,
            row.undetected,
            detected,
            row.burn,
            row.budget,
        ]
    });
    table(page, &heads, rows);
    if !card.probabilities.is_empty() {
        let _ = writeln!(page, "Over other seeds:\n");
        table(page, &["", ""], card.probabilities.iter().map(pair));
    }
    section(page, "Outages", card.outages.iter().cloned());
    section(page, "Failed requests", card.failures.iter().cloned());
    if !card.services.is_empty() {
        heading(page, "Services");
        table(page, &card.service_heads, card.services.iter().cloned());
    }
}

fn describe_action(report: &Report, entry: &TimelineEntry) -> String {
    let action = format!("{}: {}", clock(report, entry.at), clause(entry));
    let evidence: Vec<&str> = entry.because.iter().take(EVIDENCE_MAX).map(String::as_str).collect();
    match &evidence[..] {
        [] => action,
        evidence => format!("{action} (because: {})", evidence.join("; ")),
    }
}
