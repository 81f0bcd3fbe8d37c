//! The success ratio of a journey as one number, which a probe of another tool can compare.

use harness_scenario::outcome::JourneyOutcome;
use harness_scenario::outcome::buckets::{Bucket, MINUTE};

/// The part of a run that a probe measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Period {
    /// The ten seconds with the lowest success ratio. They decide whether the objective is met.
    Worst,
    /// The first minute with requests.
    FirstMinute,
    /// The last minute with requests.
    LastMinute,
}

impl Period {
    /// All periods.
    pub const ALL: &[Period] = &[Period::Worst, Period::FirstMinute, Period::LastMinute];

    /// Returns its name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Period::Worst => "worst",
            Period::FirstMinute => "first-minute",
            Period::LastMinute => "last-minute",
        }
    }

    /// Returns the success ratio of a journey in this period; 1 without requests.
    pub fn success_ratio(self, journey: &JourneyOutcome) -> f64 {
        let buckets = journey.buckets.iter();
        let ratio = match self {
            Period::Worst => buckets.filter_map(Bucket::ratio).min_by(f64::total_cmp),
            Period::FirstMinute => Bucket::sum(buckets.take(MINUTE)).ratio(),
            Period::LastMinute => Bucket::sum(buckets.rev().take(MINUTE)).ratio(),
        };
        ratio.unwrap_or(1.0)
    }
}
