//! The processes of the tested programs: those that the test starts, or the containers that use the gateway.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_containers::{Container, Runtime};
use harness_env::Lock;
use harness_sim::{Exit, Process, World};
use mini_apiserver::kubelet::engine::Instance;
use tokio::time::sleep;

use crate::search::record::history::History;
use crate::search::record::output::ProgramExit;
use crate::search::record::result::RunResult;
use crate::search::record::violation::Violation;
use crate::text::without_random;

/// The pause after a kill: the kubelet starts the container again.
const RESTART: Duration = Duration::from_secs(1);
/// The pause after a program ended by itself, doubled each time up to the maximum (kubelet:
/// `backOffPeriod`, `MaxContainerBackOff`).
const BACKOFF: Duration = Duration::from_secs(10);
const BACKOFF_MAX: Duration = Duration::from_mins(5);

/// What a fault does to a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Signal {
    Kill,
    Terminate,
    Pause,
    Resume,
    /// The wall clock of its machine differs from the true time by this much from now on.
    Clock {
        skew_nanos: i64,
    },
}

/// Starts the processes of a run.
pub(crate) trait Launcher: Send + Sync + 'static {
    /// Starts a process on the machine of a replica. `incarnation` is the number of its earlier processes.
    fn start(&self, replica: usize, machine: &str, incarnation: u64) -> Process;

    /// Passes a signal to a program that has a part outside of the simulator.
    fn signal(&self, _replica: usize, _: Signal) {}

    /// Returns when the program sent the latest request on its connection from this address.
    fn sent(&self, _from: SocketAddr) -> Option<Duration> {
        None
    }
}

/// What starts the processes.
enum Starter {
    Launcher(Box<dyn Launcher>),
    /// A container becomes a replica with its first connection.
    Kubelets(Runtime),
}

#[derive(Clone, Default)]
struct Replica {
    /// The first container that it was, if it is one.
    container: Option<Arc<Container>>,
    /// The latest process.
    process: Option<Process>,
    starts: u64,
    /// The earliest time of the next start.
    down_until: Duration,
    /// Whether the process was asked to end.
    is_terminating: bool,
}

/// The operator's replicas, each on its own machine, or the containers that use the apiserver.
pub(crate) struct Replicas {
    world: World,
    /// Empty for containers.
    machines: Vec<String>,
    starter: Starter,
    replicas: Lock<Vec<Replica>>,
    /// Ends of processes that no fault caused.
    exits: Lock<Vec<ProgramExit>>,
    /// The explanation of a call that does not work in the simulator.
    unsupported: Lock<Option<String>>,
}

impl Replicas {
    /// The time between `SIGTERM` and the kill (`terminationGracePeriodSeconds`).
    pub const GRACE: Duration = Duration::from_secs(30);

    /// Prepares a replica for each machine. [`Replicas::supervise`] starts one.
    pub fn new(world: World, machines: Vec<String>, launcher: impl Launcher) -> Self {
        Replicas::with(world, machines, Starter::Launcher(Box::new(launcher)))
    }

    /// Prepares for the containers of a cluster.
    pub fn of_containers(world: World, runtime: Runtime) -> Self {
        Replicas::with(world, Vec::new(), Starter::Kubelets(runtime))
    }

    fn with(world: World, machines: Vec<String>, starter: Starter) -> Self {
        Replicas {
            world,
            starter,
            replicas: Lock::new(vec![Replica::default(); machines.len()]),
            machines,
            exits: Lock::default(),
            unsupported: Lock::default(),
        }
    }

    /// Returns the name of each replica: its machine, or its pod.
    pub fn names(&self) -> Vec<String> {
        let replicas = self.replicas.lock();
        let pods = replicas.iter().filter_map(|it| Some(it.container.as_ref()?.label.clone()));
        self.machines.iter().cloned().chain(pods).collect()
    }

    /// Returns the machine of a replica.
    pub fn machine(&self, replica: usize) -> String {
        let node = self.container(replica).map(|it| it.machine().to_owned());
        node.unwrap_or_else(|| self.machines[replica].clone())
    }

    /// Returns the replica and the incarnation of the container that has connected from `peer`.
    pub fn identify(&self, peer: SocketAddr) -> Option<(usize, u64)> {
        let Starter::Kubelets(runtime) = &self.starter else { return None };
        let (container, mut replicas) = (runtime.container_at(peer)?, self.replicas.lock());
        let is_same =
            |it: &Replica| it.container.as_ref().is_some_and(|it| it.name == container.name);
        let incarnation = container.process().id.0 as u64;
        let replica = replicas.iter().position(is_same).unwrap_or_else(|| {
            replicas.push(Replica { container: Some(container.clone()), ..Replica::default() });
            replicas.len() - 1
        });
        Some((replica, incarnation))
    }

    /// Returns the name of the workload of a replica that is a container, which is the same in every run.
    pub fn program(&self, replica: usize) -> Option<String> {
        let pod = self.replicas.lock().get(replica)?.container.as_ref()?.pod();
        let meta = &pod["metadata"];
        let name = meta["ownerReferences"][0]["name"].as_str().or(meta["name"].as_str())?;
        let hash = meta["labels"]["pod-template-hash"].as_str();
        let deployment = hash.and_then(|hash| name.strip_suffix(hash)?.strip_suffix('-'));
        Some(deployment.map_or_else(|| without_random(name).replace("-*", ""), str::to_owned))
    }

