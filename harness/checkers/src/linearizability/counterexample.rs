//! Finds the shortest prefix of a history that no order explains.
//!
//! Every prefix of a linearizable history is linearizable, so a bisection with one search per step
//! finds it.

use harness_histories::search::SearchOutcome;

use super::Counterexample;
use super::evidence;
use super::history::{Operation, Outcome};
use super::specification::search;

/// Returns the counterexample of a part of a history that has no order. A prefix that exceeds the
/// budget counts as linearizable, so the counterexample can be longer than necessary.
pub(super) fn shortest_counterexample(part: &[&Operation], budget: u64) -> Counterexample {
    let mut left = budget;
    let mut ends: Vec<u64> = part.iter().filter_map(|one| Some(one.returned()?.order)).collect();
    ends.sort_unstable();
    let (mut explained, mut impossible) = (0, ends.len());
    while explained + 1 < impossible {
        let middle = explained + (impossible - explained) / 2;
        let prefix = until(part, ends[middle - 1]);
        match search(&Vec::from_iter(&prefix), &mut left) {
            SearchOutcome::NoOrder { .. } => impossible = middle,
            SearchOutcome::Order | SearchOutcome::OutOfBudget => explained = middle,
        }
    }
    let end = ends[impossible - 1];
    let is_last = |one: &&&Operation| one.returned().is_some_and(|moment| moment.order == end);
    let operation = (*part.iter().find(is_last).expect("an answer ends there")).clone();
    let mut calls = evidence::shrink(until(part, end), budget);
    calls.remove(&operation.called.order);
    let before = part.iter().copied().filter(|other| calls.contains(&other.called.order));
    let mut before: Vec<Operation> = before.cloned().collect();
    before.sort_by_key(|other| other.called);
    Counterexample { operation, before, explained }
}

/// Returns the history as it was known right after the answer at `end`: operations that returned
/// later have an unknown outcome.
fn until(part: &[&Operation], end: u64) -> Vec<Operation> {
    let begun = part.iter().filter(|operation| operation.called.order < end);
    let known = |operation: &&Operation| {
        let mut operation = (*operation).clone();
        if operation.returned().is_some_and(|moment| moment.order > end) {
            operation.outcome = Outcome::Unknown;
        }
        operation
    };
    begun.map(known).collect()
}
