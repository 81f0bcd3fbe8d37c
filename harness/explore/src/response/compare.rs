//! Compares policies over the same seeds.
//!
//! The runs of two policies with one seed are equal until the first operator step, so they are
//! compared in pairs: the loss by a permutation test, total outages by McNemar's test, and the time
//! to recovery by the log-rank test. The reference is the first policy, which should do nothing;
//! the best policy is also compared with the second best. Recovery curves are Kaplan-Meier
//! estimates: an outage that outlasts its run is censored, and a run without an outage recovers at
//! 0 s.
//!
//! A policy with only inconclusive runs is not ranked. Any other inconclusive run removes its seed for
//! all policies, so that the runs stay paired.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::evaluate_variants::{VariantResult, loss_interval};
use super::policy::Policy;
use crate::assumptions::assumptions;
use crate::runs::{Extent, RunQuery, RunStats, RunSummary, Runs, conditioned_seeds};
use harness_analysis::stats::{
    Curve, Interval, LogRank, Observation, Pairs, benjamini_hochberg, describe_ratio, log_rank,
    sign_flip, wilson,
};
use harness_scenario::Settings;
use harness_scenario::outcome::{Outage, OutagePeriod, Severity};

/// The result of one policy.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PolicyResult {
    /// The policy.
    pub policy: Policy,
    /// The share of runs with a partial outage or worse.
    pub partial: Interval,
    /// The share of runs with a total outage or worse.
    pub total: Interval,
    /// The mean loss: the integral of the failure ratio over all journeys, in seconds.
    pub lost_seconds: f64,
    /// The minimum and the maximum loss of a run.
    pub lost_range: (f64, f64),
    /// The p-value of the difference in loss from the first policy, adjusted for multiple
    /// comparisons.
    pub lost_p: f64,
    /// The loss divided by that of the first policy. Above 1, the response made the outage worse.
    pub escalation: Option<f64>,
    /// Its 95 % confidence interval; none if the seeds do not bound it.
    #[serde(default)]
    pub escalation_interval: Option<(f64, f64)>,
    /// The ratio of failed requests of each journey, over all runs.
    pub journeys: Vec<(String, f64)>,
    /// The distribution of outage durations; 0 without an outage.
    pub recovery: Curve,
    /// The median duration in seconds; `None` if most outages outlast their runs.
    pub median: Option<f64>,
    /// The longest observed duration in seconds, at which the curve of `recovery` ends.
    pub watched: f64,
    /// The number of runs without an outage.
    pub no_outage: u64,
    /// Total outages per seed: before, with the first policy; after, with this one.
    pub pairs: Pairs,
    /// McNemar's p-value of `pairs`, adjusted for multiple comparisons.
    pub total_p: f64,
    /// The comparison of outage durations with the first policy.
    pub log_rank: Option<LogRank>,
    /// Its p-value, adjusted for multiple comparisons.
    pub recovery_p: Option<f64>,
    /// The command that runs it with the first seed.
    pub replay: String,
}

impl PolicyResult {
    /// Describes the ratio of the losses with its interval.
    pub fn describe_escalation(&self) -> Option<String> {
        self.escalation.map(|ratio| describe_ratio(ratio, self.escalation_interval))
    }

    /// Describes the median duration.
    pub fn describe_median(&self, format: impl Fn(f64) -> String) -> String {
        match self.median {
            Some(0.0) => "no outage".to_owned(),
            Some(median) => format(median),
            None => "not over".to_owned(),
        }
    }
}

/// The results of all policies.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PolicyComparison {
    /// The scenario's name.
    pub scenario: String,
    /// A hash of its text.
    pub text: String,
    /// A hash of the program.
    pub build: String,
    /// The seeds.
    pub seeds: Vec<u64>,
    /// A description of their selection.
    pub chosen: String,
    /// What the runs assume, although no source documents it.
    #[serde(default)]
    pub assumptions: Vec<String>,
    /// The reference policy.
    pub against: String,
    /// The result of each policy, the smallest loss first.
    pub standings: Vec<PolicyResult>,
    /// The p-value of the difference in loss between the best and the second best policy.
    pub best_p: Option<f64>,
    /// The variants of the original steps, if requested.
    #[serde(default)]
    pub variants: Vec<VariantResult>,
    /// The runs that a constraint forbids, each with the constraint.
    #[serde(rename = "left_out", default, skip_serializing_if = "Vec::is_empty")]
    pub skipped: Vec<String>,
    /// The number of runs and their duration.
    #[serde(rename = "tally")]
    pub stats: RunStats,
}

