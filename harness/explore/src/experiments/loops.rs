//! Finds feedback loops: states that sustain each other.
//!
//! One run suppresses each candidate, for example the retries of a service. That state feeds every
//! other state that vanishes or shrinks in this run. A loop is a cycle of such edges.

use std::collections::BTreeSet;
use std::ops::Range;

use super::failure::{Failure, shrinks_in};
use super::{Experiments, variant};
use crate::causes::amount::Amount;
use harness_scenario::lists;

/// The number of states that are suppressed for one outage. Each costs a run.
const CANDIDATES_MAX: usize = 6;

/// A feedback loop. States are indexes into the run's states.
pub(super) struct Feedback {
    pub states: Vec<usize>,
    /// Each state with a state that it feeds.
    pub edges: Vec<(usize, usize)>,
    /// Whether suppressing any of the states also prevents most of the failed requests.
    pub sustains: bool,
}

impl Feedback {
    pub fn describe(&self, on: &Experiments) -> String {
        let states = self.states.iter().map(|n| &on.states()[*n]);
        let all = Vec::from_iter(states.map(|it| it.kind.describe(&it.subject))).join(" ⇄ ");
        let other = if self.states.len() > 2 { "another" } else { "the other" };
        format!("feedback loop: {all} (in this run, suppressing one shrinks {other})")
    }
}

/// Returns the largest loop within `window`.
pub(super) fn find(
    on: &Experiments,
    failure: &Failure,
    window: &Range<f64>,
) -> Result<Option<Feedback>, String> {
    let states = on.states();
    let seconds = |n: &usize| states[*n].seconds_within(window.start, window.end) as u64;
    let is_candidate = |n: &usize| {
        variant::can_suppress(on, &states[*n])
            && states[*n].overlaps(window.start, window.end)
            && Amount::of(&states[*n], states, window).is_notable()
    };
    let mut periods = Vec::from_iter((0..states.len()).filter(is_candidate));
    periods.sort_by_key(|n| std::cmp::Reverse(seconds(n)));
    let keys = lists::group_by(periods, |a, b| variant::share_switch(&states[*a], &states[*b]));
    let candidates = Vec::from_iter(keys.iter().take(CANDIDATES_MAX).map(|same| same[0]));
    if failure.outage.is_none() || candidates.len() < 2 {
        return Ok(None);
    }
    let (mut edges, mut curing) = (Vec::new(), Vec::new());
    for &from in &candidates {
        let Some(run) = variant::suppress(on, &states[from])? else { continue };
        let shrinks = |n: usize| shrinks_in(on, &run, &states[n], window);
        // Otherwise the edit has missed the state or the run is inconclusive, and shows nothing about it.
        if shrinks(from) && run.inconclusive.is_empty() {
            let fed = candidates.iter().filter(|to| **to != from && shrinks(**to));
            edges.extend(fed.map(|to| (from, *to)));
            curing.extend(failure.halves_in(on, &run, window).then_some(from));
        }
    }
    let states = largest_cycle(&edges);
    edges.retain(|(from, to)| states.contains(from) && states.contains(to));
    let sustains = states.iter().all(|it| curing.contains(it));
    Ok((!states.is_empty()).then_some(Feedback { states, edges, sustains }))
}

/// Returns the nodes of the largest strongly connected component that has a cycle, in order.
fn largest_cycle(edges: &[(usize, usize)]) -> Vec<usize> {
    let reachable = |start: usize| {
        let (mut seen, mut open) = (BTreeSet::new(), vec![start]);
        while let Some(from) = open.pop() {
            open.extend(edges.iter().filter(|it| it.0 == from && seen.insert(it.1)).map(|it| it.1));
        }
        seen
    };
    let component = |&(start, _): &(usize, usize)| {
        Vec::from_iter(reachable(start).into_iter().filter(|it| reachable(*it).contains(&start)))
    };
    edges.iter().map(component).max_by_key(Vec::len).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cycle_excludes_its_causes_and_its_effects() {
        assert_eq!(largest_cycle(&[(0, 1), (1, 2), (2, 3), (3, 1), (3, 4)]), [1, 2, 3]);
        assert!(largest_cycle(&[(0, 1), (1, 2), (0, 2)]).is_empty());
    }
}
