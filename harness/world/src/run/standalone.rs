//! Builds and runs a system without Kubernetes: etcd, machines with commands, or both.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_checkers::linearizability;
use harness_env::Env;
use harness_sim::World;
use mini_etcd::server;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::director::{end_scenario, run_acts};
use super::outcome::SimulatedRun;
use super::stop::Stop;
use crate::base::retry::OPERATOR_PATIENCE;
use crate::base::standalone::{self, Machines};
use crate::base::topology::port;
use crate::base::unit::{StopSignal, SupervisedMachine, Unit, unless_stopped};
use crate::clients::client_context::ClientContext;
use crate::clients::client_history::ClientHistory;
use crate::clients::observers::MemberObservers;
use crate::clients::printed::{self, Printed};
use crate::clients::{
    commands, journeys, kv, lease, lock, reader, run_checkers, session, transfer, watcher,
};
use crate::cluster::downtimes::Downtimes;
use crate::cluster::etcd::Etcd;
use crate::programs::Programs;
use crate::record::stop_condition::StopCondition;
use crate::steps::MachineStaff;
use crate::steps::etcd_staff::{EtcdStaff, StaffContext, final_checks};
use crate::steps::faults::FaultInjector;
use crate::steps::runner::StepRunner;
use harness_scenario::outcome::ActSpan;
use harness_scenario::{
    Action, ClientKind, EntryPoint, EtcdctlAction, FaultAction, Request, Scenario, ViolationDetail,
};

/// How long etcd runs before the first act. The strict reconfiguration check wants all members
/// connected for 5 s.
pub(super) const SETTLE_TIME: Duration = Duration::from_secs(15);
/// How long clients continue after all faults are healed.
const RECOVERY_TIME: Duration = Duration::from_secs(10);
/// The number of additional machines that clients list, for members that are added.
const SPARE_HOSTS: usize = 4;
/// The same for random faults, which replace more members.
const CHAOS_SPARE_HOSTS: usize = 8;

