//! Builds and runs the simulated system of a scenario: the bank's cluster, or etcd alone.
//!
//! * [`topology`], [`mod@unit`], [`nodes`], [`images`]: machines, supervised programs, kubelets
//! * [`etcd`], [`control_plane`], [`balancer`], [`manifests`]: the cluster and its objects
//! * [`mod@faults`], [`leaders`]: fault injection, and the leader as its target
//! * [`bank`], [`external_systems`]: the bank's programs, and those outside the cluster
//! * [`director`], [`step_runner`], [`operators`]: acts, steps and their actions on the cluster
//! * `branch`, [`actors`], [`family`]: recipes, the owners of luck, and runs that share a beginning
//! * [`samples`], [`stop_condition`], `telemetry`: results of requests, their reasons, and figures of services
//! * [`timeline`], [`quota_pools`], [`causal_chain`], [`injected_faults`]: what events show
//! * `step_results`, `downtimes`: what became of each step, and of the control plane
//! * `etcd_clients`: keepalive, TLS and other settings of the clients of etcd
//! * `pods`, `cloud`: capacity, DNS and retries in pods; repair and autoscaling of workers
//! * `programs`: real programs as members and as the commands of machines
//! * `image_programs`, `program_writes`: real programs for the images of manifests, and their writes to the API
//! * `limits`: the sizes that can be simulated
//! * [`etcd_only`]: etcd without a cluster around it

pub mod actors;
pub mod balancer;
pub mod bank;
mod branch;
pub mod causal_chain;
mod cloud;
pub mod control_plane;
pub mod director;
mod downtimes;
pub mod etcd;
mod etcd_clients;
pub mod etcd_only;
pub mod external_systems;
pub mod family;
pub mod faults;
mod image_programs;
pub mod images;
pub mod injected_faults;
pub mod leaders;
mod limits;
pub mod manifests;
pub mod nodes;
pub mod operators;
mod pods;
mod program_writes;
mod programs;
pub mod quota_pools;
pub mod retry;
pub mod samples;
mod step_results;
pub mod step_runner;
pub mod stop_condition;
#[doc(hidden)]
pub mod telemetry;
pub mod timeline;
pub mod topology;
pub mod unit;

use std::sync::Arc;
use std::time::Duration;

use harness_checkers::Violation;
use harness_env::Lock;
use harness_sim::{ComponentState, Config, FaultReport, MachineSpec, Report, StateChange};

use external_systems::ExternalSystems;
use family::Family;
use harness_scenario::SystemKind;
use harness_scenario::outcome::{self, RunRecord, StepOutcome};
use harness_scenario::{Outcome, Progress, Request};
use topology::Topology;

#[doc(hidden)]
pub use image_programs::{check_images, unused_images};
pub use limits::check_capacity;

/// The time between the boot of the machines and the first act.
const BOOT_LEAD_TIME: Duration = Duration::from_secs(3600);

/// Executes a request on the calling thread. The thread must be new, because libraries keep hash
/// keys and dates per thread.
///
/// # Errors
/// The system cannot be built with these settings.
pub fn run(request: &Request) -> Result<Outcome, String> {
    execute(&with_values(request)?, None)
}

/// Returns the request with its settings in place of the names in braces.
fn with_values(request: &Request) -> Result<Request, String> {
    Ok(Request {
        scenario: request.scenario.with_settings(&request.settings)?.into(),
        ..request.clone()
    })
}

fn execute(request: &Request, family: Option<Family>) -> Result<Outcome, String> {
    check_capacity(&request.scenario, &request.settings)?;
    actors::check_recipe(request).map_err(|error| error.to_string())?;
    match request.scenario.world {
        SystemKind::Bank => run_bank(request, family),
        SystemKind::Etcd => run_etcd(request, family),
    }
}

