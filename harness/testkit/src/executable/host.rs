//! Starts the children of a run.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use harness_env::Lock;
use harness_programs::Supervisor;
use harness_sim::{Process, World};
use harness_vtime::{Error, Isolation, Sandbox};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::bridge::{Bridge, Input, Shared};
use super::command::{self, Executable, StandIn};
use super::surroundings::{self, Routes};
use crate::cluster::Cluster;
use crate::operator::{Host, Hosting, Launch, Operator};
use crate::search::{Launcher, OutputLine, ProgramCrash, Replicas, Signal};

/// Runs an operator as child processes.
pub(crate) struct Children {
    executable: Arc<Executable>,
    isolation: Result<Isolation, String>,
    /// Has one token. Without namespaces a run holds it, because two programs would use the same ports.
    turns: (SyncSender<()>, Lock<Receiver<()>>),
}

/// Returns the token when it is dropped.
struct Turn(SyncSender<()>);

impl Drop for Turn {
    fn drop(&mut self) {
        let _ = self.0.send(());
    }
}

impl Children {
    pub fn new(executable: Executable) -> Self {
        let (sender, receiver) = sync_channel(1);
        drop(Turn(sender.clone()));
        let (isolation, turns) = (executable.isolation(), (sender, Lock::new(receiver)));
        Children { executable: Arc::new(executable), isolation, turns }
    }

    /// Returns the host for stand-ins alone, if there are any.
    pub fn of_stand_ins(stand_ins: &[StandIn]) -> Option<Self> {
        let any = stand_ins.first()?.program.clone();
        Some(Children::new(stand_ins.iter().cloned().fold(any, Executable::stand_in)))
    }

    pub fn warning(&self) -> Option<String> {
        command::warning(self.isolation.as_ref().ok()?)
    }
}

impl Hosting for Children {
    fn keeps_files(&self) -> bool {
        self.warning().is_some()
    }

    fn begin(&self, cluster: &Cluster, case: &Operator) -> Result<Arc<dyn Host>, String> {
        let old = case.old_hosting::<Children>();
        old.map(|it| it.isolation.clone()).transpose()?;
        let isolation = self.isolation.clone()?;
        let turn = (isolation != Isolation::Namespaces).then(|| {
            let _ = self.turns.1.lock().recv();
            Arc::new(Turn(self.turns.0.clone()))
        });
        let (failures, receiver) = unbounded_channel();
        let (log, sent, doubt, assertions, crashes) = Default::default();
        Ok(Arc::new(Run {
            world: cluster.world(),
            executable: self.executable.clone(),
            old: old.map(|it| it.executable.clone()),
            isolation,
            shared: Arc::new(Shared { log, sent, doubt, assertions, crashes, failures }),
            failures: receiver.into(),
            inboxes: Lock::default(),
            sandboxes: Lock::default(),
            turn: Lock::new(turn),
        }))
    }
}

struct Run {
    world: World,
    executable: Arc<Executable>,
    isolation: Isolation,
    /// The version before an upgrade.
    old: Option<Arc<Executable>>,
    shared: Arc<Shared>,
    failures: tokio::sync::Mutex<UnboundedReceiver<String>>,
    /// Those of the latest process on each replica.
    inboxes: Lock<BTreeMap<usize, UnboundedSender<Input>>>,
    /// What each replica and each stand-in has written, by its name. That outlasts a restart, but not the run.
    sandboxes: Lock<BTreeMap<String, Sandbox>>,
    /// Each child has a share, so the next run begins after they have ended.
    turn: Lock<Option<Arc<Turn>>>,
}

