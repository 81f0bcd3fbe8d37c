//! The arrows between timeline entries.
//!
//! An arrow joins two entries if the story leads from one to the other. Other arrows lead from the evidence of a
//! symptom to the step that an operator took.

use std::collections::BTreeMap;

use super::{Report, cause_text};
use crate::storyline;
use harness_explore::story::{Line, LineKind, summarize};
use harness_scenario::causes::{Records, announcements};
use harness_scenario::outcome::{Chain, EventKind, Link, StepOutcome, TimelineEntry};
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
    let story = story_chain(report);
    let chain = Vec::from_iter(story.links.iter().filter_map(|it| it.entry));
    let mut links: Vec<CausalLink> = Vec::new();
    let mut add = |from: usize, to: usize, is_evidence: bool| {
        let necessary = is_necessary(report, &outcome.timeline[to]);
        if links.iter().all(|link| (link.from, link.to) != (from, to)) {
            links.push(CausalLink { from, to, is_evidence, necessary });
        }
    };
    for (from, to) in story.entry_arrows() {
        add(from, to, false);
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

/// Returns the story with a timeline entry in place of each step and state that has one.
pub fn story_chain(report: &Report) -> Chain {
    let Report { scenario, outcome, .. } = report;
    let run = &summarize(scenario, outcome);
    let lines = storyline::lines(scenario, run, cause_text::explanation(report));
    let links =
        lines.iter().map(|it| Link { entry: entry_of(run.records(), it), ..Link::default() });
    Chain { links: links.collect(), arrows: storyline::links(&lines), ..Chain::default() }
}

fn entry_of(run: Records, line: &Line) -> Option<usize> {
    match line.kind {
        LineKind::Step | LineKind::InForce => run.announcement(line.step?),
        LineKind::State => run.report_of(line.state?),
        _ => None,
    }
}

/// Returns the entry that announces step `n`.
pub fn announcement(outcome: &Outcome, n: usize) -> Option<usize> {
    announcements(&outcome.timeline, &outcome.steps, n).next()
}

/// Returns the entries that show the evidence of a step: a line of the story if there is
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

/// Returns whether the removal of a cause removes this kind of entry.
fn is_necessary(report: &Report, to: &TimelineEntry) -> bool {
    cause_text::explanation(report).is_some_and(|found| {
        found.changes().any(|one| found.is_cause(one) && one.gone.contains(&to.kind))
    })
}
