//! The summary of a run.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::ending::final_severity;
use crate::sweep::RunKey;
use harness_scenario::causes::{Graph, Records, recorded};
use harness_scenario::outcome::buckets::{Bucket, WIDTH};
use harness_scenario::outcome::{
    ActSpan, Goal, Outage, OutagePeriod, Period, PoolState, Reached, Severity, State, StepOutcome,
    TimelineEntry, Violation,
};
use harness_scenario::{Outcome, Scenario, ViolationDetail, escape};

/// The summary of a run, one line of JSON in the cache. Times are seconds from the time zero of the
/// scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RunSummary {
    /// The random seed.
    pub seed: u64,
    /// The highest severity.
    pub severity: Severity,
    /// The severity in the last minute.
    pub final_severity: Severity,
    /// The severity at which the run stopped, or `None` if it is complete.
    pub stopped_at: Option<Severity>,
    /// When the run first reached each severity above `ok`.
    pub reached: Vec<Reached>,
    /// The impact on each journey, in all acts.
    pub impact: Vec<Impact>,
    /// For each journey with failures, the start of each bucket that has some, and their number.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub failed: BTreeMap<String, Vec<(i64, u64)>>,
    /// Each journey's requests per bucket, as stretches of consecutive buckets with their start.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub requests: BTreeMap<String, Vec<(i64, Vec<u64>)>>,
    /// The outage, if there was one.
    pub outage: Option<Outage>,
    /// The outages, the largest loss first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outages: Vec<OutagePeriod>,
    /// The course of the outages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub periods: Vec<Period>,
    /// The missed objectives of a run without `outages`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub degradation: Option<OutagePeriod>,
    /// In an analysis of one outage: whether the run has it, and since when.
    #[serde(skip)]
    pub focus: Option<Option<i64>>,
    /// The executed acts.
    pub acts: Vec<ActSpan>,
    /// The outcomes of the due steps.
    pub steps: Vec<StepOutcome>,
    /// The factors on which nothing depended: the run would be the same at another level.
    #[serde(rename = "idle")]
    pub irrelevant_factors: Vec<String>,
    /// The quota pools that were used up at the end of an act.
    #[serde(rename = "lost")]
    pub stuck_pools: Vec<PoolState>,
    /// The broken invariants.
    pub violations: Vec<Violation>,
    /// One item for each violation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub violation_details: Vec<ViolationDetail>,
    /// The assertions of real programs that some run should meet.
    #[serde(default, rename = "assertions", skip_serializing_if = "Vec::is_empty")]
    pub goals: Vec<Goal>,
    /// Why the printed operations on a register or a set could not be checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unchecked: Option<String>,
    /// Why the run is inconclusive.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub inconclusive: Vec<String>,
    /// The recorded states, if the outcome has them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub states: Option<Vec<State>>,
    /// The timeline.
    #[serde(rename = "marks")]
    pub timeline: Vec<TimelineEntry>,
    /// The digest of the run.
    pub digest: String,
    /// The number of digested events.
    pub events: u64,
    /// The first difference from another run, if the run was compared.
    #[serde(rename = "parted")]
    pub divergence: Option<Divergence>,
    /// The simulated time in seconds.
    pub sim_seconds: f64,
    /// The duration of the run in seconds.
    pub wall_seconds: f64,
    /// The command that replays the run.
    pub replay: String,
    /// The key of the run: program, scenario and settings.
    #[serde(flatten)]
    pub key: RunKey,
}

/// The impact on a journey.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Impact {
    /// The name of the journey.
    pub journey: String,
    /// The number of requests.
    pub requests: u64,
    /// The number of failed requests.
    pub failed: u64,
    /// The integral of the failure rate over time. 600 means ten minutes without any success, or
    /// twenty minutes in which half of the requests failed.
    pub lost_seconds: f64,
}

/// The comparison with another run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Divergence {
    /// The digest of the other run.
    pub from: String,
    /// The first different event, or `None` if the runs are equal.
    pub first: Option<Difference>,
}

/// The first event that differs from another run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Difference {
    /// The index of the event, counted from 0 over packets and events.
    pub index: usize,
    /// The time of the event.
    pub at: f64,
    /// The description of the event.
    pub text: String,
}

/// Whether so few requests fail in the period of an outage that it may be said not to happen.
pub(crate) fn is_gone(failed: u64, outage: &OutagePeriod) -> bool {
    failed * 10 <= outage.failed
}