/// Runs the scenario of a request.
pub(crate) async fn run(
    world: World,
    (request, stop): (&Request, &Stop),
    machines: Machines,
    programs: Option<Programs>,
) -> Result<SimulatedRun, String> {
    let (scenario, settings) = (&request.scenario, &request.settings);
    let stop_condition = request.goal.map(|severity| StopCondition::new(scenario, severity));
    let (history, observers) = (ClientHistory::new(stop_condition), MemberObservers::default());
    let start = || start_etcd(world, request, &machines, (&observers, &history), programs.as_ref());
    let etcd = scenario.has_etcd().then(start).transpose()?;
    let others = scenario.commands.machines.iter().zip(&machines.named).map(|(machine, host)| {
        let command = programs.as_ref().zip(machine.command.as_ref());
        let units = command.map(|(programs, it)| programs.start_server(&host.name, it));
        SupervisedMachine { host: host.clone(), units: units.into_iter().collect() }
    });
    let (others, leaders, zones) = (others.collect(), &observers.leaders, &scenario.cluster.zones);
    let faults = match etcd.clone() {
        Some(etcd) => FaultInjector::new(world, etcd, leaders.clone(), others, zones, settings),
        None => FaultInjector::of_machines(world, others, zones, settings),
    };
    let faults = faults.with_programs(programs.clone(), &scenario.commands);
    let runner = StepRunner::new(world, &machines.office.name, scenario.calendar);
    let context = etcd.map(|etcd| StaffContext {
        world,
        machines: Arc::new(machines),
        etcd,
        faults: faults.clone(),
        history: history.clone(),
        changing: Arc::default(),
        acting: Arc::default(),
    });
    let (stop_clients, stop_signal) = watch::channel(false);
    context.as_ref().inspect(|context| context.start_clients(request, &stop_signal));
    stop.limit(world, sleep(SETTLE_TIME)).await;
    let printed = Printed::new(history.clone());
    let clients = programs
        .iter()
        .filter(|_| !stop.is_reached())
        .flat_map(|it| commands::start_clients(world, it, scenario, &printed));
    let clients: Vec<Unit> = clients.collect();

    let watch = |it: &StaffContext| Downtimes::watch(world, it.etcd.clone(), leaders.clone(), None);
    let (downtimes, samples) = (context.as_ref().map_or_default(watch), &history.samples);
    let mut state = if let Some(context) = context.clone() {
        let staff = move |env, _: &str| EtcdStaff { env, context: context.clone() };
        run_acts((request, stop), &runner, (&faults, None), samples, staff).await
    } else {
        let own = faults.clone();
        run_acts((request, stop), &runner, (&faults, None), samples, move |_, _| {
            MachineStaff(own.clone())
        })
        .await
    };
    state.complete &= stop.limit(world, sleep(scenario.workload.patience)).await.is_some();
    let mut state = end_scenario(state, &runner, &downtimes, &faults);
    let (end, mut violations) = (history.moment(), Vec::new());
    let began = world.now().saturating_sub(end.at);
    let act = |(span, (_, end)): (&ActSpan, &(String, Duration))| {
        (end.saturating_sub(began).as_secs_f64() - (span.end - span.start), span.start)
    };
    printed.operations().acts = state.acts.iter().zip(&state.ends).map(act).collect();
    let checks = &scenario.commands.checks;
    *stop.skipped_checks.lock() = final_check_names(scenario);
    let note_check = || drop(stop.skipped_checks.lock().remove(0));
    let recover_and_check = async {
        if let Some(context) = &context {
            // An action that waited for a quorum continues now, and can still change the members.
            drop(timeout(OPERATOR_PATIENCE, context.acting.write()).await);
        }
        if let Some(programs) = &programs {
            programs.await_commands().await;
        }
        let last_fault = programs.as_ref().and_then(Programs::last_fault);
        sleep(RECOVERY_TIME).await;
        stop_clients.send_replace(true);
        futures_util::future::join_all(clients.iter().map(Unit::stop)).await;
        let stopped = world.now().saturating_sub(began);
        if let Some(context) = context.clone() {
            let audit = |env| final_checks::run(env, context);
            world.start(&runner.machine, "auditor", audit).exited().await;
        }
        let has_own_check = match &programs {
            Some(it) => commands::run_checks(world, it, checks, &printed, note_check).await,
            None => false,
        };
        (last_fault, stopped, has_own_check)
    };
    let checked = if state.complete { stop.limit(world, recover_and_check).await } else { None };
    state.complete = checked.is_some();
    stop.inspection.iter().for_each(|it| it.save_history(&printed, &scenario.calendar));
    if let Some((last_fault, stopped, has_own_check)) = checked {
        if let Some(programs) = &programs {
            let mut checked = printed.check(&printed::Context {
                calendar: &scenario.calendar,
                end,
                stopped,
                last_fault: last_fault.map(|at| at.saturating_sub(began)),
                expects_operations: !clients.is_empty() && checks.is_empty(),
                budget: linearizability::BUDGET,
            });
            history.data().violations.extend(checked.violations.iter().map(|it| it.0.clone()));
            history.data().violation_times.append(&mut checked.violations);
            programs.update_record(|record| checked.record(record, has_own_check));
        }
        violations = run_checkers::violations(&history, &observers);
        stop.details.lock().extend(violations.iter().map(|violation| {
            let at = run_checkers::time_of(violation, &history.data()).unwrap_or(stopped);
            ViolationDetail::at(printed.operations().offset(at.as_secs_f64()))
        }));
    }
    if let Some((inspection, programs)) = stop.inspection.as_ref().zip(programs.as_ref()) {
        inspection.inspect(request, programs).await;
    }
    if let Some(programs) = &programs {
        let operations = std::mem::take(&mut *printed.operations());
        programs.update_record(|record| record.history = Arc::new(operations));
    }
    let samples = samples.during(&state.acts, scenario.calendar.zero());
    Ok(SimulatedRun { state, samples, violations, irrelevant_factors: Vec::new() })
}

/// Names the final checks, in the order in which their results become known.
fn final_check_names(scenario: &Scenario) -> Vec<String> {
    let has_history = scenario.has_etcd() || !scenario.commands.clients.is_empty();
    let built_in = [(scenario.has_etcd(), "the etcd audit"), (has_history, "the history checks")];
    let built_in = built_in.into_iter().filter(|it| it.0).map(|it| it.1.to_owned());
    scenario.commands.checks.iter().map(|it| it.name.clone()).chain(built_in).collect()
}

