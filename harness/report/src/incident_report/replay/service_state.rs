//! The times at which a service fails, or cannot be reached, although its pods run.

use std::collections::BTreeMap;

use super::Report;
use super::clock::ReplayClock;
use super::track::{Health, Track};
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::{FailurePlace, FailureReason, FailureSeries};
use harness_scenario::platform::Role;

/// The shares of failed requests from which a service is degraded, and down.
const DEGRADED: f64 = 0.05;
const DOWN: f64 = 0.5;

/// Returns the states of a service: those of its `pods`, unless requests fail in it or on the way to it.
pub fn with_failures(report: &Report, clock: &ReplayClock, service: &str, pods: &Track) -> Track {
    let (failures, lost) = (failures(report, clock, service), unreached(report, clock, service));
    let mut times: Vec<f64> =
        pods.0.iter().chain(&failures.0).chain(&lost.0).map(|state| state.0).collect();
    times.sort_by(f64::total_cmp);
    let mut track = Track::absent();
    for at in times {
        let own = pods.at(at);
        let has_pods = own.is_none_or(|state| state.1 != Health::Down);
        let mut all = failures.at(at).into_iter().chain(lost.at(at));
        let failure = all.find(|state| state.1 != Health::Absent && has_pods);
        if let Some((_, health, text)) = failure.or(own) {
            track.push(at, *health, text);
        }
    }
    track
}

/// Returns the times at which requests do not arrive at a service.
fn unreached(report: &Report, clock: &ReplayClock, service: &str) -> Track {
    let mut lost: BTreeMap<i64, u64> = BTreeMap::new();
    for FailureSeries { failure, buckets, .. } in &report.outcome.failures {
        if failure.place != FailurePlace::Service
            && failure.service == service
            && failure.reason != FailureReason::Late
        {
            buckets.iter().for_each(|(start, count)| *lost.entry(*start).or_default() += count);
        }
    }
    let own = report.outcome.services.iter().find(|one| one.name == service);
    let mut track = Track::absent();
    for (start, count) in lost {
        let arrived = own.and_then(|it| it.buckets.iter().find(|it| it.start == start));
        let health = match count as f64 / (count + arrived.map_or(0, |it| it.requests)) as f64 {
            DOWN.. => Health::Down,
            DEGRADED.. => Health::Degraded,
            _ => continue,
        };
        track.push(clock.second(start as f64), health, "not reached");
        track.push(clock.second((start + WIDTH) as f64), Health::Absent, "");
    }
    track
}

fn failures(report: &Report, clock: &ReplayClock, service: &str) -> Track {
    let is_own = |FailureSeries { failure, .. }: &&FailureSeries| {
        (failure.place, failure.service.as_str()) == (FailurePlace::Service, service)
            && failure.reason != FailureReason::NoName
    };
    let mut own: BTreeMap<i64, (u64, FailureReason)> = BTreeMap::new();
    for series in report.outcome.failures.iter().filter(is_own) {
        for (start, count) in &series.buckets {
            let most = own.entry(*start).or_insert((0, series.failure.reason));
            *most = (*most).max((*count, series.failure.reason));
        }
    }
    // These call no other service, so each failure is their own.
    let is_last =
        matches!(report.scenario.platform.profile(service).role, Role::Dns | Role::Webhook);
    let all = report.outcome.services.iter().filter(|one| one.name == service);
    let mut track = Track::absent();
    for figures in all.flat_map(|one| &one.buckets) {
        let own = own.get(&figures.start).copied().or(is_last.then_some((0, FailureReason::Error)));
        let Some((count, reason)) = own else { continue };
        let health = match count.max(figures.failed) as f64 / figures.requests.max(1) as f64 {
            DOWN.. => Health::Down,
            DEGRADED.. => Health::Degraded,
            _ => continue,
        };
        let text = match reason {
            FailureReason::Late | FailureReason::TimedOut => "slow",
            FailureReason::Refused => "refusing",
            _ => "failing",
        };
        track.push(clock.second(figures.start as f64), health, text);
        track.push(clock.second((figures.start + WIDTH) as f64), Health::Absent, "");
    }
    track
}
