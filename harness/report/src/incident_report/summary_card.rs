//! The summary card: severity, causes and the most important numbers.

use serde::Serialize;

use super::Report;
use super::cause_text;
use super::cutsets::{self, NamedSearch};
use super::impact::{Impact, impact};
use crate::terminal::{duration, thousands};
use harness_analysis::stats::{Curve, wilson};
use harness_scenario::outcome::{OutagePeriod, StepOutcome, StepResult};

/// The number of lines about failed requests.
const FAILURES_MAX: usize = 10;

/// The content of the card.
#[derive(Serialize)]
pub struct Card {
    /// The name of the severity.
    pub severity: &'static str,
    /// The reasons for the severity.
    pub reasons: Vec<String>,
    /// The outages, the largest loss first.
    pub outages: Vec<String>,
    /// How and where requests failed.
    pub failures: Vec<String>,
    /// The heads and the rows of the table of services.
    pub service_heads: [&'static str; 8],
    pub services: Vec<Vec<String>>,
    /// A summary of the causes, if there are analyses.
    pub cause: Option<String>,
    /// Names and values, the most important first.
    pub figures: Vec<(String, String)>,
    /// Probabilities over other seeds, with names.
    pub probabilities: Vec<(String, String)>,
    /// The settings that differ from the defaults, as `name=value`.
    pub changed: Vec<String>,
    /// The settings that the author assumes, as `name=value`.
    pub assumptions: Vec<String>,
    /// The versions that the scenario does not name, if there are any.
    pub versions: Option<String>,
    /// The periods in which the control plane was down.
    pub downtimes: Vec<String>,
    /// The steps that had no effect, failed or did not finish.
    pub ineffective: Vec<String>,
    /// The violations that the checkers found.
    pub violations: Vec<String>,
    /// Why the same seed can give another run, if it can.
    pub not_exact: Option<String>,
    /// The notes about real programs.
    pub program_notes: Vec<String>,
    /// The name and the output of each real program that crashed or failed.
    pub logs: Vec<(String, String)>,
    /// The command that repeats the run.
    pub replay: String,
}

/// Returns the card of a run.
pub fn card(report: &Report) -> Card {
    let Report { scenario, outcome, .. } = report;
    let outage = |it: &OutagePeriod| {
        format!("{}: {}", it.describe(&scenario.calendar), crate::headline::failed_in(it))
    };
    Card {
        severity: outcome.severity.name(),
        reasons: crate::headline::reasons(outcome),
        outages: outcome.outages().iter().map(outage).collect(),
        failures: crate::figures::failures(scenario, outcome, FAILURES_MAX),
        service_heads: crate::figures::SERVICE_HEADS,
        services: crate::figures::services(outcome),
        cause: cause_text::summary(report),
        figures: figures(report, &impact(report)),
        probabilities: probabilities(report),
        changed: outcome
            .settings
            .non_defaults(scenario)
            .map(|(name, to)| format!("{name}={to}"))
            .collect(),
        assumptions: outcome.assumptions.clone(),
        versions: scenario.describe_assumed_versions(),
        downtimes: outcome.downtimes.iter().map(|one| one.describe(&scenario.calendar)).collect(),
        ineffective: ineffective(report),
        violations: outcome
            .violations
            .iter()
            .map(|v| format!("{}: {}", v.checker, v.text))
            .collect(),
        not_exact: outcome.not_exact().map(|why| why.to_string()),
        program_notes: outcome
            .real_programs
            .iter()
            .flat_map(|it| it.down.iter().map(|server| server.text.clone()).chain(it.notes.clone()))
            .collect(),
        logs: logs(report),
        replay: outcome.replay(scenario),
    }
}

fn logs(report: &Report) -> Vec<(String, String)> {
    let line =
        |(at, text): &(f64, String)| format!("{}  {text}", report.scenario.calendar.time(*at));
    let all = report.outcome.real_programs.iter().flat_map(|it| &it.logs);
    let all = all.filter(|log| !log.lines.is_empty());
    all.map(|log| (log.of.clone(), Vec::from_iter(log.lines.iter().map(line)).join("\n"))).collect()
}

fn ineffective(report: &Report) -> Vec<String> {
    let results = [
        (StepResult::NoEffect, "no effect"),
        (StepResult::Failed, "failed"),
        (StepResult::Unfinished, "unfinished"),
    ];
    let describe = |step: &StepOutcome| {
        let (_, result) = results.iter().find(|(result, _)| *result == step.result)?;
        Some(format!("{result}: {}", step.describe(&report.scenario.calendar)))
    };
    let stopped = report.outcome.stopped_rules(&report.scenario.calendar).into_iter();
    let stopped = stopped.map(|text| format!("stopped: {text}"));
    report.outcome.steps.iter().filter_map(describe).chain(stopped).collect()
}

fn figures(report: &Report, impact: &Impact) -> Vec<(String, String)> {
    let mut figures = Vec::new();
    let mut add = |name: &str, value: String| figures.push((name.to_owned(), value));
    // The reasons of the severity have the duration of each period.
    add(&impact.outage_name().to_lowercase(), duration(impact.in_outages));
    if impact.span > impact.in_outages {
        add("from the first start to the last end", duration(impact.span));
    }
    if impact.span > 0.0 {
        let after =
            |after: Option<f64>, otherwise: &str| after.map_or(otherwise.to_owned(), duration);
        if let Some(undetected) = impact.undetected {
            add("time to detect", after(impact.detected_after, "no alert"));
            add("outage without an alert", duration(undetected));
        }
        add("objectives met again after", after(impact.mitigated_after, "not seen"));
    }
    let (failed, requests) = (thousands(impact.failed), thousands(impact.requests));
    add("failed requests", format!("{failed} of {requests} in the whole run"));
    add("lost time, all journeys", duration(impact.lost));
    let journeys = report.outcome.journeys.len();
    add("blast radius", format!("{} of {journeys} journeys", impact.affected));
    if let Some(payments) = impact.replayed_payments {
        add("payments booked late", thousands(payments));
    }
    if let Some(errors) = impact.data_errors {
        // A check of a real program is one violation, however many writes it misses.
        let name = match report.outcome.real_programs {
            Some(_) => "violations with lost data",
            None => "lost or repeated writes",
        };
        add(name, thousands(errors as u64));
    }
    for one in impact.journeys.iter().filter(|one| one.critical) {
        let budget = one.budget.map_or_default(|budget| {
            format!(", {:.1} % of the 30-day error budget", budget * 100.0)
        });
        add(&one.name, format!("{:.1} % succeeded{budget}", one.success * 100.0));
    }
    figures
}

/// Returns the probabilities that the analyses estimated.
fn probabilities(report: &Report) -> Vec<(String, String)> {
    let mut probabilities = Vec::new();
    let mut add = |name: String, value: String| probabilities.push((name, value));
    let analyses = report.analyses;
    let real = analyses.comparison.iter().flat_map(|comparison| {
        let real = comparison.standings.iter().find(|one| analyses.is_real(report, one));
        real.map(|real| (comparison, real))
    });
    for (comparison, real) in real {
        add("P(partial) with the real response".to_owned(), real.partial.to_string());
        add("P(total) with the real response".to_owned(), real.total.to_string());
        let quartiles = (quantile(&real.recovery, 0.25), quantile(&real.recovery, 0.75));
        let describe = |time: Option<f64>| time.map_or("not over".to_owned(), duration);
        add(
            "outage duration, median and quartiles".to_owned(),
            format!(
                "{} ({} to {})",
                real.describe_median(duration),
                describe(quartiles.0),
                describe(quartiles.1)
            ),
        );
        if let Some(ratio) = real.describe_escalation() {
            let against = &comparison.against;
            add(format!("impact compared with “{against}”"), ratio);
        }
        add("seeds".to_owned(), comparison.chosen.clone());
    }
    for NamedSearch { letter, analysis, search } in cutsets::searches(report) {
        let target = analysis.describe_target();
        if let Some(cut) = search.cuts.first() {
            add(format!("P({target} | {letter}1), {}", search.name), cut.fresh.to_string());
        }
    }
    if let Some(found) = analyses.explanation.as_ref().filter(|_| report.is_explained())
        && let Some(one) = found.necessity.first()
    {
        let reached = wilson(one.pairs.both + one.pairs.before_only, one.pairs.seeds());
        add(format!("P({}) with these settings", found.target.name()), reached.to_string());
    }
    probabilities
}

/// Returns the time after which this share of outages was over; none if the curve ends earlier.
fn quantile(curve: &Curve, share: f64) -> Option<f64> {
    // The steps of the curve have rounding errors.
    let remaining = 1.0 - share + 1e-9;
    curve.steps.iter().find(|step| step.waiting <= remaining).map(|step| step.time)
}
