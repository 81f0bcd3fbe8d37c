//! One run: a cluster, the tested programs, their clients, the faults of a schedule, and the checks.

use std::sync::Arc;
use std::time::Duration;

use harness_env::host::BoxFuture;
use harness_env::{Env, Lock};
use harness_sim::{Process, World};
use tokio::time::sleep;

use super::monitor::{Invariant, Monitor};
use super::network::Network;
use super::{Servers, USER, WORKLOAD, timeline};
use crate::Etcd;
use crate::cluster::{Cluster, ClusterConfig};
use crate::search::run::gateway;
use crate::search::{
    Entry, Fault, GATEWAY, History, Injector, Launcher, Replicas, RunResult, Schedule, Settings,
    Subject, Violation, run_to_end,
};

/// The time that the programs have to start before the workload begins.
const HEAD_START: Duration = Duration::from_secs(1);

pub(crate) type Run =
    Arc<dyn Fn(Env, Servers) -> BoxFuture<'static, Result<(), String>> + Send + Sync>;

#[derive(Clone)]
pub(crate) struct Program {
    pub name: String,
    /// The port on which it listens.
    pub port: Option<u16>,
    pub run: Run,
}

/// The subject of a program test: the programs, their workload and their checks.
#[derive(Clone, Default)]
pub struct Programs {
    pub(crate) programs: Vec<Program>,
    pub(crate) workload: Option<Run>,
    pub(crate) checks: Vec<(String, Run)>,
    pub(crate) invariants: Vec<(String, Invariant)>,
    pub(crate) fails_on_panic: bool,
    pub(crate) etcd: Option<Etcd>,
}

impl Subject for Programs {
    /// The checks describe the end state.
    type Expected = ();

    fn learn(&self, _: &Settings) -> Result<(), Box<RunResult>> {
        Ok(())
    }

    fn run(&self, settings: &Settings, schedule: &Schedule, _: &Arc<()>) -> RunResult {
        let (case, seed, settings) = (self.clone(), settings.seed, settings.clone());
        let machines = self.programs.iter().map(|program| program.name.clone());
        let others = [GATEWAY, USER].map(str::to_owned);
        let config = machines.chain(others);
        let mut config = config.fold(settings.cluster.clone(), ClusterConfig::machine);
        config.etcd.clone_from(&self.etcd);
        let history = Arc::new(Lock::new(History::new(schedule)));
        let direct = move |cluster: Cluster| async move {
            let (world, calls) = (cluster.world(), Arc::default());
            let monitor = Monitor::start(world, &case);
            let network = Network::new(&case, &cluster, &calls);
            let replicas = Arc::new(case.replicas(world, network.of_programs, monitor.clone()));
            let injector = Arc::new(Injector::new(cluster.clone(), replicas.clone(), None));
            let (shared, log) = (injector.clone(), history.clone());
            let serve = move |env| gateway::run(env, network.routes, shared, log);
            world.start(GATEWAY, "gateway", serve);
            for program in 0..case.programs.len() {
                let replicas = replicas.clone();
                world.spawn(async move { replicas.supervise(program).await });
            }
            let mut director = Director { case, settings, world, injector, workload_end: None };
            let violation =
                monitor.watch(director.run(network.of_workload, network.of_checks)).await;
            let calls = std::mem::take(&mut *calls.lock());
            let run = RunResult::new(&mut history.lock(), &replicas, violation);
            (run, (monitor, calls, director.workload_end))
        };
        // Unlike `run`, this does not print every panic of every run.
        let report = config.run_then(seed, direct, |report| report);
        let (mut run, (monitor, calls, workload_end)) = RunResult::complete(report);
        monitor.report(schedule, &mut run);
        if schedule.0.is_empty() && run.log.is_empty() && !self.invariants.is_empty() {
            run.tally.lacks_events = true;
        }
        for period in timeline::periods(&run.history, &calls) {
            if let Some(end) = workload_end.filter(|end| period.start <= *end) {
                run.tally.add_fault(period.fault.name(), period.end > end);
            }
        }
        run.trace = Some(timeline::trace(&run, &calls));
        run
    }

