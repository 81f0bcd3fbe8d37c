//! Estimates the probability that a scenario fails, by copying the runs that come closer to a failure
//! ([`harness_analysis::splitting`]).
//!
//! The score of a run is the number of its warning signs so far: faults, failures on the timeline, and new terms of
//! etcd. It names no defect and no checker. A copy is its parent with one more change of luck in its recipe.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;

use super::search::{Failure, failure};
use crate::runs::{Extent, RunQuery, RunStats, RunSummary, Runs};
use harness_analysis::splitting::{self, Estimate, Path, Split};
use harness_analysis::stats::{Interval, Verdict, wilson};
use harness_env::WallTime;
use harness_scenario::outcome::event_kind::{ETCD_LEADER, STEP_NO_EFFECT, Tone};
use harness_scenario::outcome::{EventKind, Severity, TimelineEntry};
use harness_scenario::recipe::Change;
use harness_scenario::{FaultAction, Scenario, Settings};

/// The number of independent populations, to which the seeds are dealt.
pub const POPULATIONS: u64 = 10;
/// The fewest seeds: a population needs one run to remove and one to copy.
pub const SEEDS_MIN: u64 = 2 * POPULATIONS;
/// A population ends when its runs together stand for this probability.
const WEIGHT_MIN: f64 = 1e-7;

/// The probability of a failure.
#[derive(Clone, Debug, Serialize)]
pub struct Odds {
    /// The scenario's name.
    pub scenario: String,
    /// A run fails if it reaches this severity or violates an invariant.
    pub target: Severity,
    /// The estimate from all runs.
    pub estimate: Estimate,
    /// The share of failures among the seeds themselves, without copies.
    pub plain: Interval,
    /// The number of copies.
    pub copies: u64,
    /// The number of inconclusive runs. If there are any, `estimate` is only a lower bound.
    pub inconclusive: u64,
    /// The first run with each kind of failure.
    pub examples: Vec<Example>,
    /// The number and the cost of the runs.
    #[serde(rename = "tally")]
    pub stats: RunStats,
}

/// A run that fails.
#[derive(Clone, Debug, Serialize)]
pub struct Example {
    /// The failure.
    #[serde(rename = "broken")]
    pub failure: Failure,
    /// The command that repeats the run.
    pub replay: String,
}

#[derive(Clone)]
struct Run {
    seed: u64,
    settings: Settings,
    /// For each warning sign, the first instant after it.
    signs: Vec<WallTime>,
    verdict: Verdict,
}

impl Path for Run {
    fn score(&self) -> usize {
        self.signs.len()
    }

    fn fails(&self) -> bool {
        self.verdict == Verdict::Fail
    }
}

/// Returns the instants after the warning signs of a run. Whether an entry counts must not depend on later events: the
/// timeline renames a fault that turns out to have no effect, and shortens series of elections and of failing requests.
fn signs(scenario: &Scenario, timeline: &[TimelineEntry]) -> Vec<WallTime> {
    let mut terms = BTreeSet::new();
    let is_sign = |entry: &&TimelineEntry| match entry.kind.as_str() {
        ETCD_LEADER => terms.insert(entry.field("term").map(str::to_owned)),
        STEP_NO_EFFECT => true,
        kind => {
            FaultAction::is_injected_by(kind)
                || EventKind::find(kind).is_some_and(|k| k.tone == Tone::Bad)
        }
    };
    let instant_after = |entry: &TimelineEntry| {
        scenario.acts.iter().rev().find_map(|act| {
            let millis = ((entry.at - scenario.calendar.offset_of(act.starts)) * 1000.0).round();
            let after = Duration::from_millis(millis as u64 + 1);
            (millis >= 0.0 && after <= act.lasts_at_most()).then(|| act.starts.plus(after))
        })
    };
    timeline.iter().filter(is_sign).filter_map(instant_after).collect()
}

/// Estimates the probability that a run with `settings` violates an invariant or reaches `target`.
///
/// # Errors
/// As [`Runs::execute`].
pub fn estimate(
    runs: &Runs,
    settings: &Settings,
    target: Severity,
    seeds: Range<u64>,
) -> Result<Odds, String> {
    let scenario = runs.scenario();
    let mut examples = BTreeMap::new();
    let mut inconclusive = 0;
    let mut execute = |what: &str, starts: Vec<(Settings, u64)>| -> Result<Vec<Run>, String> {
        let query = |(settings, seed)| RunQuery::new(settings, seed, Extent::UntilSeverity(target));
        let queries: Vec<RunQuery> = starts.into_iter().map(query).collect();
        let rows = runs.execute(what, &queries)?;
        let run = |(query, row): (RunQuery, Arc<RunSummary>)| {
            let found = failure(&row, target);
            let verdict = runs.judge_by(&row, found.is_some());
            inconclusive += u64::from(verdict == Verdict::Undetermined);
            if let Some(found) = found {
                examples.entry(found).or_insert_with(|| row.replay.clone());
            }
            let signs = signs(scenario, &row.timeline);
            Run { seed: query.seed, settings: query.settings, signs, verdict }
        };
        Ok(queries.into_iter().zip(rows).map(run).collect())
    };
    let first = execute("seeds", seeds.clone().map(|seed| (settings.clone(), seed)).collect())?;
    let conclusive = first.iter().filter(|run| run.verdict != Verdict::Undetermined).count();
    let plain = wilson(first.iter().filter(|run| run.fails()).count() as u64, conclusive as u64);
    let deal = |n| first.iter().skip(n).step_by(POPULATIONS as usize).cloned().collect();
    let populations = (0..first.len().min(POPULATIONS as usize)).map(deal).collect();
    let mut copies = 0;
    let mut estimate = splitting::estimate(populations, WEIGHT_MIN, seeds.start, |splits| {
        copies += splits.len() as u64;
        let start = |Split { parent, level, luck, .. }: &Split<'_, Run>| {
            let settings =
                parent.settings.then(scenario, &Change::luck(parent.signs[*level], *luck));
            Ok((settings.map_err(|error| error.to_string())?, parent.seed))
        };
        execute("copies", splits.iter().map(start).collect::<Result<_, String>>()?)
    })?;
    if inconclusive > 0 {
        estimate.interval = estimate.interval.map(|(low, _)| (low, 1.0));
    }
    let examples = examples.into_iter().map(|(failure, replay)| Example { failure, replay });
    let (scenario, examples) = (scenario.name.clone(), examples.collect());
    Ok(Odds {
        scenario,
        target,
        estimate,
        plain,
        copies,
        inconclusive,
        examples,
        stats: runs.stats(),
    })
}
