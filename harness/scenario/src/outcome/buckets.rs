//! Counts requests in buckets of ten seconds.
//!
//! A request counts in the bucket in which it began, so a request that times out makes the bucket
//! bad in which the user began to wait.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::Journey;

/// The width of a bucket in seconds.
pub const WIDTH: i64 = 10;

/// The number of buckets in a minute, the shortest outage that counts.
pub const MINUTE: usize = 6;

/// A request of a journey.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    /// The journey.
    pub journey: Arc<str>,
    /// Its start, in seconds from the scenario's zero.
    pub at: f64,
    /// Whether it succeeded within the user's timeout.
    pub ok: bool,
}

/// The requests of one journey that began in the same ten seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bucket {
    /// Its start, in seconds from the scenario's zero.
    pub start: i64,
    /// The number of requests.
    pub requests: u64,
    /// The number of successful requests.
    pub ok: u64,
}

impl Bucket {
    /// Adds up buckets. The sum has no start.
    pub fn sum<'b>(buckets: impl IntoIterator<Item = &'b Bucket>) -> Bucket {
        buckets.into_iter().fold(Bucket::default(), |sum, bucket| Bucket {
            start: 0,
            requests: sum.requests + bucket.requests,
            ok: sum.ok + bucket.ok,
        })
    }

    /// Returns the number of failed requests.
    pub fn failed(&self) -> u64 {
        self.requests - self.ok
    }

    /// Returns the success ratio; none without requests.
    pub fn ratio(&self) -> Option<f64> {
        (self.requests > 0).then(|| self.ok as f64 / self.requests as f64)
    }
}

/// Returns the starts of the buckets in which a journey missed its objective. Less than a minute
/// without requests between two such buckets counts too.
pub fn missed_buckets(buckets: &[Bucket], objective: f64) -> Vec<i64> {
    let (mut missed, mut is_missing) = (Vec::<i64>::new(), false);
    for bucket in buckets {
        let Some(ratio) = bucket.ratio() else { continue };
        let is_near = |last: &&i64| is_missing && bucket.start - **last <= MINUTE as i64 * WIDTH;
        let from = missed.last().filter(is_near).map_or(bucket.start, |last| last + WIDTH);
        is_missing = ratio < objective;
        if is_missing {
            missed.extend((from..=bucket.start).step_by(WIDTH as usize));
        }
    }
    missed
}

/// The buckets of every journey. All journeys have the same buckets: those with a request of any
/// journey.
#[derive(Clone, Debug, Default)]
pub struct Table {
    /// The starts, in order.
    pub starts: Vec<i64>,
    /// The buckets of each journey, in the scenario's order.
    pub journeys: Vec<Vec<Bucket>>,
}

impl Table {
    /// Adds empty buckets to those of each journey, so that all have the same.
    pub(super) fn of_buckets<'b>(journeys: impl Iterator<Item = &'b [Bucket]> + Clone) -> Self {
        let mut starts = Vec::new();
        for buckets in journeys.clone() {
            // Most journeys have a request in every bucket.
            if !buckets.iter().map(|bucket| &bucket.start).eq(&starts) {
                starts.extend(buckets.iter().map(|bucket| bucket.start));
                starts.sort();
                starts.dedup();
            }
        }
        let column = |buckets: &[Bucket]| {
            let at = |&start: &i64| {
                let found = buckets.binary_search_by_key(&start, |bucket| bucket.start);
                found.map_or(Bucket { start, ..Bucket::default() }, |n| buckets[n])
            };
            match buckets.len() == starts.len() {
                true => buckets.to_vec(),
                false => starts.iter().map(at).collect(),
            }
        };
        Table { journeys: journeys.map(column).collect(), starts }
    }

    /// Counts samples. Samples of unknown journeys are left out.
    pub fn of(journeys: &[Journey], samples: &[Sample]) -> Self {
        let numbers: BTreeMap<&str, usize> =
            journeys.iter().enumerate().map(|(n, journey)| (journey.name.as_str(), n)).collect();
        let mut counts: BTreeMap<i64, Vec<(u64, u64)>> = BTreeMap::new();
        let start = |sample: &Sample| (sample.at / WIDTH as f64).floor() as i64 * WIDTH;
        for group in samples.chunk_by(|a, b| a.journey == b.journey && start(a) == start(b)) {
            let Some(journey) = numbers.get(&*group[0].journey) else { continue };
            let row =
                counts.entry(start(&group[0])).or_insert_with(|| vec![(0, 0); journeys.len()]);
            row[*journey].0 += group.len() as u64;
            row[*journey].1 += group.iter().filter(|sample| sample.ok).count() as u64;
        }
        let column = |n: usize| {
            let bucket = |(start, row): (&i64, &Vec<(u64, u64)>)| Bucket {
                start: *start,
                requests: row[n].0,
                ok: row[n].1,
            };
            counts.iter().map(bucket).collect()
        };
        Table {
            starts: counts.keys().copied().collect(),
            journeys: (0..journeys.len()).map(column).collect(),
        }
    }
}
