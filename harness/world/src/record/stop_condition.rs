//! Ends a run early once the outage has reached a severity.
//!
//! The condition is checked only when a request ends, so it adds no events: the run is identical to
//! a complete run up to the moment at which it stops. It counts 10 s buckets whose requests have
//! all ended. An outage that has lasted a minute in them stays in the result, so the complete run
//! would be at least as severe.

use std::sync::Arc;
use std::time::Duration;

use harness_env::WallTime;

use harness_scenario::outcome::{Sample, Severity, reached};
use harness_scenario::{Journey, Scenario};

/// The time between two checks, and the width of a bucket.
const BUCKET: Duration = Duration::from_secs(10);
/// The time that a check looks back: much more than the minute that decides.
const WINDOW: Duration = Duration::from_mins(10);
/// A request ends at most this long after its timeout.
const REQUEST_GRACE: Duration = Duration::from_secs(1);

/// A request: its journey, when it began, and whether it succeeded.
pub type RequestResult = (Arc<str>, WallTime, bool);

/// A severity that ends the run.
pub struct StopCondition {
    severity: Severity,
    journeys: Vec<Journey>,
    zero: WallTime,
    /// The start of the first act. Earlier requests do not count.
    begins: WallTime,
    settles: Duration,
    next: WallTime,
    /// The number of requests that are older than the window.
    old: usize,
}

impl StopCondition {
    /// A condition that is met once the outage is at least `severity`.
    pub fn new(scenario: &Scenario, severity: Severity) -> Self {
        let zero = scenario.calendar.zero();
        let begins = scenario.acts.first().map_or(zero, |act| act.starts);
        StopCondition {
            severity,
            journeys: scenario.workload.journeys.clone(),
            zero,
            begins,
            settles: scenario.workload.patience + REQUEST_GRACE,
            next: begins,
            old: 0,
        }
    }

    /// Whether the requests that have ended until `now` meet the condition.
    pub fn is_reached(&mut self, now: WallTime, requests: &[RequestResult]) -> bool {
        if now < self.next {
            return false;
        }
        self.next = now.plus(BUCKET);
        let settled = WallTime(now.0 - self.settles.as_nanos() as i64);
        // The bucket that contains `settled` is incomplete.
        let width = BUCKET.as_nanos() as i64;
        let end = WallTime(self.zero.0 + (settled.0 - self.zero.0).div_euclid(width) * width);
        let start = WallTime((now.0 - WINDOW.as_nanos() as i64).max(self.begins.0));
        self.old += requests[self.old..].iter().take_while(|(_, began, _)| *began < start).count();
        let recent = requests[self.old..].iter();
        let samples: Vec<Sample> = recent
            .filter(|(_, began, _)| *began >= start && *began < end)
            .map(|(journey, began, ok)| Sample {
                journey: journey.clone(),
                at: (began.0 - self.zero.0) as f64 / 1e9,
                ok: *ok,
            })
            .collect();
        reached(&self.journeys, &samples) >= self.severity
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use harness_scenario as scenario;

    /// The second, from the scenario's zero, at which the condition is met if every request takes
    /// `takes` seconds and succeeds according to `ok`.
    fn reached_at(severity: Severity, takes: i64, ok: impl Fn(&str, i64) -> bool) -> Option<i64> {
        let scenario = scenario::find("monzo-2017").expect("a built-in scenario");
        let mut stop_condition = StopCondition::new(&scenario, severity);
        let zero = scenario.calendar.zero().0;
        let mut requests: Vec<RequestResult> = Vec::new();
        for second in 0..600 {
            let began = WallTime(zero + (second - takes) * 1_000_000_000);
            for journey in &scenario.workload.journeys {
                let ok = ok(&journey.name, second - takes);
                requests.push((Arc::from(journey.name.as_str()), began, ok));
                if stop_condition.is_reached(WallTime(zero + second * 1_000_000_000), &requests) {
                    return Some(second);
                }
            }
        }
        None
    }

    #[test]
    fn condition_is_met_after_a_bad_minute_whose_requests_have_all_ended() {
        let fails = |journey: &str, at: i64| journey != "current-payment" || at < 100;
        let at = reached_at(Severity::Partial, 15, fails).expect("a partial outage");
        assert!((176..=190).contains(&at), "{at}");
        assert_eq!(reached_at(Severity::Total, 15, fails), None);
    }

    #[test]
    fn outage_shorter_than_a_minute_does_not_meet_the_condition() {
        let short = |_: &str, at: i64| !(100..150).contains(&at);
        assert_eq!(reached_at(Severity::Partial, 2, short), None);
    }

    #[test]
    fn outage_is_total_if_every_journey_through_the_mesh_fails() {
        let down = |journey: &str, at: i64| journey == "card-payment" || at < 100;
        assert!(reached_at(Severity::Total, 1, down).is_some());
        let one_up = |journey: &str, at: i64| journey == "app-feed" || at < 100;
        assert_eq!(reached_at(Severity::Total, 1, one_up), None);
    }
}
