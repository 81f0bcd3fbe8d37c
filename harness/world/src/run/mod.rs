//! Builds the system of a request, plays its acts, and makes the outcome.

pub mod actors;
mod branch;
pub mod director;
pub mod family;
pub mod kubernetes;
pub mod limits;
pub mod outcome;
pub mod standalone;

use std::sync::Arc;
use std::time::Duration;

use harness_env::Lock;
use harness_scenario::outcome::StepOutcome;
use harness_scenario::{Outcome, Progress, Request, SystemKind};
use harness_sim::{Config, MachineSpec, Report};

use crate::base::standalone::Machines;
use crate::base::topology::Topology;
use crate::cluster::etcd_clients;
use crate::programs;
use crate::record::{causal_chain, telemetry, timeline};
use crate::services::external_systems::ExternalSystems;
use family::Family;
use limits::check_capacity;
use outcome::{SimulatedRun, build_outcome, event_of};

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
        SystemKind::Bank => run_kubernetes(request, family),
        SystemKind::Etcd => run_standalone(request, family),
    }
}

fn run_kubernetes(request: &Request, family: Option<Family>) -> Result<Outcome, String> {
    let (scenario, settings) = (&request.scenario, &request.settings);
    let topology = Arc::new(Topology::of(scenario, settings));
    let config = config(request, topology.machines());
    let external = ExternalSystems::new(scenario, settings, request.goal);
    let images = programs::pods::find(scenario)?;
    let director = {
        let (request, external) = (request.clone(), external.clone());
        move |world| async move {
            family::adopt(family);
            telemetry::begin(world, request.scenario.calendar.zero());
            let director = kubernetes::run_with(world, &request, topology, external, images);
            programs::around(world, &request, &[], director).await
        }
    };
    let request = request.clone();
    harness_sim::run_then(config, director, move |report| {
        family::conclude(&request, |request| kubernetes_outcome(request, report, &external))
    })
}

fn kubernetes_outcome(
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

fn run_standalone(request: &Request, family: Option<Family>) -> Result<Outcome, String> {
    let machines = Machines::of(&request.scenario);
    let config = config(request, machines.specs().collect());
    let director = {
        let request = request.clone();
        move |world| async move {
            family::adopt(family);
            telemetry::begin(world, request.scenario.calendar.zero());
            let names: Vec<_> = machines.specs().map(|it| it.name().to_owned()).collect();
            let director = standalone::run_scenario(world, &request, machines);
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
    let lead = if is_real { standalone::SETTLE_TIME } else { BOOT_LEAD_TIME };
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
            // engineer.
            if event.kind.starts_with("step.") {
                steps.push(StepOutcome { process_id: event.process_id, ..StepOutcome::default() });
            }
            let entry = timeline.entry(event, steps, &calendar);
            let at = calendar.offset_of(harness_env::WallTime(event.wall));
            sink(Progress { simulated: event.at, at, entry: entry.as_ref() });
        }
    }))
}
