//! Reads from a failing run which services suffered, how, and when.

use std::collections::BTreeMap;

use harness_scenario::Calls;
use harness_scenario::lists::{distinct, group_by};
use harness_scenario::outcome::buckets::{Bucket, WIDTH};
use harness_scenario::outcome::{Reference, State, StateClass, StateKind};

use super::call_graph;
use super::stage::Stage;
use super::weakness::Point;
use crate::causes::mechanism::Mechanism;
use crate::runs::RunSummary;

/// The number of state kinds that a description names.
const KINDS_MAX: usize = 2;
const RECOVERED_RATIO: f64 = 0.9;

/// Returns the harmful states that failed requests refer to, directly or not, the longest first. Without any,
/// returns the failed requests themselves.
fn harms(run: &RunSummary) -> Vec<&State> {
    let states = run.states.as_deref().unwrap_or_default();
    let is_symptom = |n: &usize| states[*n].kind.class() == StateClass::Symptom;
    let mut linked = Vec::from_iter((0..states.len()).filter(is_symptom));
    let mut next = 0;
    while let Some(&n) = linked.get(next) {
        for reference in &states[n].references {
            if let Reference::State(cause) = reference
                && !linked.contains(cause)
            {
                linked.push(*cause);
            }
        }
        next += 1;
    }
    let linked = Vec::from_iter(linked.into_iter().map(|n| &states[n]));
    let has_harm = linked.iter().any(|it| it.kind.class() == StateClass::Harm);
    let class = if has_harm { StateClass::Harm } else { StateClass::Symptom };
    longest_first(run, linked.into_iter().filter(|it| it.kind.class() == class))
}

fn longest_first<'r>(run: &RunSummary, states: impl Iterator<Item = &'r State>) -> Vec<&'r State> {
    let mut states = Vec::from_iter(states);
    states.sort_by_key(|it| {
        std::cmp::Reverse(it.seconds_within(f64::MIN, run.ended()).round() as u64)
    });
    states
}

/// Returns the manifests' services that suffered, the worst first.
pub(super) fn services(stage: &Stage, run: &RunSummary) -> Vec<String> {
    // A request stops at the first service that is down, so no failure refers to those behind it.
    let required = stage.calls.required();
    let down = run
        .states
        .iter()
        .flatten()
        .filter(|it| it.kind == StateKind::NoReadyPod && required.contains(&it.subject));
    let subjects = longest_first(run, down.chain(harms(run))).into_iter().map(|it| &it.subject);
    distinct(subjects.filter(|it| stage.scenario.manifests.workload(it).is_some()).cloned())
}

/// Describes a run's violations and its main harmful states.
pub(super) fn describe(run: &RunSummary) -> Vec<String> {
    let kinds = group_by(harms(run), |a, b| a.kind == b.kind);
    let states = kinds.iter().take(KINDS_MAX).map(|same| {
        let what = same[0].kind.describe(&same[0].subject);
        match &distinct(same.iter().map(|it| &it.subject))[1..] {
            [] => what,
            [other] => format!("{what} (also {other})"),
            others => format!("{what} (also {} others)", others.len()),
        }
    });
    let violations = run.violations.iter().map(|it| format!("{} reports a violation", it.checker));
    distinct(violations.chain(states))
}

/// Returns a mechanism without the states of services that no journey reaches, such as a load generator.
pub(super) fn affecting_users(stage: &Stage, mechanism: &Mechanism) -> Mechanism {
    let calls = Calls::of(&stage.scenario, &stage.settings);
    let is_reached =
        |state: &State| call_graph::is_reached(&stage.scenario, &calls, &state.subject);
    let mut reached = mechanism.clone();
    reached.only_with_both.retain(is_reached);
    reached.missing.retain(|it| is_reached(&it.state));
    reached.amplified.retain(|it| is_reached(&it.state));
    reached
}

/// Whether requests succeed again when a run ends.
pub(super) fn has_recovered(stage: &Stage, run: &RunSummary) -> bool {
    curve(stage, run).last().is_none_or(|point| point.success >= RECOVERED_RATIO)
}

/// Returns the success ratio of all journeys, from one interval before the first fault.
pub(super) fn curve(stage: &Stage, run: &RunSummary) -> Vec<Point> {
    let zero = run.acts.last().map_or(0.0, |it| it.start) + stage.time(0);
    let mut intervals: BTreeMap<i64, Vec<Bucket>> = BTreeMap::new();
    for bucket in run.impact.iter().flat_map(|it| run.buckets(&it.journey)) {
        intervals.entry(bucket.start).or_default().push(bucket);
    }
    let points = intervals.range(zero as i64 - WIDTH..).filter_map(|(start, buckets)| {
        Some(Point { at: *start as f64 - zero, success: Bucket::sum(buckets.iter()).ratio()? })
    });
    points.collect()
}
