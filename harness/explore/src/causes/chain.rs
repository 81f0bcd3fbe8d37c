//! Finds the timeline entries that announce steps.

use crate::runs::RunSummary;
use harness_scenario::outcome::{Link, TimelineEntry};

/// Returns an entry as a link.
pub(crate) fn link_of(run: &RunSummary, n: usize) -> Link {
    let TimelineEntry { at, kind, step, .. } = &run.timeline[n];
    Link { at: *at, kind: kind.clone(), entry: Some(n), step: *step, ..Link::default() }
}

/// Returns the entries that announce the step `n`. A rule has one for each action.
pub(crate) fn announcements(run: &RunSummary, n: usize) -> impl Iterator<Item = usize> {
    let is_own = move |entry: &usize| {
        let entry = &run.timeline[*entry];
        entry.step == Some(n) && entry.kind.strip_prefix("step.") == Some(&run.steps[n].action)
    };
    (0..run.timeline.len()).filter(is_own)
}

/// Returns the first of them.
pub(crate) fn announcement(run: &RunSummary, n: usize) -> Option<usize> {
    announcements(run, n).next()
}

/// Returns the entries of the steps with an effect that were decided before a time.
pub(crate) fn steps_before(run: &RunSummary, decided: f64) -> Vec<usize> {
    if run.steps.is_empty() {
        // The outcomes of the first releases have their steps only on the timeline.
        let entries = run.timeline.iter().enumerate();
        let steps =
            entries.filter(|(_, entry)| entry.kind.starts_with("step.") && entry.at < decided);
        return steps.map(|(n, _)| n).collect();
    }
    let is_early =
        |n: &usize| run.steps[*n].result.may_matter() && run.steps[*n].decided_at() < decided;
    let mut all: Vec<usize> =
        (0..run.steps.len()).filter(is_early).filter_map(|n| announcement(run, n)).collect();
    all.sort_unstable();
    all
}
