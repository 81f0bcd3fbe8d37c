//! Dates the start and the end of failures to the second, from the times of single requests.
//!
//! ```text
//!   requests begun   x x x x|x ~ ~ ~ ~|. . .      x failed, ~ waited and succeeded
//!   the fix                           ^
//! ```
//!
//! Here the bucket in the middle is good, so by the buckets the outage ends ten seconds before its
//! fix. It really ends when the first of those requests gets its response.

use std::collections::BTreeSet;

use harness_scenario::outcome::buckets::{Bucket, MINUTE, WIDTH};
use harness_scenario::outcome::{Edge, Edges, OutagePeriod};
use harness_scenario::{Outcome, Scenario};

use super::telemetry::{Figures, Timing};

/// A request that has been unanswered for this many seconds is waiting.
const WAIT_MIN: f64 = 1.0;

/// Sets the exact times of an outcome that has its accounts.
pub(super) fn add(outcome: &mut Outcome, figures: &Figures, scenario: &Scenario) {
    let outages = outcome.outages_or_degradation(scenario);
    let mut edges = Edges::default();
    for boundary in BTreeSet::from_iter(outages.iter().map(|outage| outage.start)) {
        let starts = outages
            .iter()
            .filter(|outage| outage.start == boundary)
            .map(|outage| start(outage, figures));
        edges
            .starts
            .extend(starts.min().filter(|at| *at > boundary).map(|at| Edge { boundary, at }));
    }
    for Edge { boundary, at } in edges.starts.clone() {
        // A failure that is total from its first second has a dark bucket only at the next boundary.
        let next = boundary + WIDTH;
        if outages.iter().all(|outage| outage.start != next) && is_dark(at..next, figures, scenario)
        {
            edges.starts.push(Edge { boundary: next, at });
        }
    }
    let changes = changes(outcome);
    let gaps = Vec::from_iter(outcome.gaps().map(|(act, next)| act.end..next.start));
    for boundary in boundaries(outcome, scenario, &outages) {
        let Some(recovery) = Recovery::at(boundary, outcome, figures) else { continue };
        let own = outages.iter().filter(|outage| outage.end == boundary);
        let links =
            own.filter_map(|outage| outage.account.as_ref()).flat_map(|account| &account.end);
        let repairs = Vec::from_iter(links.filter(|link| link.step.is_some()).map(|link| link.at));
        let at = before_gap(&gaps, boundary, recovery.end(&changes, &repairs)).floor() as i64;
        edges.ends.extend((at > boundary).then_some(Edge { boundary, at }));
    }
    edges.ends.extend(cut_off(outcome, scenario, &outages));
    outcome.set_edges(scenario, edges);
    // A step did not end an outage that was already over.
    for outage in outcome.outages_or_degradation(scenario) {
        let over = (outage.times().end + 1) as f64;
        let mut accounts = outcome.accounts.iter_mut();
        if let Some(account) = accounts.find(|account| outage.account.as_ref() == Some(&**account))
        {
            account.end.retain(|link| link.step.is_none() || link.at < over);
        }
    }
}

/// Ends an outage before the next gap between acts. A request can wait across such a gap, which is not
/// simulated and so is no part of an outage.
fn before_gap(gaps: &[std::ops::Range<f64>], boundary: i64, end: f64) -> f64 {
    let later = gaps.iter().filter(|gap| gap.end > boundary as f64);
    later.map(|gap| gap.start).fold(end, f64::min)
}

/// Returns when the last step behind an outage's first failures acted, if that was in its first bucket.
fn start(outage: &OutagePeriod, figures: &Figures) -> i64 {
    let bucket = outage.start as f64..(outage.start + WIDTH) as f64;
    let requests = outage.journeys.iter().flat_map(|journey| figures.timings(&journey.name));
    let failed = requests.filter(|request| !request.is_ok && bucket.contains(&request.began));
    let mut failed = Vec::from_iter(failed.map(|request| request.ended));
    failed.sort_by(f64::total_cmp);
    // A later step has only joined the outage. The very first failures can be chance.
    let begun = failed.get(failed.len() / 4).map_or(i64::MAX, |at| *at as i64);
    let first = outage.account.iter().filter_map(|account| account.chains.first());
    let steps = first.flat_map(|chain| &chain.links).filter(|link| link.is_action());
    let times = steps.map(|link| link.at.floor() as i64);
    times
        .filter(|at| *at <= begun.min(outage.start + WIDTH) && *at < outage.end)
        .fold(outage.start, i64::max)
}

