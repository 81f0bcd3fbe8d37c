//! Follows the failed requests of an outage back through the timeline.
//!
//! The reason and the place of the failure select the last event, and the table of event kinds each
//! earlier one. All results are indexes of the timeline.

use crate::runs::RunSummary;
use harness_scenario::outcome::event_kind::{self as kinds, Tone};
use harness_scenario::outcome::{
    EventKind, Failure, FailurePlace, FailureReason, OutagePeriod, StepOutcome, TimelineEntry,
};
use harness_scenario::platform::Role;
use harness_scenario::{Action, Calls, ChangeAction, Scenario};

/// An untested story names all earlier steps if there are at most so many.
const STEPS_MAX: usize = 3;
/// The number of writes of real programs in a chain.
const WRITES_MAX: usize = 2;

/// The events in a service that can fail its requests.
const IN_A_POD: [&str; 3] = [kinds::API_FORGOTTEN, kinds::POD_OUT_OF_MEMORY, kinds::POD_OVERLOADED];
/// The events that can leave a service without a reachable pod, the most direct first.
const ON_THE_WAY: [&str; 13] = [
    kinds::NAMER_FAILED,
    kinds::POD_PULL_FAILED,
    kinds::POD_UNHEALTHY,
    kinds::PROGRAM_EXITED,
    kinds::POD_OUT_OF_MEMORY,
    kinds::POD_PENDING,
    kinds::POD_PREEMPTED,
    kinds::POD_MOUNT_FAILED,
    kinds::NAMER_FROZEN,
    kinds::ENDPOINTS_UPDATE_FAILED,
    kinds::NODE_RECREATED,
    kinds::NODE_EVICTED,
    kinds::NODE_LOST,
];
const IN_THE_CONTROL_PLANE: [&str; 5] = [
    kinds::APISERVER_FAILED,
    kinds::APISERVER_OVERLOADED,
    kinds::WEBHOOK_FAILED,
    kinds::APISERVER_TIMEOUT,
    kinds::PROCESS_CRASHED,
];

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

/// Whether an entry can lead to a later one: by their kinds, and by their services or resources.
pub fn can_lead_to(
    scenario: &Scenario,
    calls: &Calls,
    steps: &[StepOutcome],
    from: &TimelineEntry,
    to: &TimelineEntry,
) -> bool {
    if !EventKind::find(&from.kind).is_some_and(|kind| kind.causes.contains(&to.kind.as_str())) {
        return false;
    }
    let has_role =
        |role| from.service().is_some_and(|it| scenario.platform.profile(it).role == role);
    match from.announced_step(scenario, steps) {
        Some((Action::Deploy { service, .. }, _)) => to.service() == Some(service),
        // A proxy fails on a service without pods.
        Some((Action::Scale { replicas, .. }, _)) => *replicas == 0,
        // The effects of other steps are failures of machines and of the control plane.
        Some((
            Action::Object(_)
            | Action::Rollback { .. }
            | Action::Change(ChangeAction::Surge { .. }),
            _,
        )) => false,
        Some((action @ Action::Fault(_), _)) if !calls.services_of_action(action).is_empty() => {
            false
        }
        // A fault without a duration, such as a lost connection, ends at once and has effects later.
        Some((Action::Fault(_), step)) => {
            step.ended.is_none_or(|end| to.at <= end || end - from.at < 1.0)
        }
        _ if from.kind == kinds::QUOTA_LOST => {
            from.field("client").is_some_and(|resource| to.needs_resource(resource))
        }
        _ if to.kind == kinds::POD_PULL_FAILED => from.service() == to.service(),
        _ if to.kind == kinds::DNS_FAILED => has_role(Role::Dns),
        _ if to.kind == kinds::WEBHOOK_FAILED => has_role(Role::Webhook),
        _ if [kinds::POD_UNHEALTHY, kinds::POD_OVERLOADED, kinds::POD_OUT_OF_MEMORY]
            .contains(&&*to.kind) =>
        {
            let services = calls.service_of_event(from).zip(calls.service_of_event(to));
            services.is_none_or(|(one, other)| calls.are_related(one, other))
        }
        _ => true,
    }
}

/// Returns the kinds of events that can lead to a failure, the most direct first.
fn direct_kinds(scenario: &Scenario, failure: &Failure) -> &'static [&'static str] {
    let is_service = scenario.services.iter().any(|service| service.name == failure.service);
    match (failure.reason, failure.place) {
        (FailureReason::NoName, _) => &[kinds::DNS_FAILED],
        (_, FailurePlace::Service) if is_service => &IN_A_POD,
        (_, FailurePlace::Service) => &IN_THE_CONTROL_PLANE,
        _ => &ON_THE_WAY,
    }
}

