//! Builds the system of a request, plays its acts, and makes the outcome.

pub mod actors;
mod branch;
pub mod director;
pub mod family;
mod fault_ends;
pub mod inspection;
pub mod kubernetes;
pub mod limits;
pub mod outcome;
mod race;
pub mod standalone;
pub mod stop;

use std::sync::Arc;
use std::time::Duration;

use harness_env::Lock;
use harness_scenario::outcome::StepOutcome;
use harness_scenario::{Outcome, Progress, Request, RunError, SystemKind};
use harness_sim::{Config, Event, MachineSpec, World};

use crate::base::standalone::Machines;
use crate::base::topology::Topology;
use crate::programs::{self, Programs};
use crate::record::{telemetry, timeline};
use crate::services::external_systems::ExternalSystems;
use family::Family;
use inspection::Inspection;
use limits::check_capacity;
use outcome::{SimulatedRun, build_outcome, event_of};
use stop::Stop;

/// The time between the boot of the machines and the first act.
const BOOT_LEAD_TIME: Duration = Duration::from_hours(1);

/// Executes a request on the calling thread. The thread must be new, because libraries keep hash
/// keys and dates per thread.
///
/// # Errors
/// The system cannot be built with these settings, or a real program cannot run.
pub fn run(request: &Request) -> Result<Outcome, RunError> {
    execute(&with_values(request)?, None, None)
}

/// As [`run`], and looks inside the run when it has stopped.
pub fn inspect(request: &Request, inspection: Inspection) -> Result<Outcome, RunError> {
    execute(&with_values(request)?, None, Some(inspection))
}

/// Returns the request with its settings in place of the names in braces.
fn with_values(request: &Request) -> Result<Request, String> {
    Ok(Request {
        scenario: request.scenario.with_settings(&request.settings)?.into(),
        ..request.clone()
    })
}

fn execute(
    request: &Request,
    family: Option<Family>,
    inspection: Option<Inspection>,
) -> Result<Outcome, RunError> {
    let (scenario, settings) = (&request.scenario, &request.settings);
    check_capacity(scenario, settings)?;
    actors::check_recipe(request).map_err(|error| error.to_string())?;
    let stop = Arc::new(Stop::new(request, inspection));
    if scenario.world == SystemKind::Standalone {
        let machines = Machines::of(scenario);
        let director = async move |world, request: &Request, stop: &Stop, programs| {
            Ok(standalone::run(world, (request, stop), machines, programs).await?)
        };
        return simulate(request, family, stop, director, |_, run, _| run);
    }
    let topology = Arc::new(Topology::of(scenario, settings));
    let external = ExternalSystems::new(scenario, settings, request.goal);
    let images = programs::pods::find(scenario).map_err(RunError::CannotRun)?;
    let system = (topology, external.clone());
    let director = async move |world, request: &Request, stop: &Stop, programs| {
        kubernetes::run(world, (request, stop), system, images, programs).await
    };
    simulate(request, family, stop, director, move |request, state, events| {
        kubernetes::finish(&request.scenario, state, events, &external)
    })
}

/// Simulates the machines of a request until `director` returns. `finish` gets its result and the events.
fn simulate<T>(
    request: &Request,
    family: Option<Family>,
    stop: Arc<Stop>,
    director: impl AsyncFnOnce(World, &Request, &Stop, Option<Programs>) -> Result<T, RunError>
    + Send
    + 'static,
    finish: impl FnOnce(&Request, T, &[Event]) -> SimulatedRun + Send + 'static,
) -> Result<Outcome, RunError> {
    let (own, last, ended) = (request.clone(), request.clone(), stop.clone());
    let director = move |world| async move {
        family::adopt(family);
        telemetry::begin(world, own.scenario.calendar.zero());
        // Real members of a cluster with Kubernetes get addresses, and resolve no names.
        let has_names = own.scenario.world == SystemKind::Standalone;
        let names = if has_names { actors::machines(&own) } else { Vec::new() };
        stop.inspection.iter().for_each(|it| it.begin(world, own.scenario.calendar));
        let direct = async |programs| director(world, &own, &stop, programs).await;
        let at_end = |all: &Programs| stop.inspection.iter().for_each(|it| it.finish(&own, all));
        let result = programs::around(world, &own, &names, direct, at_end).await;
        if let Ok((_, Some(record))) = &result {
            stop.details.lock().splice(..0, record.details.clone());
        }
        result
    };
    harness_sim::run_then(config(request), director, move |report| {
        family::conclude(&last, |request| {
            Ok(ended.complete(request, build_outcome(request, report, finish)?))
        })
    })
}

/// Returns the version of a component at the start.
fn release<T: std::str::FromStr>(request: &Request, component: &str) -> Result<T, String> {
    let version = request.scenario.version(&request.settings, component);
    version.parse().map_err(|_| format!("{component} {version}"))
}

fn machines(request: &Request) -> Vec<MachineSpec> {
    match request.scenario.world {
        SystemKind::Kubernetes => Topology::of(&request.scenario, &request.settings).machines(),
        SystemKind::Standalone => Machines::of(&request.scenario).specs().collect(),
    }
}

fn config(request: &Request) -> Config {
    let scenario = &request.scenario;
    let begins = scenario.acts.first().map_or(scenario.calendar.zero(), |act| act.starts);
    // Real programs notice a jump of the clock.
    let is_real =
        scenario.world == SystemKind::Standalone && scenario.has_real_programs(&request.settings);
    let lead = if is_real { standalone::SETTLE_TIME } else { BOOT_LEAD_TIME };
    let epoch = harness_env::WallTime(begins.0 - lead.as_nanos() as i64);
    let mut config = Config::new(request.seed)
        .epoch(epoch)
        .preemption(match request.scenario.directed_race(&request.settings) {
            Some(_) => 0.0,
            None => request.settings.number("preemption"),
        })
        .refuse_tokio_spawn()
        .keep_digest_trace();
    for machine in machines(request) {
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