impl RunSummary {
    /// Summarizes an outcome. `against` is the digest and the number of events of the run to which
    /// it was compared.
    pub fn of(
        scenario: &Scenario,
        key: RunKey,
        outcome: &Outcome,
        against: Option<(&str, usize)>,
    ) -> Self {
        let outages = outcome.outages();
        let failed = outcome.journeys.iter().map(|journey| {
            let buckets = journey.buckets.iter().filter(|it| it.failed() > 0);
            (journey.name.clone(), Vec::from_iter(buckets.map(|it| (it.start, it.failed()))))
        });
        let requests = outcome.journeys.iter().map(|journey| {
            let stretches = journey.buckets.chunk_by(|one, next| next.start - one.start == WIDTH);
            let counts =
                |all: &[Bucket]| (all[0].start, all.iter().map(|it| it.requests).collect());
            (journey.name.clone(), stretches.map(counts).collect())
        });
        RunSummary {
            requests: requests.collect(),
            failed: failed.filter(|(_, buckets)| !buckets.is_empty()).collect(),
            seed: outcome.seed,
            severity: outcome.severity,
            final_severity: final_severity(scenario, outcome),
            stopped_at: outcome.stopped_at,
            reached: outcome.reached.clone(),
            impact: impact(outcome, f64::MIN),
            outage: outcome.outage(),
            degradation: outages.is_empty().then(|| outcome.degradation(scenario)).flatten(),
            outages,
            periods: outcome.periods(scenario),
            focus: None,
            acts: outcome.acts.clone(),
            steps: outcome.steps.clone(),
            irrelevant_factors: outcome.irrelevant_factors.clone(),
            stuck_pools: outcome.stuck_pools().cloned().collect(),
            violations: outcome.violations.clone(),
            violation_details: outcome.violation_details().to_vec(),
            goals: outcome.real_programs.iter().flat_map(|it| it.goals.clone()).collect(),
            unchecked: outcome.real_programs.as_ref().and_then(|it| it.unchecked.clone()),
            inconclusive: outcome.inconclusive.clone(),
            states: outcome.states.clone(),
            timeline: outcome.timeline.clone(),
            digest: outcome.digest.clone(),
            events: outcome.digest_trace.len() as u64,
            divergence: against.map(|(digest, events)| divergence(outcome, digest, events)),
            sim_seconds: outcome.sim_seconds,
            wall_seconds: outcome.wall_seconds,
            replay: replay(scenario, outcome),
            key,
        }
    }

