//! Supervised programs, like units of systemd.
//!
//! A program that ends is restarted after a second (`Restart=always`, `RestartSec=1`). A stop sends
//! a signal and kills the program after a timeout.

use std::sync::Arc;
use std::time::Duration;

use harness_env::host::BoxFuture;
use harness_env::{Env, Lock};
use harness_sim::{Exit, Process, World};
use tokio::sync::watch;

use super::retry::{RETRY_LIMIT, retry};
use super::topology::Host;

/// The pause before a restart.
const RESTART: Duration = Duration::from_secs(1);
/// How long a program may take to stop (the default of systemd's `TimeoutStopSec` is 90 s, these
/// units set 10 s).
const STOP: Duration = Duration::from_secs(10);

/// Becomes true when the program has to stop.
pub type StopSignal = watch::Receiver<bool>;

/// The program of a unit. It has to end soon after the stop signal.
pub type Program =
    Arc<dyn Fn(Env, StopSignal) -> BoxFuture<'static, Result<(), String>> + Send + Sync>;

/// Returns the program of a unit that calls `start` at each start.
pub(crate) fn program<F>(start: impl Fn(Env, StopSignal) -> F + Send + Sync + 'static) -> Program
where
    F: Future<Output = Result<(), String>> + Send + 'static,
{
    Arc::new(move |env, stop_signal| Box::pin(start(env, stop_signal)))
}

/// As [`unless_stopped`], but the program has its turn before the signal.
pub(crate) async fn until_stopped(
    mut stop_signal: StopSignal,
    program: impl Future<Output = Result<(), String>>,
) -> Result<(), String> {
    tokio::select! {
        biased;
        result = program => result,
        () = stop_requested(&mut stop_signal) => Ok(()),
    }
}

/// Waits for the stop signal.
pub async fn stop_requested(stop_signal: &mut StopSignal) {
    if stop_signal.wait_for(|stop| *stop).await.is_err() {
        // The unit is gone, so no signal will come.
        std::future::pending().await
    }
}

/// Runs a program, and drops it at the stop signal.
pub(crate) async fn unless_stopped(
    mut stop_signal: StopSignal,
    program: impl Future<Output = Result<(), String>>,
) -> Result<(), String> {
    tokio::select! {
        biased;
        () = stop_requested(&mut stop_signal) => Ok(()),
        result = program => result,
    }
}

/// A machine with its units.
#[derive(Clone)]
pub struct SupervisedMachine {
    /// The machine.
    pub host: Host,
    /// Its units.
    pub units: Vec<Unit>,
}

/// A unit of a machine.
#[derive(Clone)]
pub struct Unit {
    world: World,
    machine: String,
    name: String,
    state: Arc<Lock<State>>,
    /// Held during a restart. Two at once would start the program twice.
    restarting: Arc<tokio::sync::Mutex<()>>,
}

// The mutex guards no data.
impl std::panic::UnwindSafe for Unit {}
impl std::panic::RefUnwindSafe for Unit {}

struct State {
    program: Program,
    /// It grows at each start and stop, which ends the supervision of the one before.
    generation: u64,
    running: Option<(Process, watch::Sender<bool>)>,
}

impl Unit {
    /// A stopped unit.
    pub fn new(world: World, machine: &str, name: &str, program: Program) -> Self {
        let state = State { program, generation: 0, running: None };
        Unit {
            world,
            machine: machine.to_owned(),
            name: name.to_owned(),
            state: Arc::new(Lock::new(state)),
            restarting: Arc::default(),
        }
    }

    /// A unit whose program starts at once.
    pub(crate) fn started(world: World, machine: &str, name: &str, program: Program) -> Self {
        let unit = Unit::new(world, machine, name, program);
        unit.start();
        unit
    }

    /// The unit's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn machine(&self) -> &str {
        &self.machine
    }

    /// Starts the program, and restarts it whenever it ends.
    pub fn start(&self) {
        let generation = {
            let mut state = self.state.lock();
            state.generation += 1;
            state.generation
        };
        self.launch();
        let unit = self.clone();
        self.world.spawn(async move { unit.supervise(generation).await });
    }

    fn launch(&self) {
        let program = self.state.lock().program.clone();
        let (stop, stop_signal) = watch::channel(false);
        let process =
            self.world.start(&self.machine, &self.name, move |env| program(env, stop_signal));
        self.state.lock().running = Some((process, stop));
    }

    async fn supervise(&self, generation: u64) {
        loop {
            let Some(process) = self.process() else { return };
            let exit = process.exited().await;
            if !self.is_current(generation) {
                return;
            }
            if let Exit::Returned(Err(why)) = &exit {
                tracing::debug!(kind = "unit.failed", unit = %self.name, machine = %self.machine, "{why}");
            }
            tokio::time::sleep(RESTART).await;
            while !self.world.has_power(&self.machine) {
                tokio::time::sleep(RESTART).await;
            }
            if !self.is_current(generation) {
                return;
            }
            self.launch();
        }
    }

    fn is_current(&self, generation: u64) -> bool {
        self.state.lock().generation == generation
    }

    /// The current process.
    pub fn process(&self) -> Option<Process> {
        self.state.lock().running.as_ref().map(|(process, _)| process.clone())
    }

    /// Stops the program until the next [`Unit::start`].
    pub async fn stop(&self) {
        let running = {
            let mut state = self.state.lock();
            state.generation += 1;
            state.running.take()
        };
        let Some((process, stop)) = running else { return };
        stop.send_replace(true);
        if tokio::time::timeout(STOP, process.exited()).await.is_err() {
            self.world.kill(&process);
        }
    }

    /// Waits until the machine has power, then restarts the program. `upgrade` replaces the program.
    ///
    /// # Errors
    /// The machine stays without power for [`RETRY_LIMIT`].
    pub async fn restart(&self, upgrade: Option<Program>) -> Result<(), String> {
        self.restart_after(Duration::ZERO, upgrade).await
    }

    /// As [`Unit::restart`], with a pause between the stop and the start.
    pub(crate) async fn restart_after(
        &self,
        pause: Duration,
        upgrade: Option<Program>,
    ) -> Result<(), String> {
        retry(RETRY_LIMIT, || async {
            let has_power = self.world.has_power(&self.machine);
            has_power.ok_or_else(|| format!("{} does not answer", self.machine))
        })
        .await?;
        let _alone = self.restarting.lock().await;
        if let Some(program) = upgrade {
            self.replace(program);
        }
        self.stop().await;
        crate::base::retry::wait(pause).await;
        self.start();
        Ok(())
    }

    /// Uses another program from the next start on.
    pub fn replace(&self, program: Program) {
        self.state.lock().program = program;
    }
}