/// Ends an outage with a run that is stopped in it. Its last requests have no result, so the last
/// bucket can end before that time as well as after it.
fn cut_off(outcome: &Outcome, scenario: &Scenario, outages: &[OutagePeriod]) -> Option<Edge> {
    let at = outcome.acts.last().filter(|_| outcome.until.is_some())?.end as i64;
    let buckets = outcome.journeys.iter().filter_map(|journey| journey.buckets.last());
    let boundary = buckets.map(|bucket| bucket.start + WIDTH).max()?;
    let is_open = outages.iter().any(|outage| outage.end == boundary);
    let is_near = at - boundary <= scenario.workload.patience.as_secs() as i64;
    (is_open && is_near && at != boundary).then_some(Edge { boundary, at })
}

/// Whether the journeys that decide a total outage had requests in a period, and all of them failed.
fn is_dark(period: std::ops::Range<i64>, figures: &Figures, scenario: &Scenario) -> bool {
    let period = period.start as f64..period.end as f64;
    let journeys = scenario.workload.journeys.iter().filter(|journey| journey.mesh);
    let requests = journeys.flat_map(|journey| figures.timings(&journey.name));
    let mut own = requests.filter(|request| period.contains(&request.began)).peekable();
    own.peek().is_some() && own.all(|request| !request.is_ok)
}

/// Returns the bucket boundaries at which some view ends a period.
fn boundaries(outcome: &Outcome, scenario: &Scenario, outages: &[OutagePeriod]) -> BTreeSet<i64> {
    let journeys = outages.iter().flat_map(|outage| &outage.journeys).map(|journey| journey.end);
    journeys.chain(outcome.periods(scenario).iter().map(|period| period.end)).collect()
}

/// Returns the times at which a step acted or a step's fault ended.
fn changes(outcome: &Outcome) -> Vec<f64> {
    let steps = outcome.steps.iter().filter(|step| step.taken && step.result.may_matter());
    let faults =
        outcome.faults.iter().filter(|fault| fault.step_index.is_some() && fault.effects > 0);
    steps.map(|step| step.decided_at()).chain(faults.filter_map(|fault| fault.end)).collect()
}

/// The first requests after a boundary, of the journeys that recover there.
struct Recovery {
    boundary: f64,
    /// The end of the last bucket that they are from.
    until: f64,
    requests: Vec<Timing>,
    /// Whether some requests succeeded before the boundary too, so that a success proves nothing.
    was_intermittent: bool,
}

/// Ranks a bucket by the thresholds of the severities, with the worst first.
fn grade(bucket: &Bucket) -> usize {
    [0.05, 0.5, 1.0]
        .iter()
        .filter(|limit| bucket.ratio().is_none_or(|ratio| ratio >= **limit))
        .count()
}

impl Recovery {
    /// Returns `None` if no journey recovers within a minute, as at the end of an act.
    fn at(boundary: i64, outcome: &Outcome, figures: &Figures) -> Option<Self> {
        let mut improved = Vec::new();
        for journey in &outcome.journeys {
            let next = journey.buckets.partition_point(|bucket| bucket.start < boundary);
            if let Some([before, after]) = journey.buckets.get(next.saturating_sub(1)..=next)
                && after.start - before.start <= MINUTE as i64 * WIDTH
                && grade(after) > grade(before)
            {
                improved.push((&journey.name, before, after));
            }
        }
        // A few failures of another journey say nothing about the end of an outage.
        if improved.iter().any(|(_, before, _)| grade(before) < 2) {
            improved.retain(|(_, before, _)| grade(before) < 2);
        }
        let mut recovery = Recovery {
            boundary: boundary as f64,
            until: (improved.iter().map(|(.., after)| after.start).min()? + WIDTH) as f64,
            requests: Vec::new(),
            was_intermittent: improved.iter().any(|(_, before, _)| before.ok > 0),
        };
        for (name, _, after) in improved {
            let period = after.start as f64..(after.start + WIDTH) as f64;
            recovery
                .requests
                .extend(figures.timings(name).filter(|request| period.contains(&request.began)));
        }
        Some(recovery)
    }

