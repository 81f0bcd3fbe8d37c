//! Summarizes the requests of each journey.

use serde::{Deserialize, Serialize};

use super::buckets::{Bucket, Table, WIDTH, missed_buckets};
use super::severity::Severity;
use crate::Journey;

/// The results of a journey.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct JourneyOutcome {
    /// The name.
    pub name: String,
    /// The number of requests.
    pub requests: u64,
    /// The success ratio; 1 without requests.
    pub success_ratio: f64,
    /// The success ratio of the worst ten seconds.
    pub worst_bucket: f64,
    /// The start of the first worst ten seconds.
    pub worst_at: Option<i64>,
    /// The buckets with requests.
    pub buckets: Vec<Bucket>,
}

/// Summarizes every journey.
pub(super) fn summaries(table: &Table, journeys: &[Journey]) -> Vec<JourneyOutcome> {
    let summary = |(journey, buckets): (&Journey, &Vec<Bucket>)| {
        let asked: Vec<Bucket> = buckets.iter().copied().filter(|b| b.requests > 0).collect();
        let total = Bucket::sum(&asked);
        let mut worst: Option<(f64, i64)> = None;
        for bucket in &asked {
            let ratio = bucket.ratio().unwrap_or(1.0);
            if worst.is_none_or(|(least, _)| ratio < least) {
                worst = Some((ratio, bucket.start));
            }
        }
        JourneyOutcome {
            name: journey.name.clone(),
            requests: total.requests,
            success_ratio: total.ratio().unwrap_or(1.0),
            worst_bucket: worst.map_or(1.0, |(ratio, _)| ratio),
            worst_at: worst.map(|(_, start)| start),
            buckets: asked,
        }
    };
    journeys.iter().zip(&table.journeys).map(summary).collect()
}

/// Describes the journeys that send less than one request a bucket and, in a run without an outage,
/// those with empty buckets among their failures. Such buckets do not count, so the severity can miss
/// an outage.
pub(super) fn too_sparse(
    known: &[Journey],
    outcomes: &[JourneyOutcome],
    severity: Severity,
) -> Vec<String> {
    let is_sparse = |(known, journey): &(&Journey, &JourneyOutcome)| {
        let is_empty =
            |start: &i64| journey.buckets.binary_search_by_key(start, |b| b.start).is_err();
        let has_holes = || missed_buckets(&journey.buckets, known.objective).iter().any(is_empty);
        known.rate * (WIDTH as f64) < 1.0 || (severity < Severity::Partial && has_holes())
    };
    let sparse = known.iter().zip(outcomes).filter(is_sparse);
    let describe = |(_, journey): (_, &JourneyOutcome)| {
        format!(
            "too few requests to judge {}: {} in all, with intervals of {WIDTH} s without any, so an \
             outage can be missed",
            journey.name, journey.requests
        )
    };
    sparse.map(describe).collect()
}

/// The times at which journeys missed their objectives.
#[derive(Clone, Debug, PartialEq)]
pub struct MissedObjectives {
    /// The start of the first bucket.
    pub from: f64,
    /// The end of the last bucket.
    pub to: f64,
    /// The journeys with the duration of their buckets, the longest first.
    pub journeys: Vec<(String, f64)>,
}

impl MissedObjectives {
    /// Compares the results of each journey with its objective.
    pub(super) fn of(known: &[Journey], outcomes: &[JourneyOutcome]) -> Option<Self> {
        let (mut journeys, mut starts) = (Vec::new(), Vec::new());
        for journey in outcomes {
            let Some(known) = known.iter().find(|known| known.name == journey.name) else {
                continue;
            };
            let missed = missed_buckets(&journey.buckets, known.objective);
            if !missed.is_empty() {
                journeys.push((journey.name.clone(), (missed.len() as i64 * WIDTH) as f64));
            }
            starts.extend(missed);
        }
        journeys.sort_by(|one, other| other.1.total_cmp(&one.1));
        let (from, last) = (*starts.iter().min()?, *starts.iter().max()?);
        Some(MissedObjectives { from: from as f64, to: (last + WIDTH) as f64, journeys })
    }
}
