//! Selects the success curves that open a summary: one per journey, or sums if there are many.
//! A healthy journey is never added to a failing one.

use std::cmp::Reverse;

use harness_explore::runs::RunSummary;
use harness_scenario::outcome::buckets::{Bucket, missed_buckets};
use harness_scenario::{EntryPoint, Journey, Scenario};

const SERIES_MAX: usize = 6;
const NAME_MAX: usize = 24;

/// The requests of one or more journeys over time.
pub(crate) struct Series {
    pub name: String,
    pub buckets: Vec<Bucket>,
    /// The starts of the buckets in which a journey missed its objective.
    pub missed: Vec<i64>,
    /// Whether it includes the requests that Stand-in can approve.
    pub has_card_payments: bool,
}

/// Returns the curves, starting with the journey that missed its objective for longest.
pub(crate) fn select(scenario: &Scenario, run: &RunSummary) -> Vec<Series> {
    let series = |journey: &Journey| {
        let buckets = run.buckets(&journey.name);
        let name = match journey.name.chars().count() > NAME_MAX {
            true => journey.name.chars().take(NAME_MAX - 1).chain(['…']).collect(),
            false => journey.name.clone(),
        };
        let has_card_payments = journey.entry == EntryPoint::DataCentre;
        Series {
            name,
            missed: missed_buckets(&buckets, journey.objective),
            buckets,
            has_card_payments,
        }
    };
    let mut all = Vec::from_iter(scenario.workload.journeys.iter().map(series));
    all.retain(|it| !it.buckets.is_empty());
    all.sort_by_key(|it| Reverse(it.missed.len()));
    let healthy = all.split_off(all.partition_point(|it| !it.missed.is_empty()));
    let mut all = fit(all, SERIES_MAX - healthy.len().min(1), "more failing");
    all.extend(fit(healthy, SERIES_MAX - all.len(), "healthy"));
    all
}

/// Replaces the last curves by their sum if there are more than `room`.
fn fit(mut all: Vec<Series>, room: usize, label: &str) -> Vec<Series> {
    if all.len() > room {
        let rest = all.split_off(room - 1);
        all.push(Series {
            name: format!("{} {label}", rest.len()),
            buckets: sum(rest.iter().flat_map(|it| &it.buckets)),
            has_card_payments: rest.iter().any(|series| series.has_card_payments),
            missed: rest.into_iter().flat_map(|it| it.missed).collect(),
        });
    }
    all
}

/// Adds up the buckets that have the same start, and sorts them by time.
pub(crate) fn sum<'b>(buckets: impl Iterator<Item = &'b Bucket>) -> Vec<Bucket> {
    let mut all = Vec::from_iter(buckets.copied());
    all.sort_by_key(|it| it.start);
    let groups = all.chunk_by(|one, next| one.start == next.start);
    groups.map(|group| Bucket { start: group[0].start, ..Bucket::sum(group) }).collect()
}