impl Run {
    /// Starts a child, and the simulated process that owns it. `name` is
    /// its host name, and its name in the log.
    fn spawn(
        &self,
        (program, incarnation): (&Executable, u64),
        (name, machine): (&str, &str),
        served: Option<(u16, u16)>,
        furnish: impl FnOnce(&mut harness_vtime::Launch) -> Result<Routes, Error>,
    ) -> (Process, UnboundedSender<Input>) {
        let (world, shared, inbox) = (self.world, self.shared.clone(), unbounded_channel());
        let sender = inbox.0.clone();
        let launch = program.launch(&self.isolation, |launch| {
            let seed = world.rng(&format!("{machine} {name} {incarnation}")).bits();
            surroundings::furnish(launch, name, seed);
            launch.sandbox(self.sandboxes.lock().entry(name.to_owned()).or_default().clone());
            furnish(launch)
        });
        let bridge = launch.and_then(|(launch, routes)| {
            let (child, name) = (Supervisor::start(world, launch)?, name.to_owned());
            let program = program.name().to_owned();
            Ok((Bridge { world, shared, name, program, routes, served, inbox }, child))
        });
        let bridge = bridge.map_err(|error| self.shared.failures.send(error.to_string())).ok();
        let turn = self.turn.lock().clone();
        let process = world.start(machine, name, move |env| async move {
            let _turn = turn;
            match bridge {
                Some((bridge, child)) => bridge.run(env, child).await,
                None => std::future::pending().await,
            }
        });
        (process, sender)
    }
}

impl Host for Run {
    fn replicas(self: Arc<Self>, world: World, launches: Vec<Launch>) -> Replicas {
        let machines = launches.iter().map(|it| it.machine.clone()).collect();
        Replicas::new(world, machines, ChildLauncher { run: self, launches })
    }

    fn start_outside(&self, name: &str, machine: &str, port: u16) -> Option<Process> {
        let stand_in = self.executable.stand_ins.iter().find(|it| it.name == name)?;
        let (program, served) = (&stand_in.program, Some((port, stand_in.port)));
        let (process, _) = self.spawn((program, 0), (name, machine), served, |it| {
            it.env("PORT", stand_in.port.to_string());
            Ok(Routes::new())
        });
        Some(process)
    }

    fn drive<'a>(&'a self, _: &'a Replicas) -> LocalBoxFuture<'a, String> {
        Box::pin(async { self.failures.lock().await.recv().await.expect("the run has a sender") })
    }

    fn warnings(&self) -> Vec<String> {
        Vec::from_iter(self.shared.doubt.get().cloned())
    }

    fn assertions(&self) -> harness_containers::Assertions {
        self.shared.assertions.lock().clone()
    }

    fn crashes(&self) -> Vec<ProgramCrash> {
        self.shared.crashes.lock().clone()
    }

    fn finish(&self) -> Vec<OutputLine> {
        self.turn.lock().take();
        self.sandboxes.lock().clear();
        std::mem::take(&mut *self.shared.log.lock()).into_lines()
    }
}

struct ChildLauncher {
    run: Arc<Run>,
    launches: Vec<Launch>,
}

impl Launcher for ChildLauncher {
    fn start(&self, replica: usize, machine: &str, incarnation: u64) -> Process {
        let launch = &self.launches[replica];
        let program = &**launch.version(&self.run.old, &self.run.executable);
        let served = launch.webhooks.as_ref().map(|it| (it.port, program.webhook_port));
        let furnish = |it: &mut _| surroundings::furnish_operator(it, &self.run.executable, launch);
        let (process, inbox) =
            self.run.spawn((program, incarnation), (machine, machine), served, furnish);
        self.run.inboxes.lock().insert(replica, inbox);
        process
    }

    fn signal(&self, replica: usize, signal: Signal) {
        // The other signals reach the child through its simulated process.
        if let (Signal::Terminate, Some(inbox)) = (signal, self.run.inboxes.lock().get(&replica)) {
            let _ = inbox.send(Input::Terminate);
        }
    }

    fn sent(&self, from: SocketAddr) -> Option<Duration> {
        self.run.shared.sent.lock().get(&from).copied()
    }
}
