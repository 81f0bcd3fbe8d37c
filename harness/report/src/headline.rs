//! The first words of a verdict. The severity alone would call a run `ok` whose checks failed or had no result.

use std::collections::BTreeSet;

use harness_explore::runs::RunSummary;
use harness_explore::story::thousands;
use harness_scenario::internal::lists::{distinct, shorten};
use harness_scenario::outcome::{OutagePeriod, Phase, Severity, Violation};
use harness_scenario::{Outcome, Scenario, describe_duration};

use crate::storyline::clock;

/// The number of outages in a headline.
const OUTAGES_MAX: usize = 2;
/// A longer list of journeys is replaced by their number.
const NAMES_MAX: usize = 28;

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

/// Returns the phases of a run with an outage. A short dip at either end of another run is a phase too.
pub(crate) fn phases(outcome: &Outcome) -> &[Phase] {
    let has_outage = matches!(outcome.severity, Severity::Partial | Severity::Total);
    if has_outage { &outcome.phases } else { &[] }
}

/// Describes each stretch of outage phases: `14:10 to 15:31 (1 h 21 min), total from 15:13`.
pub(crate) fn outages(scenario: &Scenario, run: &RunSummary, phases: &[Phase]) -> Vec<String> {
    let calendar = &scenario.calendar;
    let time = |at: i64| match at as f64 {
        at if calendar.date(at) == calendar.date(0.0) => clock(scenario, run, at),
        at => calendar.time_and_day(at),
    };
    let is_mixed = phases.iter().any(|it| it.name == "partial") && run.severity == Severity::Total;
    let mut lines = Vec::new();
    for stretch in phases.split(|it| !it.is_outage()) {
        let Some((first, last)) = stretch.first().zip(stretch.last()) else { continue };
        let end = if Some(last) == phases.last() { "the end".to_owned() } else { time(last.end) };
        let length = describe_duration((last.end - first.start) as f64);
        let mut line = format!("{} to {end} ({length})", time(first.start));
        for total in stretch.iter().filter(|it| is_mixed && it.name == "total") {
            line += &format!(", total from {}", time(total.start));
            line.extend((total != last).then(|| format!(" to {}", time(total.end))));
        }
        lines.push(line);
    }
    shorten(&mut lines, OUTAGES_MAX + 1, |more| format!("and {more} later outages"));
    lines
}

/// Says which checks failed and what users lost, in one to three lines.
pub(crate) fn losses(scenario: &Scenario, run: &RunSummary) -> Vec<String> {
    let calendar = &scenario.calendar;
    let describe = |outage: &OutagePeriod| {
        let who = match (outage.describe_journeys(), outage.journeys.len()) {
            (names, count @ 2..) if names.len() > NAMES_MAX => format!("{count} journeys"),
            (names, _) => names,
        };
        let [start, end] = [outage.start, outage.end].map(|at| calendar.time_and_day(at as f64));
        let end = if outage.has_ended { &end } else { "the end" };
        format!("{who}, {start} to {end}: {}", failed(outage.failed, outage.requests))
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
        (Some(last), more) => {
            *last += &format!(" (and {})", crate::terminal::counted(more, "smaller outage"))
        }
        (None, _) if !run.inconclusive.is_empty() => lines.push("a check has no result".to_owned()),
        (None, _) if requests == 0 => lines.push("no check failed".to_owned()),
        (None, _) => lines.push(failed(run.impact.iter().map(|it| it.failed).sum(), requests)),
    }
    lines
}

/// Formats a number of failed requests.
pub(crate) fn failed(failed: u64, requests: u64) -> String {
    format!("{} of {} requests failed", thousands(failed), thousands(requests))
}