/// Runs every policy with those of `seeds` for which the scenario's rare event occurs.
///
/// # Errors
/// As [`Runs::execute`], or a policy is invalid, or the rare event occurs with no seed, or no
/// seed has conclusive runs.
pub fn compare_policies(
    runs: &Runs,
    base: &Settings,
    policies: &[Policy],
    seeds: std::ops::Range<u64>,
) -> Result<PolicyComparison, String> {
    let scenario = runs.scenario().clone();
    let settings: Vec<Settings> =
        policies.iter().map(|policy| policy.settings(&scenario, base)).collect::<Result<_, _>>()?;
    let (chosen, mut how) = choose(runs, base, seeds)?;
    let query = |settings: &Settings| {
        let settings = settings.clone();
        chosen.iter().map(move |seed| RunQuery::new(settings.clone(), *seed, Extent::FullRun))
    };
    let queries: Vec<RunQuery> = settings.iter().flat_map(query).collect();
    let rows = runs.execute("policies", &queries)?;
    let mut entrants = Vec::from_iter(policies.iter().zip(rows.chunks(chosen.len())));
    let reference = entrants[0].1;
    entrants.retain(|(_, rows)| runs.share(rows, Severity::Total).runs > 0);
    let mut common = runs.pair(reference, reference, Severity::Total);
    for (_, rows) in &entrants {
        common = runs.pair(&common.select(reference), &common.select(rows), Severity::Total);
    }
    if common.seeds.is_empty() {
        let example = runs.inconclusive_runs().remove(0);
        return Err(format!(
            "cannot compare the policies: every seed has an inconclusive run: {}\n{}",
            example.reasons.join("; "),
            example.replay
        ));
    }
    if common.seeds.len() < chosen.len() {
        how += &format!(", except {} with an inconclusive run", chosen.len() - common.seeds.len());
    }
    let by_policy = Vec::from_iter(entrants.iter().map(|(_, rows)| common.select(rows)));
    let mut standings: Vec<PolicyResult> = entrants
        .iter()
        .zip(&by_policy)
        .map(|((policy, _), rows)| policy_result(policy, rows, &by_policy[0]))
        .collect();
    adjust(&mut standings);
    let mut ranked: Vec<(PolicyResult, &[Arc<RunSummary>])> =
        standings.into_iter().zip(by_policy.iter().map(Vec::as_slice)).collect();
    ranked.sort_by(|(a, _), (b, _)| a.lost_seconds.total_cmp(&b.lost_seconds));
    let best_p =
        ranked.get(1).map(|(_, second)| sign_flip(&paired_differences(second, ranked[0].1)));
    Ok(PolicyComparison {
        scenario: scenario.name.clone(),
        text: scenario.text(),
        build: runs.build(),
        seeds: common.seeds,
        chosen: how,
        assumptions: assumptions(&scenario, base),
        against: policies[0].name.clone(),
        standings: ranked.into_iter().map(|(standing, _)| standing).collect(),
        best_p,
        variants: Vec::new(),
        skipped: runs.skipped(),
        stats: runs.stats(),
    })
}

/// Selects the seeds for which the rare event occurs; all of them without a rare event.
fn choose(
    runs: &Runs,
    base: &Settings,
    seeds: std::ops::Range<u64>,
) -> Result<(Vec<u64>, String), String> {
    let all: Vec<u64> = seeds.collect();
    let Some(event) = runs.scenario().rare_event.clone() else {
        return Ok((all, "all".to_owned()));
    };
    let chosen = conditioned_seeds::with_event(runs, &event, base, &all)?;
    if chosen.is_empty() {
        return Err(format!(
            "the rare event did not occur with any of the {} seeds: {}",
            all.len(),
            event.doc
        ));
    }
    let how = format!("{} of {}: {}", chosen.len(), all.len(), event.doc);
    Ok((chosen, how))
}

/// Returns the mean loss of the runs, in seconds.
fn mean_lost(rows: &[Arc<RunSummary>]) -> f64 {
    rows.iter().map(|row| row.lost_seconds()).sum::<f64>() / rows.len() as f64
}

