//! The failed requests and the figures of services, in the same words for every kind of output.

use harness_explore::story::{latency, thousands};
use harness_scenario::outcome::{FailureReason, FailureTotal, ServiceOutcome, failure_totals};
use harness_scenario::platform::describe_size;
use harness_scenario::{Outcome, Scenario, describe_duration};

/// The heads of [`services`].
pub(crate) const SERVICE_HEADS: [&str; 8] =
    ["service", "requests", "failed", "median", "95 %", "longest queue", "peak memory", "restarts"];

/// Describes each outage, the largest loss first.
pub(crate) fn outages(scenario: &Scenario, outcome: &Outcome) -> Vec<String> {
    let outages = outcome.outages();
    let describe = outages.iter().map(|outage| {
        let lost = describe_duration(outage.lost_seconds);
        format!("{}, lost time {lost}", outage.describe(&scenario.calendar))
    });
    describe.collect()
}

/// Describes how and where requests failed, the most frequent way first, in at most `lines_max` lines.
pub(crate) fn failures(scenario: &Scenario, outcome: &Outcome, lines_max: usize) -> Vec<String> {
    let describe = |total: &FailureTotal| {
        let is_slow = matches!(total.failure.reason, FailureReason::Late | FailureReason::TimedOut);
        let after =
            if is_slow { format!(", after {}", latency(total.latency)) } else { String::new() };
        let (count, journeys) = (thousands(total.requests), total.journeys.join(", "));
        let failure = total.failure;
        match total.requests {
            1 => format!("1 {journeys} request {}{after}", failure.describe_one_in(scenario)),
            _ => format!("{count} {journeys} requests {}{after}", failure.describe_in(scenario)),
        }
    };
    let mut totals = failure_totals(&outcome.failures, &(i64::MIN..i64::MAX));
    let rest =
        totals.split_off(if totals.len() > lines_max { lines_max - 1 } else { totals.len() });
    let more = (!rest.is_empty()).then(|| {
        let count = thousands(rest.iter().map(|total| total.requests).sum());
        format!("{count} failed in {} other ways (see --json)", rest.len())
    });
    totals.iter().map(describe).chain(more).collect()
}

/// Returns a row of [`SERVICE_HEADS`] for each service.
pub(crate) fn services(outcome: &Outcome) -> Vec<Vec<String>> {
    let row = |ServiceOutcome { name, total, warm_up_restarts, .. }: &ServiceOutcome| {
        let or_none = |is_known: bool, text: String| if is_known { text } else { "–".to_owned() };
        vec![
            name.clone(),
            thousands(total.requests),
            thousands(total.failed),
            or_none(total.requests > 0, latency(total.latency_p50)),
            or_none(total.requests > 0, latency(total.latency_p95)),
            thousands(total.queue),
            or_none(total.memory > 0, describe_size(total.memory)),
            match warm_up_restarts {
                0 => thousands(total.restarts),
                before => format!("{} (+{before} in the warm-up)", thousands(total.restarts)),
            },
        ]
    };
    outcome.services.iter().map(row).collect()
}
