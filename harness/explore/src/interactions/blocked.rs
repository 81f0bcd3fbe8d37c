//! Finds the drains and rollouts that can never finish.
//!
//! They may lose no request, so they are no suspects. Each operation that outlasts the window is followed until it
//! ends or gives up.

use harness_scenario::lists::distinct;
use harness_scenario::outcome::StepResult;
use harness_scenario::outcome::event_kind::DRAIN_BLOCKED;
use harness_scenario::{Action, ChangeAction};

use super::candidates::Candidate;
use super::check::Status;
use super::confirmation::Confirmation;
use super::fixes::Workload;
use super::result::Threshold;
use super::roles;
use super::runner::Experiment;
use super::screening::Screening;
use super::search::SearchError;
use super::stage::Stage;
use crate::runs::RunSummary;

/// Adds a finding for each blocked operation. Drains that wait for the same services share one.
pub(super) fn confirm(
    confirmation: &mut Confirmation<'_, '_>,
    screening: &Screening,
) -> Result<(), SearchError> {
    let stage = confirmation.stage;
    for (n, single) in screening.singles.iter().enumerate() {
        let candidate = &single.candidate;
        let run = &screening.rows[&[Some(n), None]];
        if !is_open(candidate, run) {
            continue;
        }
        let services = protected_services(stage, run);
        let known = confirmation.found.weaknesses.iter_mut().find(|weakness| {
            weakness.case.blocked.is_some()
                && weakness.candidates[0].disruption == candidate.disruption
                && !services.is_empty()
                && services.iter().all(|service| weakness.services.contains(service))
        });
        if let Some(known) = known {
            known.similar.push(candidate.name());
            continue;
        }
        let aimed = services.iter().map(|service| roles::aim(stage, candidate, service));
        for candidate in distinct(aimed.chain([candidate.clone()])) {
            if add_if_blocked(confirmation, candidate, &services)? {
                break;
            }
        }
    }
    Ok(())
}

/// Whether a candidate is a drain or a rollout that has not finished within the window.
fn is_open(candidate: &Candidate, run: &RunSummary) -> bool {
    let action = &candidate.steps[0].1;
    let is_operation = matches!(
        action,
        Action::Deploy { .. }
            | Action::Change(ChangeAction::Drain(_) | ChangeAction::UpgradeNodes(..))
    );
    let mut own = run.steps.iter().filter(|step| step.keyword() == action.keyword());
    is_operation
        && own.any(|step| matches!(step.result, StepResult::Unfinished | StepResult::Failed))
}

/// Returns the services for whose disruption budgets a drain has waited.
fn protected_services(stage: &Stage, run: &RunSummary) -> Vec<String> {
    let waits = run.timeline.iter().filter(|entry| entry.kind == DRAIN_BLOCKED);
    let budgets = Vec::from_iter(waits.filter_map(|entry| entry.field("budget")));
    let manifests = &stage.scenario.manifests;
    let mut services = Vec::new();
    for workload in
        manifests.workloads.iter().filter_map(|own| Workload::of(manifests, &own.service))
    {
        let mut names = workload.budgets().filter_map(|budget| budget["metadata"]["name"].as_str());
        if names.any(|name| budgets.contains(&name)) {
            services.push(workload.installed.service.clone());
        }
    }
    services
}

fn add_if_blocked(
    confirmation: &mut Confirmation<'_, '_>,
    candidate: Candidate,
    services: &[String],
) -> Result<bool, SearchError> {
    let runner = confirmation.runner;
    let threshold = Threshold::above(0.0, runner.options.min_excess);
    let experiment = Experiment { stage: confirmation.stage, candidates: &[candidate], threshold };
    let mut sample = runner.probe("finishing an operation", experiment)?;
    runner.finish(experiment, &mut sample)?;
    let Some(why) = sample.blocked else { return Ok(false) };

    let mut weakness = confirmation.weakness(experiment, None)?;
    let weaknesses = &mut confirmation.found.weaknesses;
    // The same operation may lose requests, too.
    if let Some(n) = weaknesses.iter().position(|known| known.case.title == weakness.case.title) {
        weakness = weaknesses.remove(n);
    }
    if let Some(base) = confirmation.base
        && !base.blocks(runner, &weakness.case)?
    {
        weakness.status = Some(Status::New);
    }
    weakness.services = distinct(weakness.services.iter().chain(services).cloned());
    weakness.case.blocked = Some(why);
    weaknesses.push(weakness);
    Ok(true)
}