    /// Returns when the failures ended. `repairs` are the `changes` that the run links to that end.
    fn end(&self, changes: &[f64], repairs: &[f64]) -> f64 {
        let responses =
            || self.requests.iter().filter(|request| request.is_ok).map(|request| request.ended);
        let Some(first_success) = responses().reduce(f64::min) else { return self.boundary };
        // After this time, every request of the first good bucket had its response.
        let latest = responses().fold(self.until, f64::max);
        let is_end =
            |at: f64| at <= first_success || (self.was_intermittent && self.stops_failures(at));
        let changes = changes.iter().filter(|at| is_end(**at));
        let end = changes
            .chain(repairs)
            .copied()
            .filter(|at| *at <= latest)
            .fold(self.boundary, f64::max);
        match self.requests.iter().any(|request| request.began + WAIT_MIN <= first_success) {
            true => end.max(first_success),
            false => end,
        }
    }

    /// Whether a request had failed or was waiting at a time, and no later one failed.
    fn stops_failures(&self, at: f64) -> bool {
        let (earlier, later): (Vec<&Timing>, Vec<&Timing>) =
            self.requests.iter().partition(|request| request.began < at);
        let is_waiting = |request: &Timing| request.began + WAIT_MIN <= at && request.ended >= at;
        earlier.iter().any(|request| !request.is_ok || is_waiting(request))
            && later.iter().all(|request| request.is_ok)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the recovery of the bucket from 100 s, with one character per second: `x` fails,
    /// `.` succeeds, and `~` succeeds at 112 s.
    fn recovery(seconds: &str, was_intermittent: bool) -> Recovery {
        let mut requests = Vec::new();
        for (n, result) in seconds.chars().enumerate().filter(|(_, result)| *result != ' ') {
            let began = 100.5 + n as f64;
            let ended = if result == '~' { 112.0 } else { began };
            requests.push(Timing { began, ended, is_ok: result != 'x' });
        }
        Recovery { boundary: 100.0, until: 110.0, requests, was_intermittent }
    }

    #[test]
    fn end_does_not_cross_the_time_between_acts() {
        let gaps = [60.0..3660.0, 3780.0..9000.0];
        for (boundary, end, expected) in [
            (50, 55.0, 55.0),
            (50, 3660.0, 60.0),
            (60, 3662.0, 60.0),
            (3670, 3675.0, 3675.0),
            (3710, 3723.0, 3723.0),
            (3770, 9001.0, 3780.0),
        ] {
            assert_eq!(before_gap(&gaps, boundary, end), expected, "{boundary}");
        }
    }

    #[test]
    fn complete_failure_ends_with_the_first_response() {
        for (seconds, end) in [
            ("~~~~~~~~~~", 112.0),
            ("xxx.......", 103.5),
            ("..........", 100.0),
            ("      .   ", 100.0),
        ] {
            assert_eq!(recovery(seconds, false).end(&[], &[]), end, "{seconds}");
        }
    }

    #[test]
    fn step_before_the_first_request_is_the_end() {
        assert_eq!(recovery("      .   ", false).end(&[40.0, 104.0, 108.0], &[]), 104.0);
    }

    #[test]
    fn intermittent_failure_ends_with_the_step_after_which_nothing_fails() {
        assert_eq!(recovery(".x.x......", true).end(&[102.0], &[]), 100.0);
        assert_eq!(recovery(".x.x......", true).end(&[104.0], &[]), 104.0);
        assert_eq!(recovery(".~.~.~.~.~", true).end(&[111.0], &[]), 111.0);
    }

    #[test]
    fn linked_repair_is_the_end_unless_every_request_succeeded_before_it() {
        assert_eq!(recovery("..........", true).end(&[], &[103.0]), 103.0);
        assert_eq!(recovery("..........", true).end(&[118.0], &[118.0]), 100.0);
    }
}