fn run_bank(request: &Request, family: Option<Family>) -> Result<Outcome, String> {
    let (scenario, settings) = (&request.scenario, &request.settings);
    let topology = Arc::new(Topology::of(scenario, settings));
    let config = config(request, topology.machines());
    let external = ExternalSystems::new(scenario, settings, request.goal);
    let images = image_programs::find(scenario)?;
    let director = {
        let (request, external) = (request.clone(), external.clone());
        move |world| async move {
            family::adopt(family);
            telemetry::begin(world, request.scenario.calendar.zero());
            let director = director::run_with(world, &request, topology, external, images);
            programs::around(world, &request, &[], director).await
        }
    };
    let request = request.clone();
    harness_sim::run_then(config, director, move |report| {
        family::conclude(&request, |request| bank_outcome(request, report, &external))
    })
}

fn bank_outcome(
    request: &Request,
    report: Report<Result<director::DirectorState, String>>,
    external: &ExternalSystems,
) -> Result<Outcome, String> {
    let scenario = &request.scenario;
    let limited = causal_chain::stream_limit(&report.events).is_some()
        || etcd_clients::differ_without_stream_limit(scenario);
    build_outcome(request, report, |state| {
        let used = [("standin", external.stand_in_was_used()), ("etcd-client", limited)];
        let irrelevant = used.into_iter().filter(|(_, is_used)| !is_used);
        SimulatedRun {
            samples: external.history.samples.during(&state.acts, scenario.calendar.zero()),
            violations: if state.complete && scenario.has_database() {
                external.violations()
            } else {
                Vec::new()
            },
            irrelevant_factors: irrelevant.map(|(name, _)| name.to_owned()).collect(),
            state,
        }
    })
}

fn run_etcd(request: &Request, family: Option<Family>) -> Result<Outcome, String> {
    let machines = etcd_only::machines::Machines::of(&request.scenario);
    let config = config(request, machines.specs().collect());
    let director = {
        let request = request.clone();
        move |world| async move {
            family::adopt(family);
            telemetry::begin(world, request.scenario.calendar.zero());
            let names: Vec<_> = machines.specs().map(|it| it.name().to_owned()).collect();
            let director = etcd_only::run_scenario(world, &request, machines);
            programs::around(world, &request, &names, director).await
        }
    };
    let request = request.clone();
    harness_sim::run_then(config, director, move |report| {
        family::conclude(&request, |request| build_outcome(request, report, |run| run))
    })
}

fn config(request: &Request, machines: Vec<MachineSpec>) -> Config {
    let scenario = &request.scenario;
    let begins = scenario.acts.first().map_or(scenario.calendar.zero(), |act| act.starts);
    // Real programs notice a jump of the clock.
    let is_real =
        scenario.world == SystemKind::Etcd && scenario.has_real_programs(&request.settings);
    let lead = if is_real { etcd_only::SETTLE_TIME } else { BOOT_LEAD_TIME };
    let epoch = harness_env::WallTime(begins.0 - lead.as_nanos() as i64);
    let mut config = Config::new(request.seed)
        .epoch(epoch)
        .preemption(request.settings.number("preemption"))
        .refuse_tokio_spawn()
        .keep_digest_trace();
    for machine in machines {
        config = config.machine(machine);
    }
    if let Some(trace) = &request.against {
        config = config.compare_with(trace.clone());
    }
    if let Some(sink) = request.on_progress.clone() {
        let calendar = scenario.calendar;
        config = config.on_progress(Arc::new(move |simulated, wall| {
            sink(Progress { simulated, at: calendar.offset_of(wall), entry: None });
        }));
    }
    match event_sink(request) {
        Some(sink) => config.on_event(sink),
        None => config,
    }
}

