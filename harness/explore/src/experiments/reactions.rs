//! Finds what the cluster did by itself, and without which an outage is absent or much smaller.
//!
//! Such a reaction is no step, so no removal tests it. No record links it to the load that it brings
//! either: new nodes let pending pods start, and those overload the apiservers. One run suppresses
//! each kind of reaction that the story still lacks.

use super::Experiments;
use super::failure::{Failure, shrinks_in};
use super::findings::Findings;
use super::variant::{share_switch, suppress};
use crate::runs::RunSummary;
use harness_scenario::lists::distinct;
use harness_scenario::outcome::StateKind;

/// The states that are actions of the cluster. `variant` must be able to suppress each.
const REACTIONS: [StateKind; 5] = [
    StateKind::NodeAdded,
    StateKind::NodeRecreated,
    StateKind::Autoscaled,
    StateKind::ProbeKills,
    StateKind::Retrying,
];
/// The number of reactions that are suppressed for one outage. Each costs a run.
const CANDIDATES_MAX: usize = 4;

/// Adds the reactions that a failure needs.
pub(super) fn add(
    on: &Experiments,
    failure: &Failure,
    findings: &mut Findings,
) -> Result<(), String> {
    let states = on.states();
    let mut candidates: Vec<usize> = Vec::new();
    for kind in REACTIONS {
        for (n, state) in states.iter().enumerate().filter(|(_, state)| state.kind == kind) {
            let is_same = |other: usize| share_switch(state, &states[other]);
            if state.start < failure.window.end
                && !findings.states().chain(candidates.iter().copied()).any(is_same)
            {
                candidates.push(n);
            }
        }
    }
    for n in candidates.into_iter().take(CANDIDATES_MAX) {
        let state = &states[n];
        let Some(without) = suppress(on, state)? else { continue };
        let is_suppressed = shrinks_in(on, &without, state, &(state.start..on.base.ended()));
        if is_suppressed
            && on.runs.is_conclusive(&without)
            && let Some(effect) = effect(on, failure, &without)
        {
            let same = states.iter().filter(|other| share_switch(state, other));
            let subjects = distinct(same.map(|other| &*other.subject));
            let text = format!("{}, without which {effect}", state.describe_with(&subjects[1..]));
            findings.add_reaction(on, failure, n, text, &without);
        }
    }
    Ok(())
}

/// Says how the run without a reaction differs, if it is clearly better.
fn effect(on: &Experiments, failure: &Failure, without: &RunSummary) -> Option<String> {
    let outage = failure.outage?;
    // Failures that only come later are not prevented.
    if !failure.halves_in(on, without, &(failure.window.start..on.base.ended())) {
        return None;
    }
    let recurs = failure.focus.as_ref().is_some_and(|focus| focus.period_in(without).is_some());
    Some(match without.remaining_of(outage) {
        None if !recurs => format!("{} does not happen in this run", failure.name),
        _ => "less than half as many requests fail in this run".to_owned(),
    })
}
