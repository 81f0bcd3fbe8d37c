//! Finds what the cluster did by itself, and without which an outage is absent or much smaller.
//!
//! Such a reaction is no step, so no removal tests it. No record links it to the load that it brings
//! either: new nodes let pending pods start, and those overload the apiservers. One run suppresses
//! each kind of reaction that the story still lacks.

use std::sync::Arc;

use toml::{Table, Value};

use super::failure::{Failure, shrinks_in};
use super::findings::Findings;
use super::{Experiments, variant};
use crate::runs::{Extent, RunQuery, RunSummary};
use harness_scenario::Scenario;
use harness_scenario::lists::distinct;
use harness_scenario::outcome::{State, StateKind};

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

fn share_switch(one: &State, other: &State) -> bool {
    variant::share_switch(one, other)
        || (one.kind == other.kind
            && matches!(one.kind, StateKind::NodeAdded | StateKind::NodeRecreated))
}

fn suppress(on: &Experiments, state: &State) -> Result<Option<Arc<RunSummary>>, String> {
    let Scenario { name, found_by, source, manifests, .. } = &on.scenario;
    let mut file: Table = source.parse().map_err(|error| format!("{found_by}: {error}"))?;
    let nodes = file.get_mut("nodes").and_then(Value::as_table_mut);
    match (state.kind, nodes) {
        (StateKind::NodeAdded, Some(nodes)) => nodes.insert("spare".to_owned(), "0".into()),
        (StateKind::NodeRecreated, Some(nodes)) => {
            nodes.insert("repair-after".to_owned(), "none".into())
        }
        (StateKind::Autoscaled, _) => {
            let others = manifests.objects.iter().filter(|object| {
                object["kind"] != "HorizontalPodAutoscaler"
                    || object["spec"]["scaleTargetRef"]["name"] != *state.subject
            });
            let text = String::from_iter(others.map(|object| format!("---\n{object}\n")));
            file.insert("manifests".to_owned(), text.into())
        }
        _ => return variant::suppress(on, state),
    };
    let what = format!("suppressing {} of {}", state.kind.name(), state.subject);
    let Ok(scenario) = Scenario::parse(name, found_by, &file.to_string()) else {
        on.runs.record_impossible(&what);
        return Ok(None);
    };
    let query = RunQuery::new(on.base.key.settings.clone(), on.base.seed, Extent::FullRun);
    on.runs.execute_variant(&what, scenario, query).map(Some)
}
