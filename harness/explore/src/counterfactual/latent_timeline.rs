//! Finds the latent conditions of a run: when each started, had its first effect and was noticed.
//!
//! The timeline alone shows an order of events. An event counts as a tested effect of a step only if
//! the run without the step lacks it. Conditions that ended without an effect and without being
//! noticed are left out. [`super::latent_kind`] assigns timeline entries to conditions.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::latent_kind::LatentKind;
use crate::runs::RunSummary;
use harness_scenario::Scenario;
use harness_scenario::outcome::event_kind::ETCD_LEADER;
use harness_scenario::outcome::{StepOutcome, TimelineEntry};

/// A latent condition of a run. Times are seconds from the scenario's zero.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LatentCondition {
    /// The timeline entry that started it.
    pub what: String,
    /// The actor of that entry.
    pub on: String,
    /// When it started.
    #[serde(rename = "armed")]
    pub since: f64,
    /// Whether a run without its step has tested `revealed`.
    #[serde(default)]
    pub tested: bool,
    /// Its first effect or, if that is untested, the first event that may be one.
    #[serde(rename = "showed")]
    pub revealed: Option<(f64, String)>,
    /// The first evidence that an operator observed.
    pub noticed: Option<(f64, String)>,
    /// Its end; none if it lasted until the end of the run.
    pub ended: Option<(f64, String)>,
}

impl LatentCondition {
    /// Returns the word for [`LatentCondition::revealed`]: `effect` only if it was tested.
    pub fn relation(&self) -> &'static str {
        if self.tested { "effect" } else { "followed by" }
    }
}

/// The runs without a step.
pub(super) struct Removal {
    /// The run without it alone, and those without a set of redundant causes that contains it.
    pub rows: Vec<Arc<RunSummary>>,
    /// Whether the step changes the severity or the lost time.
    pub changes_outcome: bool,
}

/// How far an event can move between two runs and still be the same, in seconds.
const SHIFT_MAX: f64 = 30.0;

impl Removal {
    /// Returns whether a run without the step lacks an entry.
    fn prevents(&self, entry: &TimelineEntry) -> bool {
        let is_same = |other: &TimelineEntry| {
            other.kind == entry.kind
                && other.field("journey") == entry.field("journey")
                && (other.at - entry.at).abs() <= SHIFT_MAX
        };
        self.rows.iter().any(|row| !row.timeline.iter().any(is_same))
    }
}

/// The end of a condition with a limited duration.
const EXPIRED: &str = "its duration ended";

/// Returns the latent conditions of a run that ended at `until`, in the order of their start.
pub fn latent_conditions(
    scenario: &Scenario,
    timeline: &[TimelineEntry],
    steps: &[StepOutcome],
    until: f64,
) -> Vec<LatentCondition> {
    let run = Run { scenario, timeline, steps, until, removals: &[] };
    (0..timeline.len()).filter_map(|n| run.track(n)).collect()
}

/// As [`latent_conditions`], with the runs without each of the steps of `base`.
pub(super) fn tested_latent_conditions(
    scenario: &Scenario,
    base: &RunSummary,
    removals: &[Option<Removal>],
) -> Vec<LatentCondition> {
    let (timeline, steps) = (&base.timeline, &base.steps);
    let run = Run { scenario, timeline, steps, until: base.ended(), removals };
    (0..timeline.len()).filter_map(|n| run.track(n)).collect()
}

struct Run<'a> {
    scenario: &'a Scenario,
    timeline: &'a [TimelineEntry],
    steps: &'a [StepOutcome],
    until: f64,
    /// By the index of the step.
    removals: &'a [Option<Removal>],
}

impl Run<'_> {
    /// Follows the condition that entry `n` starts, if any.
    fn track(&self, n: usize) -> Option<LatentCondition> {
        let entry = &self.timeline[n];
        let kind = LatentKind::from_entry(entry, entry.announced_step(self.scenario, self.steps))?;
        let removal = entry.step.and_then(|step| self.removals.get(step)?.as_ref());
        let expires = kind.duration().map(|duration| entry.at + duration.as_secs_f64());
        let expires = expires.filter(|end| *end <= self.until);
        let mut ended = expires.map(|end| (end, EXPIRED.to_owned()));
        let (mut active, mut revealed, mut reported) = (kind.clone(), None, None);
        for (m, later) in self.timeline.iter().enumerate().skip(n + 1) {
            if ended.as_ref().is_some_and(|(end, _)| later.at > *end) {
                break;
            }
            if active.apply_and_check_end(later, later.announced_step(self.scenario, self.steps)) {
                ended = Some((later.at, later.text.clone()));
                break;
            }
            if revealed.is_none()
                && active.is_revealed_by(later, leader(&self.timeline[..m]))
                && removal.is_none_or(|removal| removal.prevents(later))
            {
                revealed = Some((later.at, later.text.clone()));
                reported = report(later);
            }
        }
        let end = ended.as_ref().map_or(f64::INFINITY, |(end, _)| *end);
        let mut due =
            self.steps.iter().filter(|step| (entry.at..=end).contains(&step.decided_at()));
        let seen = |step: &StepOutcome| {
            let is_revealed = revealed.as_ref().is_some_and(|(at, _)| *at <= step.decided_at());
            let mut evidence = step.evidence();
            let (text, _) =
                evidence.find(|(_, about)| kind.matches_evidence(about, is_revealed))?;
            Some((step.decided_at(), format!("{}: {text}", step.actor)))
        };
        let noticed = reported.or_else(|| due.find_map(seen));
        let is_harmless = removal.is_some_and(|removal| !removal.changes_outcome);
        if revealed.is_none() && (is_harmless || (ended.is_some() && noticed.is_none())) {
            return None;
        }
        let (what, on) = (entry.text.clone(), entry.actor.clone());
        let (since, tested) = (entry.at, removal.is_some());
        Some(LatentCondition { what, on, since, tested, revealed, noticed, ended })
    }
}

/// Returns what an operator reports, if an entry is a report.
fn report(entry: &TimelineEntry) -> Option<(f64, String)> {
    let text = entry.because.first().unwrap_or(&entry.text);
    let is_report = entry.kind.starts_with("step.report.");
    is_report.then(|| (entry.at, format!("{}: {text}", entry.actor)))
}

/// Returns the machine of etcd's leader after these entries, if one names it.
fn leader(timeline: &[TimelineEntry]) -> Option<&str> {
    timeline.iter().rev().find(|entry| entry.kind == ETCD_LEADER)?.field("member")
}

#[cfg(test)]
mod tests;
