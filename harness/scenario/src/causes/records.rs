//! The records of a run, and the timeline entries that report its steps and states.

use crate::Outcome;
use crate::outcome::{ActSpan, Link, OutagePeriod, State, StepOutcome, TimelineEntry};

/// What a graph is built from. An outcome and the cached summary of a run both have it.
#[derive(Clone, Copy)]
pub struct Records<'a> {
    /// The acts, in order.
    pub acts: &'a [ActSpan],
    /// The steps that were due.
    pub steps: &'a [StepOutcome],
    /// The relevant events, in order of time.
    pub timeline: &'a [TimelineEntry],
    /// `None` if an earlier release stored the run.
    pub states: Option<&'a [State]>,
    /// The outages with the largest loss first, or else the degradation.
    pub outages: &'a [OutagePeriod],
    /// Whether a checker found a violation.
    pub has_violation: bool,
}

/// Returns the entries that announce the step `n`. A rule has one for each action.
pub fn announcements<'a>(
    timeline: &'a [TimelineEntry],
    steps: &'a [StepOutcome],
    n: usize,
) -> impl Iterator<Item = usize> + use<'a> {
    let is_own = move |entry: &TimelineEntry| {
        // The kind of a report ends with the symptom: `step.report.mesh-stale`.
        let rest = || entry.kind.strip_prefix("step.")?.strip_prefix(&steps.get(n)?.action);
        entry.step == Some(n) && rest().is_some_and(|it| it.is_empty() || it.starts_with('.'))
    };
    (0..timeline.len()).filter(move |entry| is_own(&timeline[*entry]))
}

impl<'a> Records<'a> {
    /// Returns the records of an outcome that has these outages.
    pub fn of(outcome: &'a Outcome, outages: &'a [OutagePeriod]) -> Self {
        Records {
            acts: &outcome.acts,
            steps: &outcome.steps,
            timeline: &outcome.timeline,
            states: outcome.states.as_deref(),
            outages,
            has_violation: !outcome.violations.is_empty(),
        }
    }

    /// Returns the two largest outages in order of time, or else the degradation.
    pub fn told_outages(self) -> Vec<&'a OutagePeriod> {
        let mut largest = Vec::from_iter(self.outages.iter().take(2));
        largest.sort_by_key(|outage| outage.start);
        largest
    }

    /// Returns the entry `n` as a link.
    pub fn link(self, n: usize) -> Link {
        let TimelineEntry { at, kind, step, .. } = &self.timeline[n];
        Link { at: *at, kind: kind.clone(), entry: Some(n), step: *step, ..Link::default() }
    }

    /// Returns the first entry that announces the step `n`.
    pub fn announcement(self, n: usize) -> Option<usize> {
        announcements(self.timeline, self.steps, n).next()
    }

    /// Returns the entry that reports the state `n`.
    pub fn report_of(self, n: usize) -> Option<usize> {
        let accounts = self.outages.iter().filter_map(|it| it.account.as_ref());
        let links = accounts.flat_map(|it| &it.chains).flat_map(|it| &it.links);
        let entry = links.filter(|it| it.state == Some(n)).find_map(|it| it.entry);
        entry.filter(|it| *it < self.timeline.len()).or_else(|| {
            let state = self.states?.get(n)?;
            self.timeline.iter().position(|it| it.kind == state.kind.name() && it.at == state.start)
        })
    }

    /// Returns the entries of the steps with an effect that were decided before a time.
    pub fn steps_before(self, decided: f64) -> Vec<usize> {
        let Records { steps, timeline, .. } = self;
        if steps.is_empty() {
            // The outcomes of the first releases have their steps only on the timeline.
            let is_early = |it: &TimelineEntry| it.kind.starts_with("step.") && it.at < decided;
            return (0..timeline.len()).filter(|n| is_early(&timeline[*n])).collect();
        }
        let is_early =
            |n: &usize| steps[*n].result.may_matter() && steps[*n].decided_at() < decided;
        let mut all: Vec<usize> =
            (0..steps.len()).filter(is_early).filter_map(|n| self.announcement(n)).collect();
        all.sort_unstable();
        all
    }
}
