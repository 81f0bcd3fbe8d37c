//! Measures the impact of an outage.
//!
//! The measures are the times to detect and to mitigate, the lost requests, the consumed error
//! budget ("The Site Reliability Workbook", 2018, chapter 5), and the time in which monitoring did
//! not see the failure ("differential observability": Huang et al., "Gray failure", HotOS 2017).
//! Durations are in seconds.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::Report;
use super::alerts::Alerts;
use harness_explore::runs::summary;
use harness_scenario::outcome::buckets::{Bucket, WIDTH};
use harness_scenario::outcome::event_kind::RECONCILED;
use harness_scenario::outcome::{JourneyOutcome, Period, Severity};
use harness_scenario::{Outcome, Scenario, SystemKind};

const MINUTE: i64 = 60;
const HOUR: i64 = 3600;
/// The period of an error budget: 30 days.
const BUDGET_PERIOD: f64 = 30.0 * 86_400.0;

/// The impact of a run.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Impact {
    /// The number of outages.
    pub outages: usize,
    /// The same if those that overlap count as one, as in the headline.
    #[serde(skip)]
    separate_outages: usize,
    /// The time in which at least one of them lasts.
    pub in_outages: f64,
    /// The time from the start of the first to the end of the last.
    pub span: f64,
    /// The number of journeys that have an outage, and at least `blast_radius`.
    pub affected: usize,
    /// The time from the start of the partial or total outage to its final end.
    pub outage: f64,
    /// The same without breaks and without the time between acts.
    pub failing: f64,
    /// The duration of the total outage.
    pub total: f64,
    /// The number of requests of all journeys.
    pub requests: u64,
    /// The number of failed requests.
    pub failed: u64,
    /// The failed share of all journeys, integrated over time.
    pub lost: f64,
    /// The highest number of journeys with a success ratio below 50 % at the same time.
    #[serde(rename = "reach")]
    pub blast_radius: usize,
    /// The time from the start of the outage to the first alert.
    pub detected_after: Option<f64>,
    /// The time from the start of the outage until the critical journeys and those with an outage
    /// meet their objectives again.
    pub mitigated_after: Option<f64>,
    /// The duration of the outage without an alert; none without monitoring.
    #[serde(rename = "unseen")]
    pub undetected: Option<f64>,
    /// The number of payments that stand-in accepted and replayed; none if there were none.
    #[serde(rename = "late")]
    pub replayed_payments: Option<u64>,
    /// The number of lost or repeated writes and payments; none for incomplete runs.
    #[serde(rename = "wrong")]
    pub data_errors: Option<usize>,
    /// The impact on each journey.
    pub journeys: Vec<JourneyImpact>,
}

impl Impact {
    /// Returns the name of the figure `in_outages`.
    pub fn outage_name(&self) -> String {
        match self.separate_outages {
            count @ 2.. => format!("{count} outages"),
            _ if self.total > 0.0 && self.total == self.in_outages => "Total outage".to_owned(),
            _ => "Outage".to_owned(),
        }
    }
}

/// The impact on a journey.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct JourneyImpact {
    /// The name.
    pub name: String,
    /// The objective for the success ratio.
    pub objective: f64,
    /// Whether its failure alone is an outage.
    pub critical: bool,
    /// The success ratio.
    pub success: f64,
    /// The failed share in the worst ten seconds.
    pub depth: f64,
    /// The failed share, integrated over time.
    pub lost: f64,
    /// The time in which the objective was missed.
    pub missed: f64,
    /// The part of this time without an alert of the journey; none without monitoring.
    #[serde(rename = "unseen")]
    pub undetected: Option<f64>,
    /// The time to the next alert from the start of its first outage or, without one, from the first
    /// missed objective.
    pub detected_after: Option<f64>,
    /// The burn rate of the error budget in the worst hour; none if the objective allows no errors.
    pub burn: Option<f64>,
    /// The consumed share of the error budget of 30 days.
    pub budget: Option<f64>,
}

