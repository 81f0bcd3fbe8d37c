//! The first words of a verdict. The severity alone would call a run `ok` whose checks failed or had no result.

use std::collections::BTreeSet;

use harness_explore::runs::RunSummary;
use harness_explore::story::thousands;
use harness_scenario::lists::{distinct, shorten};
use harness_scenario::outcome::{OutagePeriod, Period, Severity, Violation};
use harness_scenario::{NamedCause, Outcome, Scenario, describe_duration};

use crate::storyline::clock;
use crate::terminal::counted;

/// The number of outages in a headline.
const OUTAGES_MAX: usize = 2;
/// A longer list of journeys is replaced by their number.
const NAMES_MAX: usize = 28;
/// What the reader must know about the list of [`causes`].
pub(crate) const CAUSES_NOTE: &str =
    "according to the scenario's author (an input to the run; `anatomy explain` tests them)";

/// What a verdict leads with.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Headline {
    Severity(Severity),
    Violation,
    Inconclusive,
}

impl Headline {
    pub fn of(outcome: &Outcome) -> Self {
        Headline::new(outcome.severity, &outcome.violations, &outcome.inconclusive)
    }

    pub fn of_summary(run: &RunSummary) -> Self {
        Headline::new(run.severity, &run.violations, &run.inconclusive)
    }

    pub fn new(severity: Severity, violations: &[Violation], inconclusive: &[String]) -> Self {
        match severity {
            Severity::Ok if !violations.is_empty() => Headline::Violation,
            Severity::Ok if !inconclusive.is_empty() => Headline::Inconclusive,
            severity => Headline::Severity(severity),
        }
    }

    pub fn title(self) -> &'static str {
        match self {
            Headline::Severity(Severity::Partial) => "partial outage",
            Headline::Severity(Severity::Total) => "total outage",
            Headline::Severity(Severity::DataLoss) => "data loss",
            other => other.name(),
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Headline::Severity(severity) => severity.name(),
            Headline::Violation => "violation",
            Headline::Inconclusive => "inconclusive",
        }
    }
}

/// Returns the reasons for the headline. Empty if there is nothing to say about an `ok` run.
pub(crate) fn reasons(outcome: &Outcome) -> Vec<String> {
    let own = match Headline::of(outcome) {
        Headline::Severity(_) => Vec::new(),
        Headline::Violation => {
            let names = BTreeSet::from_iter(outcome.violations.iter().map(|it| &*it.checker));
            vec![format!("failed checks: {}", Vec::from_iter(names).join(", "))]
        }
        Headline::Inconclusive => outcome.inconclusive.clone(),
    };
    [own, outcome.reasons.clone()].concat()
}

/// Returns the periods of a run whose severity is an outage.
pub(crate) fn periods(run: &RunSummary) -> &[Period] {
    if matches!(run.severity, Severity::Partial | Severity::Total) { &run.periods } else { &[] }
}

/// Returns the headline's title. It names a severity only if that holds for the whole of each outage.
pub(crate) fn title(run: &RunSummary) -> &'static str {
    if is_mixed(run) { "outage" } else { Headline::of_summary(run).title() }
}

fn is_mixed(run: &RunSummary) -> bool {
    periods(run).iter().any(|period| period.severity != run.severity)
}

/// Returns the lines that follow the title.
pub(crate) fn summary(scenario: &Scenario, run: &RunSummary) -> Vec<String> {
    let mut lines = outages(scenario, run);
    if lines.is_empty() || !run.violations.is_empty() {
        lines.extend(losses(scenario, run));
    }
    lines
}

/// Returns the causes that the author names, if the run has them and anything failed. They explain
/// a failure together, so a run whose settings remove one of them fails for other reasons.
pub(crate) fn causes(scenario: &Scenario, run: &RunSummary) -> Vec<NamedCause> {
    let has_failed = run.severity != Severity::Ok || !run.violations.is_empty();
    let settings = &run.key.settings;
    let conditions = || scenario.causes.iter().flat_map(|cause| &cause.factors);
    let is_named = |factor: &str| {
        let level = settings.level(factor);
        conditions().any(|(name, levels)| name == factor && levels.iter().any(|own| own == level))
    };
    if !has_failed || !conditions().all(|(factor, _)| is_named(factor)) {
        return Vec::new();
    }
    let mut causes = scenario.causes.clone();
    causes.retain(|cause| cause.is_present(scenario, settings, &run.steps));
    for cause in &mut causes {
        let mut factors = scenario.factors.iter();
        if factors.any(|factor| factor.assumption && cause.factors.contains_key(&factor.name)) {
            cause.text += " (assumed)";
        }
    }
    causes
}