/// Forwards the events of the simulator to the sinks of the request, if it has any.
fn event_sink(request: &Request) -> Option<harness_sim::EventSink> {
    let (on_event, on_progress) = (request.on_event.clone(), request.on_progress.clone());
    if on_event.is_none() && on_progress.is_none() {
        return None;
    }
    let calendar = request.scenario.calendar;
    let state = Lock::new((timeline::Timeline::default(), Vec::new()));
    Some(Arc::new(move |event| {
        if let Some(sink) = &on_event {
            sink(&event_of(event, &calendar));
        }
        if let Some(sink) = &on_progress {
            let (timeline, steps) = &mut *state.lock();
            // The outcomes of steps are known at the end. Until then, a process that logs a step is an
            // operator.
            if event.kind.starts_with("step.") {
                steps.push(StepOutcome { process_id: event.process_id, ..StepOutcome::default() });
            }
            let entry = timeline.entry(event, steps, &calendar);
            let at = calendar.offset_of(harness_env::WallTime(event.wall));
            sink(Progress { simulated: event.at, at, entry: entry.as_ref() });
        }
    }))
}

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

fn build_outcome<T>(
    request: &Request,
    report: Report<Result<T, String>>,
    finish: impl FnOnce(T) -> SimulatedRun,
) -> Result<Outcome, String> {
    let SimulatedRun { mut state, samples, violations, irrelevant_factors } = finish(
        report.result.map_err(|why| causal_chain::with_first_failures(why, &report.events))?,
    );
    let (real_programs, crashes) =
        programs::take_record().map(|it| (it.programs, it.violations)).unzip();
    let violations = [crashes.unwrap_or_default(), violations].concat();
    let calendar = &request.scenario.calendar;
    let diverged = report.diverged.map(|step| step_of(step, calendar));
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
    step_runner::correct_results(&mut state.steps, events, &request.scenario);
    telemetry::finish_rollouts(&mut state.steps, &state.acts, &request.scenario);
    let changes = report.state_changes.into_iter().filter(|change| change.wall < end);
    let mut outcome = Outcome::of(
        request,
        RunRecord {
            samples,
            timeline: timeline::timeline(events, &state.steps, calendar),
            faults: records,
            machines: report.zones.into_iter().map(machine).collect(),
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
    telemetry::finish(&mut outcome);
    downtimes::align(&mut outcome.downtimes, &outcome.state_changes);
    outcome.real_programs = real_programs;
    outcome.reasons.extend(causal_chain::failure_before_the_acts(events, &request.scenario));
    outcome.causal_chain = causal_chain::causal_chain(events, &faults, &outcome, &request.scenario);
    Ok(outcome)
}

fn machine((name, zone): (String, String)) -> outcome::Machine {
    outcome::Machine { name, zone }
}

fn state_change(
    change: StateChange,
    calendar: &harness_scenario::Calendar,
) -> outcome::StateChange {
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
    calendar: &harness_scenario::Calendar,
) -> outcome::FaultRecord {
    let at = |wall: i64| calendar.offset_of(harness_env::WallTime(wall));
    let event = injected_faults::step(report, events);
    let process = event.and_then(|event| event.process_id);
    outcome::FaultRecord {
        id: format!("f{}", report.id.0),
        kind: report.kind.clone(),
        start: at(report.wall.0),
        end: report.wall.1.map(at),
        targets: report.targets.clone(),
        step: event.map_or(String::new(), |event| event.message.clone()),
        step_index: process.and_then(|id| steps.iter().position(|s| s.process_id == Some(id))),
        effects: report.effects,
    }
}

fn violation(found: Violation) -> outcome::Violation {
    let Violation { checker, text, data_loss } = found;
    outcome::Violation { checker, text, data_loss }
}

fn step_of(step: harness_sim::Step, calendar: &harness_scenario::Calendar) -> outcome::Event {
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

fn event_of(event: &harness_sim::Event, calendar: &harness_scenario::Calendar) -> outcome::Event {
    outcome::Event {
        index: event.id as usize,
        at: calendar.offset_of(harness_env::WallTime(event.wall)),
        machine: event.machine.clone(),
        process: event.process.clone(),
        kind: event.kind.clone(),
        text: event.message.clone(),
        fields: event.fields.clone(),
    }
}