/// Returns the impact of a run.
pub fn impact(report: &Report) -> Impact {
    let Report { scenario, outcome, events, .. } = report;
    let alerts = Alerts::of(events, outcome.acts.last().map_or(0.0, |act| act.end));
    let periods = outcome.periods(scenario);
    let severe = Vec::from_iter(periods.iter().copied().filter(Period::is_severe));
    let lost = summary::impact(outcome, f64::MIN);
    let journeys = outcome.journeys.iter().zip(&lost);
    let outages = outcome.outages();
    let failing = || outages.iter().flat_map(|outage| &outage.journeys);
    let affected = BTreeSet::from_iter(failing().map(|one| one.name.as_str()));
    let journeys = journeys.map(|(journey, lost)| {
        let own = failing().filter(|one| one.name == journey.name);
        let start = own.map(|one| outcome.edges.refine(one.start..one.end).start).min();
        journey_impact(report, &alerts, journey, start, lost.lost_seconds)
    });
    let complete = outcome.until.is_none() && outcome.stopped_at.is_none();
    Impact {
        outages: outages.len(),
        separate_outages: Period::join(periods.iter().copied()).len(),
        in_outages: seconds_in(&periods),
        span: span(&periods),
        affected: affected.len().max(blast_radius(&outcome.journeys)),
        outage: span(&severe),
        failing: seconds_in(&severe)
            - severe.iter().map(|period| period.breaks).sum::<i64>() as f64,
        total: seconds_in(severe.iter().filter(|period| period.severity == Severity::Total)),
        requests: outcome.journeys.iter().map(|journey| journey.requests).sum(),
        failed: outcome.journeys.iter().map(|journey| Bucket::sum(&journey.buckets).failed()).sum(),
        lost: lost.iter().map(|one| one.lost_seconds).sum(),
        blast_radius: blast_radius(&outcome.journeys),
        detected_after: periods
            .first()
            .and_then(|first| detected_after(report, first.start as f64)),
        mitigated_after: mitigated(report, &periods, &affected),
        undetected: is_monitored(scenario).then(|| undetected(&periods, &alerts)),
        replayed_payments: replayed_payments(report),
        data_errors: complete.then(|| outcome.violations.iter().filter(|v| v.data_loss).count()),
        journeys: journeys.collect(),
    }
}

fn seconds_in<'p>(periods: impl IntoIterator<Item = &'p Period>) -> f64 {
    periods.into_iter().map(|period| period.end - period.start).sum::<i64>() as f64
}

/// Returns the time from the start of the first period to the end of the last.
fn span(periods: &[Period]) -> f64 {
    periods.first().zip(periods.last()).map_or(0.0, |(first, last)| (last.end - first.start) as f64)
}

/// Returns the style of a period's band: `total`, `partial` or `outage`.
pub fn band_name(period: &Period) -> String {
    if period.is_severe() { period.severity.name() } else { "outage" }.to_owned()
}

/// Returns the time from `from` to the first alert that fires then or later.
pub fn detected_after(report: &Report, from: f64) -> Option<f64> {
    let end = report.outcome.acts.last().map_or(0.0, |act| act.end);
    Alerts::of(report.events, end).first_firing(from).map(|at| at - from)
}

/// Returns whether the last requests of a journey met its objective.
pub fn ends_well(buckets: &[Bucket], objective: f64) -> bool {
    buckets.iter().rev().find_map(Bucket::ratio).is_none_or(|ratio| ratio >= objective)
}

/// Returns whether failures that end at `at` last until a gap between acts, so that their end is unknown.
pub fn ends_with_its_act(outcome: &Outcome, at: f64) -> bool {
    outcome.gaps().any(|(act, next)| at > act.end - WIDTH as f64 && at <= next.start)
}

/// Returns the objective of a journey.
pub fn objective(scenario: &Scenario, journey: &str) -> f64 {
    let known = scenario.workload.journeys.iter().find(|known| known.name == journey);
    known.map_or(1.0, |known| known.objective)
}

/// Returns whether a scenario has monitoring. Scenarios with etcd only have none.
pub fn is_monitored(scenario: &Scenario) -> bool {
    scenario.world == SystemKind::Kubernetes
}

fn journey_impact(
    Report { scenario, outcome, .. }: &Report,
    alerts: &Alerts,
    journey: &JourneyOutcome,
    failing_since: Option<i64>,
    lost: f64,
) -> JourneyImpact {
    let known = scenario.workload.journeys.iter().find(|known| known.name == journey.name);
    let objective = objective(scenario, &journey.name);
    let ratios = journey.buckets.iter().filter_map(Bucket::ratio);
    let missed = outcome.edges.missed_seconds(&journey.buckets, objective);
    let undetected = seconds(missed.iter().copied())
        .filter(|at| !alerts.is_firing(&[journey.name.as_str()], *at))
        .count();
    let first = failing_since.or(missed.first().copied()).map(|since| since as f64);
    let fired = alerts.of_journey(&journey.name);
    let detected = first.and_then(|first| fired.iter().find(|(_, until)| *until > first));
    let allowed = Some(1.0 - objective).filter(|allowed| *allowed > 0.0);
    JourneyImpact {
        name: journey.name.clone(),
        objective,
        critical: known.is_some_and(|known| known.critical),
        success: journey.success_ratio,
        depth: 1.0 - ratios.fold(1.0, f64::min),
        lost,
        missed: missed.len() as f64,
        undetected: is_monitored(scenario).then_some(undetected as f64),
        detected_after: first.zip(detected).map(|(first, (since, _))| (since - first).max(0.0)),
        burn: allowed.map(|allowed| worst_hour(&journey.buckets) / allowed),
        budget: allowed.map(|allowed| lost / (BUDGET_PERIOD * allowed)),
    }
}