/// Describes each partial or total outage: `14:10 to 15:31 (1 h 21 min), total from 15:13`.
pub(crate) fn outages(scenario: &Scenario, run: &RunSummary) -> Vec<String> {
    let (severe, mild): (Vec<Period>, Vec<Period>) =
        Period::join(periods(run).iter().copied()).into_iter().partition(Period::is_severe);
    let mut lines =
        Vec::from_iter(severe.iter().map(|whole| describe_outage(scenario, run, whole)));
    shorten(&mut lines, OUTAGES_MAX + 1, |more| format!("and {more} later outages"));
    if !mild.is_empty() {
        lines.push(format!(
            "and {} of journeys that are not critical",
            counted(mild.len(), "outage")
        ));
    }
    lines
}

fn describe_outage(scenario: &Scenario, run: &RunSummary, whole: &Period) -> String {
    let start = edge(scenario, run, whole.start);
    let end = edge(scenario, run, whole.end);
    let length = describe_duration(whole.seconds());
    let breaks = if whole.breaks > 0 { ", with breaks" } else { "" };
    let until = if whole.has_ended { &end } else { "the end" };
    let mut line = format!("{start} to {until} ({length}{breaks})");
    let mut parts = Vec::new();
    for part in periods(run).iter().filter(|part| (whole.start..whole.end).contains(&part.start)) {
        if part.severity == whole.severity && is_mixed(run) {
            let from = edge(scenario, run, part.start);
            let to = edge(scenario, run, part.end);
            let to = if to == end { String::new() } else { format!(" to {to}") };
            parts.push(format!("from {from}{to}"));
        }
    }
    shorten(&mut parts, OUTAGES_MAX + 1, |more| format!("{more} more times"));
    if !parts.is_empty() {
        line += &format!(", {} {}", whole.severity.name(), parts.join(" and "));
    }
    if whole.aftermath.is_some_and(|it| !it.has_ended) {
        line += "; requests still fail at the end";
    }
    line
}

fn edge(scenario: &Scenario, run: &RunSummary, at: i64) -> String {
    match scenario.calendar.date(at as f64) == scenario.calendar.date(0.0) {
        true => clock(scenario, run, at as f64),
        false => scenario.calendar.time_and_day(at as f64),
    }
}

/// Says which checks failed and what users lost, in one to three lines.
fn losses(scenario: &Scenario, run: &RunSummary) -> Vec<String> {
    let calendar = &scenario.calendar;
    let describe = |outage: &OutagePeriod| {
        let who = match (outage.describe_journeys(), outage.journeys.len()) {
            (names, count @ 2..) if names.len() > NAMES_MAX => format!("{count} journeys"),
            (names, _) => names,
        };
        let times = outage.times();
        let [start, end] = [times.start, times.end].map(|at| calendar.time_and_day(at as f64));
        let end = if outage.has_ended { &end } else { "the end" };
        format!("{who}, {start} to {end}: {}", failed_in(outage))
    };
    let mut lines = match &distinct(run.violations.iter().map(|it| &*it.checker))[..] {
        [] => Vec::new(),
        [only] => vec![format!("the check “{only}” failed")],
        all => vec![format!("{} checks failed", all.len())],
    };
    let mut outages = Vec::from_iter(run.outages.iter().take(OUTAGES_MAX).chain(&run.degradation));
    outages.sort_by_key(|outage| outage.start);
    lines.extend(outages.into_iter().map(describe));
    let requests = run.impact.iter().map(|it| it.requests).sum();
    match (lines.last_mut(), run.outages.len().saturating_sub(OUTAGES_MAX)) {
        (Some(_), 0) => {}
        (Some(last), more) => *last += &format!(" (and {})", counted(more, "smaller outage")),
        (None, _) if !run.inconclusive.is_empty() => lines.push("a check has no result".to_owned()),
        (None, _) if requests == 0 => lines.push("no check failed".to_owned()),
        (None, _) => lines.push(failed(run.impact.iter().map(|it| it.failed).sum(), requests)),
    }
    lines
}

/// Formats the failed requests of an outage.
pub(crate) fn failed_in(outage: &OutagePeriod) -> String {
    let tally = outage.tally();
    match tally.requests {
        Some(requests) => failed(tally.failed, requests),
        None if tally.failed == 1 => "1 request failed".to_owned(),
        None => format!("{} requests failed", thousands(tally.failed)),
    }
}

/// Formats a number of failed requests.
pub(crate) fn failed(failed: u64, requests: u64) -> String {
    format!("{} of {} requests failed", thousands(failed), thousands(requests))
}

/// Adds the steps that trigger the two bugs of the Monzo outage to a fixture.
#[cfg(test)]
pub(crate) fn with_triggers(mut outcome: harness_scenario::Outcome) -> harness_scenario::Outcome {
    for factor in ["etcd-upgrade", "empty-service"] {
        let factor = Some(factor.to_owned());
        outcome.steps.push(harness_scenario::outcome::StepOutcome {
            factor,
            taken: true,
            ..Default::default()
        });
    }
    outcome
}