    /// Returns the latest run of a replica that is a container.
    pub fn container(&self, replica: usize) -> Option<Arc<Container>> {
        let Starter::Kubelets(runtime) = &self.starter else { return None };
        let first = self.replicas.lock()[replica].container.clone()?;
        Some(runtime.running(&first.name).unwrap_or(first))
    }

    /// Starts a replica, and starts it again whenever it ends. A container needs no such call.
    pub async fn supervise(&self, replica: usize) {
        let Starter::Launcher(launcher) = &self.starter else { return };
        let machine = &self.machines[replica];
        let mut backoff = BACKOFF;
        loop {
            let Replica { starts, down_until, .. } = self.replicas.lock()[replica].clone();
            if down_until > self.world.now() {
                sleep(down_until - self.world.now()).await;
                continue;
            }
            let process = launcher.start(replica, machine, starts);
            self.replicas.lock()[replica] = Replica {
                process: Some(process.clone()),
                starts: starts + 1,
                ..Replica::default()
            };
            let exit = process.exited().await;
            let is_terminating = self.replicas.lock()[replica].is_terminating;
            let now = self.world.now();
            let exit = match exit {
                Exit::Unsupported(explanation) => {
                    *self.unsupported.lock() = Some(explanation);
                    return;
                }
                Exit::Killed | Exit::PowerLost => None,
                _ if is_terminating => None,
                Exit::Crashed(message) => Some(ProgramExit::panicked(now, machine, message)),
                Exit::Returned(Err(error)) => Some(ProgramExit::ended(now, machine, Some(error))),
                Exit::Returned(Ok(())) => Some(ProgramExit::ended(now, machine, None)),
            };
            let Some(exit) = exit else {
                sleep(RESTART).await;
                continue;
            };
            self.add_exit(exit);
            sleep(backoff).await;
            backoff = (backoff * 2).min(BACKOFF_MAX);
        }
    }

    /// Returns the running process of a replica.
    pub fn process(&self, replica: usize) -> Option<Process> {
        let container = self.container(replica).map(|it| it.process().clone());
        container
            .or_else(|| self.replicas.lock()[replica].process.clone())
            .filter(Process::is_alive)
    }

    /// Returns the number of processes of a replica before its latest one.
    pub fn incarnation(&self, replica: usize) -> u64 {
        self.replicas.lock()[replica].starts.saturating_sub(1)
    }

    /// See [`Launcher::sent`].
    pub fn sent(&self, from: SocketAddr) -> Option<Duration> {
        match &self.starter {
            Starter::Launcher(launcher) => launcher.sent(from),
            Starter::Kubelets(runtime) => runtime.sent(from),
        }
    }

    /// See [`Launcher::signal`].
    pub fn signal(&self, replica: usize, signal: Signal) {
        match (&self.starter, self.container(replica)) {
            (Starter::Launcher(launcher), _) => launcher.signal(replica, signal),
            (_, Some(container)) if signal == Signal::Terminate => container.terminate(),
            // The other signals reach a container through its simulated process.
            _ => {}
        }
    }

    /// Kills a replica. [`Replicas::supervise`] starts it again.
    pub fn kill(&self, replica: usize) {
        if let Some(process) = self.process(replica) {
            self.signal(replica, Signal::Kill);
            self.world.kill(&process);
        }
    }

    /// Kills a replica, and does not start it before `time`.
    pub fn stop_until(&self, replica: usize, time: Duration) {
        self.replicas.lock()[replica].down_until = time;
        if let (Starter::Kubelets(runtime), Some(container)) =
            (&self.starter, self.container(replica))
        {
            runtime.hold(&container.name, time);
        }
        self.kill(replica);
    }

    /// Asks a replica to end, and kills it after [`Replicas::GRACE`]. Returns whether it was running.
    pub fn terminate(self: &Arc<Self>, replica: usize) -> bool {
        let Some(process) = self.process(replica) else { return false };
        self.replicas.lock()[replica].is_terminating = true;
        self.signal(replica, Signal::Terminate);
        let replicas = self.clone();
        self.world.spawn(async move {
            sleep(Self::GRACE).await;
            if process.is_alive() {
                replicas.kill(replica);
            }
        });
        true
    }

    /// Returns the violation if a program made a call that does not work in the simulator.
    pub fn unsupported(&self) -> Option<Violation> {
        self.unsupported.lock().clone().map(Violation::unsupported)
    }

    /// Records the end of a process that no fault caused.
    pub fn add_exit(&self, exit: ProgramExit) {
        self.exits.lock().push(exit);
    }

    /// Returns the ends of processes that no fault caused.
    pub fn exits(&self) -> Vec<ProgramExit> {
        self.exits.lock().clone()
    }
}

impl RunResult {
    /// Collects the result at the end of the director.
    pub(crate) fn new(
        history: &mut History,
        replicas: &Replicas,
        violation: Option<Violation>,
    ) -> Self {
        history.name_programs();
        RunResult {
            missed: history.pending().to_vec(),
            history: std::mem::take(&mut history.entries),
            machines: replicas.names(),
            violation: replicas.unsupported().or(violation),
            exits: replicas.exits(),
            ..RunResult::default()
        }
    }
}