/// Returns the failed share in the worst hour. No request fails in the part of an hour that the run does not cover.
fn worst_hour(buckets: &[Bucket]) -> f64 {
    let end = buckets.last().map_or(0, |last| last.start + WIDTH);
    let begins_act = |n: usize| n == 0 || buckets[n].start - buckets[n - 1].start > HOUR;
    let whole = |n: &usize| begins_act(*n) || buckets[*n].start + HOUR <= end;
    let share = |n: usize| {
        let until = buckets[n].start + HOUR;
        let inside = &buckets[n..buckets.partition_point(|bucket| bucket.start < until)];
        let covered = inside.last().map_or(0, |last| last.start + WIDTH - buckets[n].start);
        let hour = Bucket::sum(inside);
        hour.failed() as f64 / hour.requests.max(1) as f64 * covered as f64 / HOUR as f64
    };
    (0..buckets.len()).filter(whole).map(share).fold(0.0, f64::max)
}

/// Returns the highest number of journeys with a success ratio below 50 % at the same time.
fn blast_radius(journeys: &[JourneyOutcome]) -> usize {
    let mut down: BTreeMap<i64, usize> = BTreeMap::new();
    for bucket in journeys.iter().flat_map(|journey| &journey.buckets) {
        if bucket.ratio().is_some_and(|ratio| ratio < 0.5) {
            *down.entry(bucket.start).or_default() += 1;
        }
    }
    down.into_values().max().unwrap_or(0)
}

/// Returns the time from the start of the outage until every critical or `affected` journey has met its
/// objective for a minute; none if the run or the act ended earlier.
fn mitigated(report: &Report, periods: &[Period], affected: &BTreeSet<&str>) -> Option<f64> {
    let Report { scenario, outcome, .. } = report;
    let (first, last) = periods.first().zip(periods.last())?;
    if periods.iter().any(|period| !period.has_ended) || ends_with_its_act(outcome, last.end as f64)
    {
        return None;
    }
    // The requests of this bucket can have waited for the end.
    let from = outcome.edges.ends.iter().find(|edge| edge.at == last.end);
    let from = from.map_or(last.end, |edge| edge.boundary);
    let mut over = last.end;
    for known in
        scenario.workload.journeys.iter().filter(|it| it.critical || affected.contains(&*it.name))
    {
        let journey = outcome.journeys.iter().find(|journey| journey.name == known.name)?;
        let at = recovered_at(&journey.buckets, known.objective, from)?;
        // The failures of the bucket in which the outage ends belong to the outage.
        if at >= last.end + WIDTH {
            over = over.max(at);
        }
    }
    Some((over - first.start) as f64)
}

/// Returns the start of the first minute from `from` on that meets the objective; without later
/// requests, `from` if the last ones met it.
fn recovered_at(buckets: &[Bucket], objective: f64, from: i64) -> Option<i64> {
    let later = &buckets[buckets.partition_point(|bucket| bucket.start < from)..];
    let is_met = |n: &usize| {
        let minute = later[*n..].iter().take_while(|b| b.start < later[*n].start + MINUTE);
        let minute = Bucket::sum(minute);
        minute.ok as f64 >= objective * minute.requests as f64
    };
    if later.is_empty() {
        return ends_well(buckets, objective).then_some(from);
    }
    (0..later.len()).find(is_met).map(|n| later[n].start)
}

/// Returns the duration of the outage without an alert.
fn undetected(periods: &[Period], alerts: &Alerts) -> f64 {
    let seconds = periods.iter().flat_map(|period| seconds(period.start..period.end));
    seconds.filter(|at| !alerts.is_any_firing(*at)).count() as f64
}

/// Returns the middle of each second, so that a count of them is rounded as the time to detect is.
fn seconds(period: impl Iterator<Item = i64>) -> impl Iterator<Item = f64> {
    period.map(|second| second as f64 + 0.5)
}

/// Returns the number of payments that stand-in accepted and replayed.
fn replayed_payments(report: &Report) -> Option<u64> {
    let replayed: Vec<u64> = report
        .events
        .iter()
        .filter(|event| event.kind == RECONCILED)
        .filter_map(|event| event.fields.get("payments")?.parse().ok())
        .collect();
    (!replayed.is_empty()).then(|| replayed.iter().sum())
}