/// Returns the difference in loss for each seed.
fn paired_differences(one: &[Arc<RunSummary>], other: &[Arc<RunSummary>]) -> Vec<f64> {
    one.iter().zip(other).map(|(one, other)| one.lost_seconds() - other.lost_seconds()).collect()
}

fn policy_result(
    policy: &Policy,
    rows: &[Arc<RunSummary>],
    first: &[Arc<RunSummary>],
) -> PolicyResult {
    let runs = rows.len() as u64;
    let reach =
        |severity| wilson(rows.iter().filter(|row| row.reaches(severity)).count() as u64, runs);
    let lost = || rows.iter().map(|row| row.lost_seconds());
    let mut pairs = Pairs::default();
    for (row, first) in rows.iter().zip(first) {
        pairs.add(first.reaches(Severity::Total), row.reaches(Severity::Total));
    }
    let times = times(rows);
    let recovery = Curve::of(&times);
    let journeys = rows.first().map_or_default(|row| {
        let sums = (0..row.impact.len()).map(|n| {
            let requests: u64 = rows.iter().map(|row| row.impact[n].requests).sum();
            let failed: u64 = rows.iter().map(|row| row.impact[n].failed).sum();
            (row.impact[n].journey.clone(), failed as f64 / requests.max(1) as f64)
        });
        sums.collect()
    });
    PolicyResult {
        policy: policy.clone(),
        partial: reach(Severity::Partial),
        total: reach(Severity::Total),
        lost_seconds: mean_lost(rows),
        lost_range: (lost().fold(f64::MAX, f64::min), lost().fold(0.0, f64::max)),
        lost_p: sign_flip(&paired_differences(rows, first)),
        escalation: Some(mean_lost(rows) / mean_lost(first)).filter(|ratio| ratio.is_finite()),
        escalation_interval: loss_interval(rows, first),
        journeys,
        median: recovery.median(),
        recovery,
        watched: times.iter().map(|seen| seen.time).fold(0.0, f64::max),
        no_outage: rows.iter().filter(|row| row.outage.is_none() && row.outages.is_empty()).count()
            as u64,
        total_p: pairs.p_value(),
        pairs,
        log_rank: log_rank(&times, &self::times(first)),
        recovery_p: None,
        replay: rows.first().map_or_default(|row| row.replay.clone()),
    }
}

/// Returns the time from the first outage of each run to the end of its last; 0 without an outage.
fn times(rows: &[Arc<RunSummary>]) -> Vec<Observation> {
    let span = |row: &RunSummary| {
        // Journeys that begin and cease to fail within half a minute have one outage.
        let is_within = |one: &OutagePeriod, severe: Outage| {
            one.start >= severe.began - 30
                && severe.ended.is_none_or(|end| one.has_ended && one.end <= end + 30)
        };
        let others =
            row.outages.iter().filter(|one| !row.outage.is_some_and(|it| is_within(one, it)));
        Outage::spanning(row.outage, &Vec::from_iter(others.cloned()))
    };
    let time = |row: &Arc<RunSummary>| match span(row) {
        Some(outage) => Observation { time: outage.seconds(), happened: outage.ended.is_some() },
        None => Observation { time: 0.0, happened: true },
    };
    rows.iter().map(time).collect()
}

/// Adjusts the p-values for multiple comparisons. The first policy is the reference and has none.
fn adjust(standings: &mut [PolicyResult]) {
    let others = standings.get_mut(1..).unwrap_or_default();
    let totals: Vec<f64> = others.iter().map(|one| one.total_p).collect();
    let losses: Vec<f64> = others.iter().map(|one| one.lost_p).collect();
    let tested: Vec<f64> = others.iter().filter_map(|o| o.log_rank.map(|t| t.p_value)).collect();
    let mut recoveries = benjamini_hochberg(&tested).into_iter();
    let adjusted = benjamini_hochberg(&totals).into_iter().zip(benjamini_hochberg(&losses));
    for (one, (total, lost)) in others.iter_mut().zip(adjusted) {
        (one.total_p, one.lost_p) = (total, lost);
        one.recovery_p = one.log_rank.and_then(|_| recoveries.next());
    }
}
