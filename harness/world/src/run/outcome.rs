//! Makes the outcome of a run from the report of the simulator.

use std::sync::Arc;

use harness_checkers::Violation;
use harness_scenario::outcome::{self, Machine, RunRecord, StepOutcome};
use harness_scenario::{Calendar, Outcome, Request, RunError};
use harness_sim::{ComponentState, FaultReport, Report, StateChange};

use super::director;
use super::fault_ends::fault_ends;
use crate::cluster::downtimes;
use crate::programs;
use crate::record::{
    causal_chain, injected_faults, quota_pools, step_results, telemetry, timeline,
};
use crate::steps::runner;

/// A finished run before it becomes an [`Outcome`].
pub struct SimulatedRun {
    /// Acts and steps.
    pub state: director::DirectorState,
    /// The requests of the journeys.
    pub samples: Vec<outcome::Sample>,
    /// Violations that the checkers found.
    pub violations: Vec<Violation>,
    /// Factors whose level had no effect.
    pub irrelevant_factors: Vec<String>,
}

pub(super) fn build_outcome<T>(
    request: &Request,
    mut report: Report<Result<(T, Option<programs::Record>), RunError>>,
    finish: impl FnOnce(&Request, T, &[harness_sim::Event]) -> SimulatedRun,
) -> Result<Outcome, RunError> {
    let (run, record) = report.result.map_err(|mut error| {
        let (RunError::Failed(why) | RunError::CannotRun(why)) = &mut error;
        *why = causal_chain::with_first_failures(std::mem::take(why), &report.events);
        error
    })?;
    let SimulatedRun { mut state, samples, violations, irrelevant_factors } =
        finish(request, run, &report.events);
    let (mut real_programs, crashes) = record.map(|it| (it.programs, it.violations)).unzip();
    let violations = [crashes.unwrap_or_default(), violations].concat();
    let calendar = &request.scenario.calendar;
    let diverged = report.diverged.map(|step| step_of(step, calendar));
    injected_faults::add_ids(&mut report.events, &report.faults);
    // What follows the end of the scenario is the work of the final checks, and not of the system.
    let end =
        report.events.iter().position(|event| event.kind == outcome::event_kind::SCENARIO_ENDED);
    let events = &report.events[..end.map_or(report.events.len(), |n| n + 1)];
    let end = end.map_or(i64::MAX, |n| events[n].wall);
    let mut faults = report.faults;
    faults.retain(|fault| fault.wall.0 < end);
    faults.iter_mut().for_each(|fault| fault.wall.1 = fault.wall.1.filter(|at| *at < end));
    let records: Vec<_> =
        faults.iter().map(|one| fault(one, events, &state.steps, calendar)).collect();
    step_results::assign(&mut state.steps, events, &records, &request.scenario);
    runner::correct_results(&mut state.steps, events, &request.scenario);
    telemetry::finish_rollouts(&mut state.steps, &state.acts, &request.scenario);
    if let Some(programs) = real_programs.as_mut().filter(|it| !it.history.operations.is_empty()) {
        Arc::make_mut(&mut programs.history).fault_ends =
            fault_ends(&request.scenario, events, &state.steps, &faults, &report.state_changes);
    }
    let changes = report.state_changes.into_iter().filter(|change| change.wall < end);
    let mut outcome = Outcome::of(
        request,
        RunRecord {
            samples,
            timeline: timeline::timeline(&report.events, &state.steps, calendar),
            faults: records,
            machines: report.zones.into_iter().map(|(name, zone)| Machine { name, zone }).collect(),
            state_changes: changes.map(|change| state_change(change, calendar)).collect(),
            downtimes: state.downtimes,
            leftover_sockets: state.leftover_sockets,
            violations: violations.into_iter().map(violation).collect(),
            pools: quota_pools::Pools::stuck_after_acts(&report.events, &state.ends),
            acts: state.acts,
            digest: report.digest.0,
            sim_seconds: report.simulated.as_secs_f64(),
            digest_trace: report.digest_trace,
            diverged,
            steps: state.steps,
            irrelevant_factors,
            stopped: state.stopped,
        },
    );
    let mut unreported = Vec::new();
    if let Some(record) = telemetry::finish() {
        downtimes::align(&mut outcome.downtimes, &record.downtimes, &outcome.state_changes);
        outcome.classification.get_or_insert_default().downtimes.clone_from(&record.downtimes);
        unreported =
            crate::record::states::complete(&mut outcome, record, events, &request.scenario);
    }
    outcome.real_programs = real_programs;
    outcome.judge_gaps(|_| request.scenario.commands.allows_inconclusive);
    outcome.reasons.extend(causal_chain::failure_before_the_acts(events, &request.scenario));
    outcome.causal_chain =
        causal_chain::causal_chain(events, &faults, &outcome, &request.scenario, unreported);
    Ok(outcome)
}

fn state_change(change: StateChange, calendar: &Calendar) -> outcome::StateChange {
    let state = match change.state {
        ComponentState::Running => outcome::ComponentState::Running,
        ComponentState::Paused => outcome::ComponentState::Paused,
        ComponentState::Stopped => outcome::ComponentState::Stopped,
        ComponentState::Failed => outcome::ComponentState::Failed,
        ComponentState::PoweredOff => outcome::ComponentState::PoweredOff,
    };
    let at = calendar.offset_of(harness_env::WallTime(change.wall));
    outcome::StateChange { at, machine: change.machine, process: change.process, state }
}

fn fault(
    report: &FaultReport,
    events: &[harness_sim::Event],
    steps: &[StepOutcome],
    calendar: &Calendar,
) -> outcome::FaultRecord {
    let at = |wall: i64| calendar.offset_of(harness_env::WallTime(wall));
    let event = injected_faults::step(report, events);
    let process = event.and_then(|event| event.process_id);
    outcome::FaultRecord {
        id: injected_faults::id(report),
        kind: report.kind.clone(),
        start: at(report.wall.0),
        end: report.wall.1.map(at),
        targets: report.targets.clone(),
        step: event.map_or_default(|event| event.message.clone()),
        step_index: process.and_then(|id| steps.iter().position(|s| s.process_id == Some(id))),
        effects: report.effects,
    }
}

fn violation(found: Violation) -> outcome::Violation {
    let Violation { checker, text, data_loss } = found;
    outcome::Violation { checker, text, data_loss }
}

fn step_of(step: harness_sim::Step, calendar: &Calendar) -> outcome::Event {
    let harness_sim::StepDescription { machine, process, kind, text } = step.description;
    outcome::Event {
        index: step.number as usize,
        at: calendar.offset_of(harness_env::WallTime(step.wall)),
        machine,
        process,
        kind,
        text,
        ..outcome::Event::default()
    }
}

pub(super) fn event_of(event: &harness_sim::Event, calendar: &Calendar) -> outcome::Event {
    let mut fields = event.fields.clone();
    fields.retain(|name, _| !outcome::meta::is_meta(name));
    outcome::Event {
        index: event.id as usize,
        at: calendar.offset_of(harness_env::WallTime(event.wall)),
        machine: event.machine.clone(),
        process: event.process.clone(),
        kind: event.kind.clone(),
        text: event.message.clone(),
        fields,
    }
}