    /// Returns the parts that the cause graph refers to.
    pub fn records(&self) -> Records<'_> {
        Records {
            acts: &self.acts,
            steps: &self.steps,
            timeline: &self.timeline,
            states: self.states.as_deref(),
            outages: self.degradation.as_ref().map_or(&self.outages[..], std::slice::from_ref),
            has_violation: !self.violations.is_empty(),
        }
    }

    /// Returns the cause graph that the run recorded.
    pub(crate) fn graph(&self, scenario: &Scenario) -> Graph {
        recorded::graph(scenario, &self.key.settings, self.records())
    }

    /// Whether the run reached a severity or, under [`Runs::with_focus`](super::Runs::with_focus), has
    /// the outage. `false` is not a pass: the run can be inconclusive.
    pub fn reaches(&self, severity: Severity) -> bool {
        self.focus.map_or(self.severity >= severity, |since| since.is_some())
    }

    /// Returns the first bucket with a severity, by which analyses compare runs.
    pub fn since(&self, severity: Severity) -> Option<i64> {
        let reached = self.reached.iter().filter(|one| one.severity >= severity);
        self.focus.unwrap_or_else(|| reached.filter_map(|one| one.at).min())
    }

    /// As [`RunSummary::since`], with the time to the second that every view shows.
    pub(crate) fn start_of(&self, severity: Severity) -> Option<i64> {
        let bucket = self.since(severity)?;
        if self.focus.is_none() && severity > Severity::Degraded {
            let period = self.periods.iter().find(|period| period.severity >= severity);
            return Some(period.map_or(bucket, |period| period.start));
        }
        // The bucket before an outage has its first failures if they are less than half of it.
        let all = self.outages.iter().chain(&self.degradation);
        let near = all.filter(|outage| (bucket..=bucket + WIDTH).contains(&outage.start));
        Some(near.map(|outage| outage.times().start).min().unwrap_or(bucket))
    }

    /// Whether failures that last until the bucket boundary `end` reach a time that is not simulated.
    pub(crate) fn is_at_gap(&self, end: i64) -> bool {
        let end = end as f64;
        self.acts.windows(2).any(|two| {
            two[0].end < two[1].start && end > two[0].end - WIDTH as f64 && end <= two[1].start
        })
    }

    /// Whether the summary contains the difference from the run with this digest.
    pub(crate) fn is_compared_with(&self, digest: &str) -> bool {
        self.digest == digest || self.divergence.as_ref().is_some_and(|one| one.from == digest)
    }

    /// Returns the first difference from the run with this digest, if the two were compared.
    pub(crate) fn divergence_from(&self, digest: &str) -> Option<&Difference> {
        self.divergence.as_ref().filter(|one| one.from == digest)?.first.as_ref()
    }

    /// Returns the requests that fail in this run in the period of an outage, unless they are as good as gone.
    pub(crate) fn remaining_of(&self, outage: &OutagePeriod) -> Option<u64> {
        let failed = outage.journeys.iter().flat_map(|journey| {
            let buckets = self.failed.get(&journey.name).into_iter().flatten();
            buckets.filter(|(start, _)| (journey.start..journey.end).contains(start)).map(|it| it.1)
        });
        // The story compares the count with the outage's tally, so it needs the same period.
        let shown = outage.journeys.iter().filter_map(|journey| self.failed.get(&journey.name));
        let shown = shown.flatten().filter(|(start, _)| outage.bucket_starts().contains(start));
        (!is_gone(failed.sum(), outage)).then(|| shown.map(|(_, count)| count).sum())
    }

    /// Returns a journey's buckets.
    pub fn buckets(&self, journey: &str) -> Vec<Bucket> {
        let failed = BTreeMap::from_iter(self.failed.get(journey).into_iter().flatten().copied());
        let stretches = self.requests.get(journey).into_iter().flatten();
        let all =
            stretches.flat_map(|(start, counts)| (*start..).step_by(WIDTH as usize).zip(counts));
        let bucket = |(start, &requests): (i64, &u64)| Bucket {
            start,
            requests,
            ok: requests.saturating_sub(*failed.get(&start).unwrap_or(&0)),
        };
        all.map(bucket).collect()
    }

    /// Returns the sum of the lost seconds of all journeys.
    pub fn lost_seconds(&self) -> f64 {
        self.impact.iter().map(|impact| impact.lost_seconds).sum()
    }

    /// Returns when the last act ended.
    pub fn ended(&self) -> f64 {
        self.acts.last().map_or(f64::MIN, |act| act.end)
    }
}

/// Returns the impact on each journey since a time.
pub fn impact(outcome: &Outcome, since: f64) -> Vec<Impact> {
    let journeys = outcome.journeys.iter().map(|journey| {
        let buckets = journey.buckets.iter().filter(|bucket| bucket.start as f64 >= since);
        let mut impact =
            Impact { journey: journey.name.clone(), requests: 0, failed: 0, lost_seconds: 0.0 };
        for bucket in buckets {
            impact.requests += bucket.requests;
            impact.failed += bucket.failed();
            impact.lost_seconds += (1.0 - bucket.ratio().unwrap_or(1.0)) * WIDTH as f64;
        }
        impact
    });
    journeys.collect()
}

fn divergence(outcome: &Outcome, digest: &str, events: usize) -> Divergence {
    let first = match &outcome.diverged {
        Some(event) => {
            Some(Difference { index: event.index, at: event.at, text: event.describe() })
        }
        // The run equals the first part of the other one.
        None if outcome.digest_trace.len() < events && outcome.stopped_at.is_none() => {
            Some(Difference {
                index: outcome.digest_trace.len(),
                at: outcome.acts.last().map_or(0.0, |act| act.end),
                text: "this run ended, the other continues".to_owned(),
            })
        }
        None => None,
    };
    Divergence { from: digest.to_owned(), first }
}

/// Returns the command for the run. A run that stopped early has no digest of a complete run, so
/// its command is `run` and not `replay`.
fn replay(scenario: &Scenario, outcome: &Outcome) -> String {
    if outcome.stopped_at.is_none() {
        return outcome.replay(scenario);
    }
    let sets = outcome.settings.to_arguments(scenario);
    format!("anatomy run {} --seed {}{sets}", escape::shell(&scenario.found_by), outcome.seed)
}
