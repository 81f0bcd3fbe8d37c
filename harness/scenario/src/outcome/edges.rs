//! The times, to the second, at which failures began and ended.
//!
//! A request counts in the bucket in which it began. So the first bad bucket can start before the
//! fault, and the first good one before the fix, which also saves the requests that are waiting.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::buckets::{Bucket, WIDTH, missed_buckets};

/// The bucket boundaries for which a run recorded a more exact time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Edges {
    /// When the step acted that caused the failures which begin at a boundary.
    pub starts: Vec<Edge>,
    /// When requests succeeded again after a boundary.
    pub ends: Vec<Edge>,
}

/// A bucket boundary and the time that replaces it, in seconds from the scenario's zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Edge {
    /// A multiple of the bucket width.
    pub boundary: i64,
    /// The time, rounded down.
    pub at: i64,
}

impl Edges {
    /// Returns whether all failures began and ended at bucket boundaries.
    pub fn is_empty(&self) -> bool {
        self.starts.is_empty() && self.ends.is_empty()
    }

    /// Returns the exact times of failures that cover these buckets.
    pub fn refine(&self, buckets: std::ops::Range<i64>) -> std::ops::Range<i64> {
        let start = exact(&self.starts, buckets.start).min(buckets.end - 1);
        start..exact(&self.ends, buckets.end)
    }

    /// Returns the seconds in which a journey missed its objective. These include the time for
    /// which its requests waited at the end of an outage.
    pub fn missed_seconds(&self, buckets: &[Bucket], objective: f64) -> BTreeSet<i64> {
        let mut seconds = BTreeSet::new();
        let missed = missed_buckets(buckets, objective);
        for &start in &missed {
            let next = start + WIDTH;
            let own = buckets.binary_search_by_key(&start, |bucket| bucket.start);
            let is_down = own.is_ok_and(|n| buckets[n].ratio().is_some_and(|ratio| ratio < 0.5));
            let continues = seconds.contains(&(start - 1));
            let from = if continues { start } else { self.refine(start..next).start };
            // The last few failures belong to an outage that ends inside this bucket.
            let is_last = continues && missed.binary_search(&next).is_err();
            let inside = exact(&self.ends, start);
            let to = match is_down {
                true => exact(&self.ends, next),
                false if is_last && inside > start => inside,
                false => next,
            };
            seconds.extend(from..to);
        }
        seconds
    }
}

fn exact(edges: &[Edge], boundary: i64) -> i64 {
    edges.iter().find(|edge| edge.boundary == boundary).map_or(boundary, |edge| edge.at)
}