fn start_etcd(
    world: World,
    request: &Request,
    machines: &Machines,
    (observers, history): (&MemberObservers, &ClientHistory),
    programs: Option<&Programs>,
) -> Result<Arc<Etcd>, String> {
    let (scenario, settings) = (&request.scenario, &request.settings);
    let profile = super::release(request, "etcd")?;
    let members = standalone::members(scenario, settings, request.seed);
    let programs = programs.and_then(|it| it.of_members(&observers.leaders));
    let (observers, count) = (observers.clone(), settings.number("snapshot-count") as u64);
    let (has_pre_vote, history) = (scenario.has_pre_vote(settings), history.clone());
    #[cfg(feature = "defects")]
    let defects = harness_scenario::defect_factor::defects(settings);
    let configure = Arc::new(move |config: &mut server::Config| {
        config.observer = Some(observers.timed(&config.name, history.clone()));
        config.snapshot_count = count;
        config.pre_vote = has_pre_vote;
        // Small portions, so that even these small snapshots are written in several.
        config.snapshot_portion = count as usize * 10;
        config.catch_up_entries = count / 2;
        #[cfg(feature = "defects")]
        config.defects.clone_from(&defects);
    });
    Ok(Arc::new(Etcd::start(world, &machines.etcd, members, profile, configure, programs)))
}

impl StaffContext {
    fn start_clients(&self, request: &Request, stop_signal: &StopSignal) {
        let scenario = &request.scenario;
        let endpoints = self.client_endpoints(request, self.etcd.size());
        let request_timeout = scenario.workload.patience;
        for journey in
            scenario.workload.journeys.iter().filter(|it| it.entry != EntryPoint::Command)
        {
            let mut journey = journey.clone();
            let serializable = request.settings.level("reads") == "serializable";
            if journey.entry == EntryPoint::Read && serializable {
                journey.entry = EntryPoint::SerializableRead;
            }
            let (endpoints, history) = (endpoints.clone(), self.history.clone());
            let (name, policy) = (journey.name.clone(), session::Policy::of(request));
            self.start(&name, stop_signal, move |env| {
                journeys::run(env, journey, endpoints, request_timeout, history, policy)
            });
        }
        for client in &scenario.clients {
            for number in 1..=client.count {
                let (pause, kind) = (client.pause, client.kind);
                let (endpoints, history) = (endpoints.clone(), self.history.clone());
                let name = format!("{kind:?}-{number}").to_lowercase();
                // Watchers must receive the last write, so they never stop.
                let never = watch::channel(false).1;
                let stop_signal = if kind == ClientKind::Watch { &never } else { stop_signal };
                self.start(&name, stop_signal, move |env| async move {
                    let context =
                        ClientContext { env, number, pause, endpoints, request_timeout, history };
                    match kind {
                        ClientKind::Kv => kv::run(context).await,
                        ClientKind::Lease => lease::run(context).await,
                        ClientKind::Lock => lock::run(context).await,
                        ClientKind::Read => reader::run(context).await,
                        ClientKind::Transfer => transfer::run(context).await,
                        ClientKind::Watch => watcher::run(context).await,
                    }
                });
            }
        }
    }

    /// Starts a client that runs until the stop signal.
    fn start<F>(
        &self,
        name: &str,
        stop_signal: &StopSignal,
        program: impl FnOnce(Env) -> F + Send + 'static,
    ) where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        let stop_signal = stop_signal.clone();
        let program = move |env| unless_stopped(stop_signal, program(env));
        self.world.start(&self.machines.clients.name, name, program);
    }

    /// The addresses that clients list: those of all members, including members that are added
    /// later.
    fn client_endpoints(&self, request: &Request, members: usize) -> Vec<SocketAddr> {
        let counts = request.scenario.steps().map(|step| match &step.action {
            Action::EtcdGrow { members } => *members as usize,
            Action::Etcdctl(EtcdctlAction::Replace(_)) => members + SPARE_HOSTS,
            Action::Fault(FaultAction::Chaos(_)) => members + CHAOS_SPARE_HOSTS,
            // Replacements skip hosts in zones without power.
            Action::Etcdctl(EtcdctlAction::RemoveUnresponsive(true)) => self.machines.etcd.len(),
            _ => members,
        });
        let count = counts.max().unwrap_or(members).max(members);
        let hosts = self.machines.etcd.iter().take(count);
        hosts.map(|host| host.port(port::ETCD_CLIENT)).collect()
    }
}
