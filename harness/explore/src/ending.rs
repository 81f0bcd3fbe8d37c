//! Judges whether a run still fails at its end.
//!
//! Both halves of the last minute must fail, so that one short burst of errors is no collapse.

use harness_scenario::outcome::buckets::{Bucket, MINUTE, WIDTH};
use harness_scenario::outcome::{Phase, Severity};
use harness_scenario::{Outcome, Scenario};

const HALF_SECONDS: i64 = MINUTE as i64 * WIDTH / 2;

/// Returns `ok`, unless a journey misses its objective in both halves of the last minute. Then it
/// returns the severity of the outage that reaches into the second half, or else `degraded`.
pub(crate) fn final_severity(scenario: &Scenario, outcome: &Outcome) -> Severity {
    let Some(act) = outcome.acts.last() else { return Severity::Ok };
    let middle = (act.end / WIDTH as f64).round() as i64 * WIDTH - HALF_SECONDS;
    let mut journeys = scenario.workload.journeys.iter().zip(&outcome.journeys);
    let is_failing = journeys.any(|(known, journey)| {
        let ratio = |from: i64| {
            let half = from..from + HALF_SECONDS;
            Bucket::sum(journey.buckets.iter().filter(|one| half.contains(&one.start))).ratio()
        };
        let ratios = [middle - HALF_SECONDS, middle].into_iter().filter_map(ratio);
        ratios.reduce(f64::max).is_some_and(|best| best < known.objective)
    });
    if !is_failing {
        return Severity::Ok;
    }
    let is_late_outage = |phase: &&Phase| phase.is_outage() && phase.end > middle;
    match outcome.phases.iter().rfind(is_late_outage) {
        Some(phase) if phase.name == Severity::Total.name() => Severity::Total,
        Some(_) => Severity::Partial,
        None => Severity::Degraded,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use harness_scenario::outcome::{ActSpan, RunRecord, fixtures};

    /// Judges five minutes in which `fails` decides on each request.
    fn judge(fails: impl Fn(&str, i64) -> bool) -> Severity {
        let mut request = fixtures::request();
        Arc::make_mut(&mut request.scenario).workload.journeys = fixtures::journeys();
        let record = RunRecord {
            samples: fixtures::history(0..300, |journey, at| !fails(journey, at)),
            acts: vec![ActSpan { name: "day".to_owned(), start: 0.0, end: 300.001 }],
            ..RunRecord::default()
        };
        final_severity(&request.scenario, &Outcome::of(&request, record))
    }

    #[test]
    fn outage_that_has_ended_and_late_burst_are_ok() {
        assert_eq!(judge(|_, at| at < 270), Severity::Ok);
        assert_eq!(judge(|_, at| at >= 280), Severity::Ok);
    }

    #[test]
    fn severity_is_that_of_the_end_and_not_the_worst() {
        assert_eq!(judge(|_, at| at >= 100), Severity::Total);
        assert_eq!(judge(|journey, at| at < 100 || journey == "pay"), Severity::Partial);
        assert_eq!(judge(|journey, at| at < 100 || journey == "feed"), Severity::Degraded);
    }

    #[test]
    fn outage_with_a_short_break_at_the_end_still_fails() {
        assert_eq!(judge(|_, at| at % 50 < 40), Severity::Partial);
    }
}