    fn identity(&self) -> String {
        let programs = self.programs.iter().map(|it| &it.name);
        let names = Vec::from_iter(programs.chain(self.checks.iter().map(|it| &it.0)));
        let invariants = Vec::from_iter(self.invariants.iter().map(|it| &it.0));
        format!("{:?}", (names, invariants, self.fails_on_panic, &self.etcd))
    }

    fn faults(&self, _: &Settings, history: &[Entry]) -> Vec<Vec<Fault>> {
        let etcd = Vec::from_iter(Fault::ETCD.into_iter().filter(|it| self.allows(*it)));
        let offer = |entry: &Entry| match entry.request() {
            Some(_) => [entry.faults(), etcd.clone()].concat(),
            None => entry.faults(),
        };
        history.iter().map(offer).collect()
    }

    fn allows(&self, fault: Fault) -> bool {
        use Fault::*;
        match fault {
            Kill | LostAnswer | ServerError | Partition | DroppedConnections | Pause
            | ClosedWatch | DelayedWatch | TooManyRequests | Unavailable | Timeout
            | Unauthorized | Forbidden | ErrorAfterWrite | TimeoutAfterWrite | Downtime => true,
            LostEtcdLeader => self.etcd.is_some(),
            LostEtcdZone => {
                let hosts = self.etcd.as_ref().map(Etcd::hosts).unwrap_or_default();
                hosts.iter().any(|(_, zone)| *zone != hosts[0].1)
            }
            _ => false,
        }
    }
}

impl Programs {
    fn replicas(&self, world: World, servers: Vec<Servers>, monitor: Arc<Monitor>) -> Replicas {
        let machines = self.programs.iter().map(|program| program.name.clone()).collect();
        let launcher = Functions { world, programs: self.programs.clone(), servers, monitor };
        Replicas::new(world, machines, true, launcher)
    }
}

/// The programs of a run, each with the addresses of its servers.
struct Functions {
    world: World,
    programs: Vec<Program>,
    servers: Vec<Servers>,
    monitor: Arc<Monitor>,
}

impl Launcher for Functions {
    fn start(&self, number: usize, machine: &str, _: u64) -> Process {
        let (program, servers) = (self.programs[number].run.clone(), self.servers[number].clone());
        let process = self.world.start(machine, machine, move |env| program(env, servers));
        self.monitor.follow(machine, &process);
        process
    }
}

struct Director {
    case: Programs,
    settings: Settings,
    world: World,
    injector: Arc<Injector>,
    /// When the workload completed.
    workload_end: Option<Duration>,
}

impl Director {
    async fn run(&mut self, of_workload: Servers, of_checks: Servers) -> Result<(), Violation> {
        sleep(HEAD_START).await;
        if let Some(workload) = &self.case.workload {
            self.run_as_user(WORKLOAD, workload, &of_workload)
                .await
                .map_err(|error| Violation::new("workload", "the workload failed", vec![error]))?;
            self.workload_end = Some(self.world.now());
        }
        let start = self.world.now();
        let mut has_passed = false;
        loop {
            sleep(self.settings.quiet_time).await;
            let is_over = self.world.now() >= self.injector.end();
            match self.check(&of_checks).await {
                Ok(()) if has_passed && is_over => return Ok(()),
                Ok(()) => has_passed = is_over,
                Err(violation) => {
                    has_passed = false;
                    let end = start.max(self.injector.end()) + self.settings.timeout;
                    if self.world.now() >= end {
                        return Err(violation);
                    }
                }
            }
        }
    }

    async fn check(&self, servers: &Servers) -> Result<(), Violation> {
        for (name, check) in &self.case.checks {
            self.run_as_user("check", check, servers).await.map_err(|error| {
                Violation::new(name, format!("the check {name:?} failed"), vec![error])
            })?;
        }
        Ok(())
    }

    async fn run_as_user(&self, name: &str, run: &Run, servers: &Servers) -> Result<(), String> {
        let (run, servers) = (run.clone(), servers.clone());
        let process = self.world.start(USER, name, move |env| run(env, servers));
        run_to_end(self.world, &process, self.settings.timeout, &self.injector).await
    }
}
