//! The processes of the tested programs.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_env::Lock;
use harness_sim::{Exit, Process, World};
use tokio::time::sleep;

use super::violation::{HOST, Violation};

/// The pause after a kill: the kubelet starts the container again.
const RESTART: Duration = Duration::from_secs(1);
/// The pause after a program ended by itself, doubled each time up to the maximum (kubelet:
/// `backOffPeriod`, `MaxContainerBackOff`).
const BACKOFF: Duration = Duration::from_secs(10);
const BACKOFF_MAX: Duration = Duration::from_secs(300);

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

#[derive(Clone, Default)]
struct Replica {
    /// The latest process.
    process: Option<Process>,
    starts: u64,
    /// The earliest time of the next start.
    down_until: Duration,
    /// Whether the process was asked to end.
    is_terminating: bool,
}

/// The tested programs, or replicas of one program, each on a machine of its own.
pub(crate) struct Replicas {
    world: World,
    machines: Vec<String>,
    launcher: Box<dyn Launcher>,
    /// Whether a program that returns without an error has completed. Otherwise it starts again.
    can_complete: bool,
    replicas: Lock<Vec<Replica>>,
    /// Ends of processes that no fault caused.
    exits: Lock<Vec<(Duration, String)>>,
    /// The explanation of a call that does not work in the simulator.
    unsupported: Lock<Option<String>>,
}

impl Replicas {
    /// The time between `SIGTERM` and the kill (`terminationGracePeriodSeconds`).
    pub const GRACE: Duration = Duration::from_secs(30);

    /// Prepares a replica for each machine. [`Replicas::supervise`] starts one.
    pub fn new(
        world: World,
        machines: Vec<String>,
        can_complete: bool,
        launcher: impl Launcher,
    ) -> Self {
        Replicas {
            world,
            launcher: Box::new(launcher),
            can_complete,
            replicas: Lock::new(vec![Replica::default(); machines.len()]),
            machines,
            exits: Lock::default(),
            unsupported: Lock::default(),
        }
    }

    /// Returns the machine of each replica.
    pub fn machines(&self) -> &[String] {
        &self.machines
    }

    /// Returns the machine of a replica.
    pub fn machine(&self, replica: usize) -> &str {
        &self.machines[replica]
    }

    /// Starts a replica, and starts it again whenever it ends.
    pub async fn supervise(&self, replica: usize) {
        let machine = self.machine(replica);
        let mut backoff = BACKOFF;
        loop {
            let Replica { starts, down_until, .. } = self.replicas.lock()[replica].clone();
            if down_until > self.world.now() {
                sleep(down_until - self.world.now()).await;
                continue;
            }
            let process = self.launcher.start(replica, machine, starts);
            self.replicas.lock()[replica] = Replica {
                process: Some(process.clone()),
                starts: starts + 1,
                ..Replica::default()
            };
            let exit = process.exited().await;
            let is_terminating = self.replicas.lock()[replica].is_terminating;
            let text = match exit {
                Exit::Unsupported(explanation) => {
                    *self.unsupported.lock() = Some(explanation);
                    return;
                }
                Exit::Killed | Exit::PowerLost => None,
                _ if is_terminating => None,
                Exit::Crashed(message) => Some(format!("panicked: {message}")),
                Exit::Returned(Err(error)) => Some(format!("ended: {error}")),
                Exit::Returned(Ok(())) if self.can_complete => return,
                Exit::Returned(Ok(())) => Some("ended".to_owned()),
            };
            let Some(text) = text else {
                sleep(RESTART).await;
                continue;
            };
            self.exits.lock().push((self.world.now(), format!("{machine} {text}")));
            sleep(backoff).await;
            backoff = (backoff * 2).min(BACKOFF_MAX);
        }
    }

    /// Returns the running process of a replica.
    pub fn process(&self, replica: usize) -> Option<Process> {
        self.replicas.lock()[replica].process.clone().filter(Process::is_alive)
    }

    /// Returns the number of processes of a replica before its latest one.
    pub fn incarnation(&self, replica: usize) -> u64 {
        self.replicas.lock()[replica].starts.saturating_sub(1)
    }

    /// See [`Launcher::sent`].
    pub fn sent(&self, from: SocketAddr) -> Option<Duration> {
        self.launcher.sent(from)
    }

    /// See [`Launcher::signal`].
    pub fn signal(&self, replica: usize, signal: Signal) {
        self.launcher.signal(replica, signal);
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
        self.unsupported.lock().clone().map(|why| Violation::new(HOST, why, Vec::new()))
    }

    /// Returns the ends of processes that no fault caused.
    pub fn exits(&self) -> Vec<(Duration, String)> {
        self.exits.lock().clone()
    }
}