/// Returns the events that lead to the failed requests of an outage, in order of time.
pub fn trace_back(
    scenario: &Scenario,
    calls: &Calls,
    run: &RunSummary,
    outage: &OutagePeriod,
) -> Vec<usize> {
    let Some(failure) = &outage.failure else { return Vec::new() };
    let (timeline, decided) = (&run.timeline, outage.decided_at(scenario));
    let act =
        run.acts.iter().find(|act| act.end > outage.start as f64).map_or(f64::MIN, |act| act.start);
    let is_present = |entry: &TimelineEntry| {
        let kind = EventKind::find(&entry.kind).filter(|kind| kind.tone == Tone::Bad);
        entry.at < decided && kind.is_some_and(|kind| kind.is_lasting || entry.at >= act)
    };
    // A sidecar is a service of its own that runs in the pods of another.
    let pods = format!("{}-", failure.service);
    let is_sidecar = |name: &str| {
        let container = format!("/{name} ");
        timeline.iter().any(|it| it.actor.starts_with(&pods) && it.actor.contains(&container))
    };
    // The controller of Endpoints reports only its first failure, whichever service that has.
    let is_about = |entry: &TimelineEntry| {
        entry.kind == kinds::ENDPOINTS_UPDATE_FAILED
            || calls
                .service_of_event(entry)
                .is_none_or(|service| service == failure.service || is_sidecar(service))
    };
    let first_of = |kind: &&str| {
        timeline
            .iter()
            .position(|entry| entry.kind == *kind && is_present(entry) && is_about(entry))
    };
    let last = direct_kinds(scenario, failure).iter().find_map(first_of);
    let earlier = |to: &usize| {
        timeline[..*to].iter().rposition(|from| {
            is_present(from) && can_lead_to(scenario, calls, &run.steps, from, &timeline[*to])
        })
    };
    let mut chain: Vec<usize> = std::iter::successors(last, earlier).collect();
    let is_write = |n: &usize| {
        (act..decided).contains(&timeline[*n].at)
            && is_relevant_write(scenario, calls, &timeline[*n], outage)
    };
    chain.extend((0..timeline.len()).rev().filter(is_write).take(WRITES_MAX));
    chain.sort_unstable();
    chain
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

/// Selects from the steps `before` an outage those that are nearest to its `events`: the steps that can
/// lead to one of them, and else the last one before the first event; and the last one of the failing
/// service. Steps on services that its journeys do not need count only if there is no other.
pub(super) fn likely_steps(
    scenario: &Scenario,
    calls: &Calls,
    run: &RunSummary,
    outage: &OutagePeriod,
    before: &[usize],
    events: &[usize],
) -> Vec<usize> {
    let timeline = &run.timeline;
    let service = |n: usize| {
        let (action, _) = timeline[n].announced_step(scenario, &run.steps)?;
        Some(action.to_table().get("service")?.as_str()?.to_owned())
    };
    let leads = |n: &usize| {
        // The service of a failed update is only the one that happened to be first.
        let is_effect = |to: &usize| {
            to > n
                && timeline[*to].kind != kinds::ENDPOINTS_UPDATE_FAILED
                && can_lead_to(scenario, calls, &run.steps, &timeline[*n], &timeline[*to])
        };
        events.iter().any(is_effect)
    };
    let is_near =
        |n: &usize| leads(n) || concerns(scenario, calls, &run.steps, &timeline[*n], outage);
    let near: Vec<usize> = before.iter().copied().filter(is_near).collect();
    let before = if near.is_empty() { before } else { &near };
    if before.len() <= STEPS_MAX {
        return before.to_vec();
    }
    let mut steps: Vec<usize> =
        before.iter().copied().filter(leads).rev().take(STEPS_MAX).collect();
    let first = events.first().copied().unwrap_or(usize::MAX);
    if steps.iter().all(|n| *n > first) {
        let general = before.iter().rfind(|n| **n < first && service(**n).is_none());
        steps.extend(general.or(before.iter().rfind(|n| **n < first)));
    }
    let failing = outage.failure.as_ref().map(|failure| failure.service.clone());
    let own = before.iter().rfind(|n| failing.is_some() && service(**n) == failing);
    let act =
        run.acts.iter().find(|act| act.end > outage.start as f64).map_or(f64::MIN, |act| act.start);
    steps.extend(own.filter(|n| timeline[**n].at >= act && !steps.contains(n)));
    steps
}
