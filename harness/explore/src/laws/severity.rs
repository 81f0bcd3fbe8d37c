//! Computes the severity a second time, from the JSON of an outcome and the definition in `docs/outages/verdict.md`.
//!
//! It shares no code with the first computation and is naive on purpose.

use std::collections::BTreeSet;

use apimachinery::items;
use harness_scenario::{Journey, Outcome, Scenario};
use serde_json::Value;

use super::Finding;

pub(super) fn check(scenario: &Scenario, outcome: &Outcome) -> Finding {
    let json = serde_json::to_value(outcome).map_err(|error| error.to_string())?;
    let expected = severity(&scenario.workload.journeys, &json);
    match json["severity"] == expected {
        true => Ok(true),
        false => Err(format!(
            "the outcome says {}, and its journeys mean \"{expected}\"",
            json["severity"]
        )),
    }
}

fn severity(journeys: &[Journey], outcome: &Value) -> &'static str {
    let ratio = |journey: usize, start: i64| {
        let mut buckets = items(&outcome["journeys"][journey]["buckets"]);
        let bucket = buckets.find(|bucket| bucket["start"] == start)?;
        Some(bucket["ok"].as_f64()? / bucket["requests"].as_f64()?)
    };
    let buckets = items(&outcome["journeys"]).flat_map(|journey| items(&journey["buckets"]));
    let starts: BTreeSet<i64> = buckets.filter_map(|bucket| bucket["start"].as_i64()).collect();
    let starts = Vec::from_iter(starts);
    // Whether six of `window` consecutive intervals with requests are bad, without a long gap between them.
    let is_outage = |window: usize, is_bad: &dyn Fn(i64) -> Option<bool>| {
        starts.chunk_by(|one, next| next - one <= 60).any(|stretch| {
            let bad: Vec<bool> = stretch.iter().filter_map(|start| is_bad(*start)).collect();
            (0..bad.len())
                .any(|first| bad[first..].iter().take(window).filter(|bad| **bad).count() >= 6)
        })
    };
    let numbers = || 0..journeys.len();
    let all_fail = |start| {
        let ratios = numbers().filter(|n| journeys[*n].mesh).filter_map(|n| ratio(n, start));
        ratios.reduce(f64::max).map(|best| best < 0.05)
    };
    let misses = |n: usize| {
        starts.iter().any(|start| ratio(n, *start).is_some_and(|it| it < journeys[n].objective))
    };
    if items(&outcome["violations"]).any(|violation| violation["data_loss"] == true) {
        "data-loss"
    } else if is_outage(6, &all_fail) {
        "total"
    } else if is_outage(12, &all_fail)
        || numbers()
            .any(|n| journeys[n].critical && is_outage(12, &|start| Some(ratio(n, start)? < 0.5)))
    {
        "partial"
    } else if numbers().any(misses) {
        "degraded"
    } else {
        "ok"
    }
}
