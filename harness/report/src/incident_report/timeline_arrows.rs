//! The arrows between timeline entries.
//!
//! An arrow joins two entries if the recorded states lead from one to the other, as in the story. Other arrows lead
//! from the evidence of a symptom to the step that an operator took. No arrow leaves a step that the explanation of the
//! run has found to be no cause.

use std::collections::BTreeMap;

use super::{Report, cause_text};
use harness_explore::counterfactual::removal::planned;
use harness_scenario::outcome::{EventKind, StepOutcome, TimelineEntry};
use harness_scenario::{Outcome, Symptom};

/// An arrow between two timeline entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CausalLink {
    /// The index of the earlier entry.
    pub from: usize,
    /// The index of the later entry.
    pub to: usize,
    /// Whether the earlier entry is evidence for an operator, and not a cause.
    pub is_evidence: bool,
    /// Whether a change of one factor prevents the outage and removes the kind of the later entry.
    pub necessary: bool,
}

/// Returns the arrows of a run, ordered by the later entry.
pub fn causal_links(report: &Report) -> Vec<CausalLink> {
    let outcome = report.outcome;
    let chain = chain_entries(outcome);
    let mut links: Vec<CausalLink> = Vec::new();
    let mut add = |from: usize, to: usize, is_evidence: bool| {
        let necessary = is_necessary(report, &outcome.timeline[to]);
        if links.iter().all(|link| (link.from, link.to) != (from, to)) {
            links.push(CausalLink { from, to, is_evidence, necessary });
        }
    };
    let recorded =
        outcome.accounts.iter().flat_map(|it| &it.chains).flat_map(|it| it.entry_arrows());
    for (from, to) in recorded.filter(|(_, to)| *to < outcome.timeline.len()) {
        let step = outcome.timeline[from].announced_step(report.scenario, &outcome.steps);
        if !step.is_some_and(|(_, step)| is_ruled_out(report, step)) {
            add(from, to, false);
        }
    }
    for (n, step) in outcome.steps.iter().enumerate() {
        let reactive = step.taken && !step.seen.is_empty();
        let Some(to) = announcement(outcome, n).filter(|_| reactive) else { continue };
        for from in evidence(outcome, &chain, step, to) {
            add(from, to, true);
        }
    }
    links.sort_by_key(|link| (link.to, link.from));
    links
}

/// Returns the indexes of the timeline entries in the causal chain, in order.
pub fn chain_entries(outcome: &Outcome) -> Vec<usize> {
    let place = |link: &TimelineEntry| {
        // The timeline has another text for a repeated fault.
        let is_of_step = |entry: &TimelineEntry| {
            link.step.is_some() && (entry.step, &entry.kind) == (link.step, &link.kind)
        };
        let entries = || outcome.timeline.iter();
        entries()
            .position(|entry| entry.is_same_event(link))
            .or_else(|| entries().position(is_of_step))
    };
    let mut links: Vec<usize> = outcome.causal_chain.iter().filter_map(place).collect();
    links.sort_unstable();
    links.dedup();
    links
}

/// Returns the entry that announces step `n`.
pub fn announcement(outcome: &Outcome, n: usize) -> Option<usize> {
    let kind = format!("step.{}", outcome.steps[n].action);
    let is_announcement = |entry: &TimelineEntry| {
        // The kind of a report ends with the symptom: `step.report.mesh-stale`.
        let rest = entry.kind.strip_prefix(&kind);
        entry.step == Some(n) && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    outcome.timeline.iter().position(is_announcement)
}

/// Returns the entries that show the evidence of a step: a link of the causal chain if there is
/// one, else the entries about the subjects of the evidence, else the latest.
fn evidence(outcome: &Outcome, chain: &[usize], step: &StepOutcome, to: usize) -> Vec<usize> {
    let symptom = step.symptom.as_deref();
    let shows_symptom = |n: &usize| {
        let kind = EventKind::find(&outcome.timeline[*n].kind);
        symptom.is_some() && kind.and_then(|kind| kind.symptom).map(Symptom::name) == symptom
    };
    let signs: Vec<usize> = (0..to).filter(shows_symptom).collect();
    if let Some(link) = signs.iter().rev().find(|n| chain.contains(n)) {
        return vec![*link];
    }
    let observed: Vec<&String> = step.subjects.iter().flatten().collect();
    let is_observed = |name: &str| observed.iter().any(|subject| *subject == name);
    let mut found: BTreeMap<(&str, Vec<&str>), usize> = BTreeMap::new();
    for n in signs.iter().copied() {
        let entry = &outcome.timeline[n];
        let subjects: Vec<&str> = entry.subjects().collect();
        if is_observed(&entry.machine) || subjects.iter().any(|subject| is_observed(subject)) {
            // The latest of repeated entries counts.
            found.insert((&entry.kind, subjects), n);
        }
    }
    match found.is_empty() {
        true => signs.last().copied().into_iter().collect(),
        false => found.into_values().collect(),
    }
}

/// Returns whether runs have shown that neither a step nor its factor is a cause.
fn is_ruled_out(report: &Report, step: &StepOutcome) -> bool {
    let found = cause_text::explanation(report).zip(planned(report.scenario, step));
    found.is_some_and(|(found, step)| {
        let mut of_factor =
            found.but_for.iter().filter(|one| Some(&one.factor) == step.factor.as_ref());
        found.removal_of(step).is_some_and(|own| !found.is_cause(own))
            && !of_factor.any(|one| found.is_cause(one))
    })
}

/// Returns whether the removal of a cause removes this kind of entry.
fn is_necessary(report: &Report, to: &TimelineEntry) -> bool {
    cause_text::explanation(report).is_some_and(|found| {
        found.changes().any(|one| found.is_cause(one) && one.gone.contains(&to.kind))
    })
}
