//! Relates the entries of a timeline to each other and to an outage. All results are indexes of the timeline.

use crate::runs::RunSummary;
use harness_scenario::Scenario;
use harness_scenario::internal::Calls;
use harness_scenario::outcome::event_kind as kinds;
use harness_scenario::outcome::{Link, OutagePeriod, StepOutcome, TimelineEntry};

/// Whether an entry is about something that the journeys of an outage need, or about no single service.
pub fn concerns(
    scenario: &Scenario,
    calls: &Calls,
    steps: &[StepOutcome],
    entry: &TimelineEntry,
    outage: &OutagePeriod,
) -> bool {
    let services = match entry.step.and_then(|n| steps.get(n)?.action_in(scenario)) {
        Some(action) => calls.services_of_action(action),
        // The controller of Endpoints reports only its first failure, whichever service that has.
        None if entry.kind == kinds::ENDPOINTS_UPDATE_FAILED => Vec::new(),
        None => match entry.field("replacements") {
            Some(pods) => pods.split(' ').filter_map(|pod| calls.service_of_pod(pod)).collect(),
            None => Vec::from_iter(calls.service_of_event(entry)),
        },
    };
    outage.journeys.iter().any(|journey| calls.can_reach(&services, &journey.name))
}

/// Returns the events that report the states behind the failed requests of an outage, in order of time.
pub fn trace_back(outage: &OutagePeriod) -> Vec<usize> {
    let links = outage.account.iter().flat_map(|it| &it.chains).flat_map(|chain| &chain.links);
    let all = std::collections::BTreeSet::from_iter(
        links.filter(|it| it.step.is_none()).filter_map(|it| it.entry),
    );
    all.into_iter().collect()
}

/// Returns an entry as a link.
pub(super) fn link_of(run: &RunSummary, n: usize) -> Link {
    let TimelineEntry { at, kind, step, .. } = &run.timeline[n];
    Link { at: *at, kind: kind.clone(), text: String::new(), entry: Some(n), step: *step }
}

/// Whether a real program changes a service of an outage, or deletes something that any service may need.
pub(super) fn is_relevant_write(
    scenario: &Scenario,
    calls: &Calls,
    entry: &TimelineEntry,
    outage: &OutagePeriod,
) -> bool {
    entry.kind == kinds::PROGRAM_WROTE
        && (calls.service_of_event(entry).is_some() || entry.field("method") == Some("DELETE"))
        && concerns(scenario, calls, &[], entry, outage)
}

/// Returns the entries that announce the step `n`. A rule has one for each action.
pub(super) fn announcements(run: &RunSummary, n: usize) -> impl Iterator<Item = usize> {
    let is_own = move |entry: &usize| {
        let entry = &run.timeline[*entry];
        entry.step == Some(n) && entry.kind.strip_prefix("step.") == Some(&run.steps[n].action)
    };
    (0..run.timeline.len()).filter(is_own)
}

/// Returns the first of them.
pub(super) fn announcement(run: &RunSummary, n: usize) -> Option<usize> {
    announcements(run, n).next()
}

/// Returns the steps that came early enough to have caused an outage.
pub(super) fn steps_before(
    scenario: &Scenario,
    run: &RunSummary,
    outage: &OutagePeriod,
) -> Vec<usize> {
    let decided = outage.decided_at(scenario);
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
