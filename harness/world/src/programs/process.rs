//! One run of a program on a machine.

use std::pin::{Pin, pin};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::Fuse;
use harness_env::Env;
use harness_programs::{Crash, Ending, Machine, Owner, Supervisor, ansi};
use harness_vtime::{Child, Error, Exit, Launch, Points, Rest};

use super::trap::Traps;
use super::{Programs, Role, Shared, Spec};

/// The lines of JSON that each client adds to the events. Later ones enter only the digest and the history, which
/// needs a tenth of the memory for them.
const RECORDS_MAX: usize = 5000;
/// What a program with points needs. A stopped goroutine keeps its processor, and the signals with which Go would
/// preempt it cost time and change nothing.
const FOR_POINTS: [(&str, &str); 2] = [("GOMAXPROCS", "2"), ("GODEBUG", "asyncpreemptoff=1")];

/// Takes a client's raw output, because the lines of events are cut. An error ends the run.
type OnOutput<'a> = &'a mut (dyn FnMut(&[u8]) -> Result<(), String> + Send);

/// Where the output of a program goes, besides the events.
pub(crate) enum Reader<'a> {
    None,
    Lines(&'a mut (dyn FnMut(&str) + Send)),
    Client(OnOutput<'a>),
}

/// The machine around a program.
struct Run<'a, 'r, Stop> {
    programs: &'a Programs,
    machine: &'a str,
    spec: &'a Spec,
    /// The name of the program in messages.
    label: String,
    began: Duration,
    /// The number of lines of a client that look like JSON.
    records: usize,
    reader: Reader<'r>,
    stop: Pin<&'a mut Fuse<Stop>>,
    traps: Traps,
    /// Whether it is meant to pause at points, and has none so far.
    lacks_points: bool,
}

impl<Stop: Future<Output = ()> + Send> Owner for Run<'_, '_, Stop> {
    fn line(&mut self, line: &str) {
        let is_record = matches!(self.reader, Reader::Client(_)) && line.starts_with('{');
        self.records += usize::from(is_record);
        if is_record && self.records > RECORDS_MAX {
            tracing::debug!(kind = "program.line", "{line}");
        } else {
            tracing::info!(kind = "program.line", "{line}");
        }
        if let Reader::Lines(read) = &mut self.reader {
            read(&ansi::strip(line));
        }
    }

    fn worker_crash(&mut self, crash: Crash) {
        self.programs.judge_worker(self.machine, self.spec, self.began, &crash);
    }

    fn assertion(&mut self, line: &str) {
        let Shared { world, state, .. } = &*self.programs.0;
        state.lock().assertions.read(line, &self.label, (world.now(), world.wall().0));
    }

    fn doubt(&mut self, reason: &str) {
        let record = &mut self.programs.0.state.lock().record;
        record.programs.not_exact.get_or_insert_with(|| format!("{} {reason}", self.label));
    }

    async fn inspect(&mut self, child: &mut Child, rest: &Rest) -> bool {
        if let Reader::Client(read) = &mut self.reader {
            // A client that is killed can leave a part of a line.
            let last: &[u8] = if rest.exit == Some(Exit::Status(0)) { b"\n" } else { b"" };
            if let Err(why) = read(&rest.output).and_then(|()| read(last)) {
                return self.programs.fail(format!("{}: {why}", self.label)).await;
            }
        }
        // A script can start its program late.
        self.lacks_points = self.lacks_points && child.count_points(None) == 0;
        let is_late = self.programs.0.world.now() > self.began + super::trap::PATIENCE;
        if self.lacks_points && (rest.exit.is_some() || is_late) {
            self.programs.note(format!(
                "{} is never paused: it runs no Go program with a function that matches `points`",
                self.label
            ));
            self.lacks_points = false;
        }
        self.traps.update(child, rest.sprung.clone());
        false
    }

    async fn input(&mut self, child: &mut Child) {
        tokio::select! {
            biased;
            () = &mut self.stop => child.terminate(),
            Some(order) = self.traps.orders.recv() => self.traps.set(child, order),
        }
    }
}

impl Programs {
    /// Runs a program on the machine of `env`. It gets `SIGTERM` when `stop` ends, and is killed when this is dropped.
    pub async fn run(
        &self,
        env: &Env,
        spec: &Spec,
        stop: impl Future<Output = ()> + Send,
        reader: Reader<'_>,
    ) -> Ending {
        let mut supervisor = self.spawn(env, spec).await;
        if let Some(container) = spec.is_supervised().then(|| supervisor.container()) {
            self.0.state.lock().containers.insert(env.identity().machine.clone(), container);
        }
        self.drive(env, spec, &mut supervisor, stop, reader).await
    }

    /// As [`Programs::run`], for a program that has started.
    pub(super) async fn drive(
        &self,
        env: &Env,
        spec: &Spec,
        supervisor: &mut Supervisor,
        stop: impl Future<Output = ()> + Send,
        reader: Reader<'_>,
    ) -> Ending {
        let stop = pin!(stop.fuse());
        let mut run = self.owner(env, spec, stop, reader);
        let result = supervisor.run(env, &mut run).await;
        self.or_fail(&run.label, result).await
    }

    /// Runs what a command has started in the background.
    pub(super) async fn linger(&self, env: &Env, spec: &Spec, command: &mut Supervisor) {
        let stop = pin!(std::future::pending().fuse());
        let mut run = self.owner(env, spec, stop, Reader::None);
        let result = command.linger(env, &mut run).await;
        self.or_fail(&run.label, result).await;
    }

    fn owner<'a, 'r, Stop>(
        &'a self,
        env: &'a Env,
        spec: &'a Spec,
        stop: Pin<&'a mut Fuse<Stop>>,
        reader: Reader<'r>,
    ) -> Run<'a, 'r, Stop> {
        let machine = &env.identity().machine;
        let label = spec.label(machine);
        self.0.state.lock().exits.note_start(&label);
        Run {
            programs: self,
            machine,
            spec,
            label,
            began: self.0.world.now(),
            records: 0,
            reader,
            stop,
            traps: self.traps_of(machine, spec),
            lacks_points: spec.points.pauses > 0.0,
        }
    }

    async fn or_fail<T>(&self, label: &str, result: Result<T, Error>) -> T {
        match result {
            Ok(value) => value,
            Err(error) => self.fail(format!("{label}: {error}")).await,
        }
    }

    /// Starts a program. A command runs in the container of its machine's program, if there is one.
    pub(super) async fn spawn(&self, env: &Env, spec: &Spec) -> Supervisor {
        let (world, name) = (self.0.world, &env.identity().machine);
        let (machine, interface) = self.boot(name).await;
        let container = self.0.state.lock().containers.get(name).cloned();
        let container = container.filter(|it| spec.role == Role::Command && it.is_alive());
        let launch = self.prepare(env, spec, &machine, container.is_some()).await;
        let started = match container {
            Some(container) => container.exec(world, launch, spec.words[0].clone().into()),
            None => Supervisor::start(world, launch),
        };
        let mut supervisor = match started {
            Ok(supervisor) => supervisor,
            Err(error) => self.fail(error).await,
        };
        supervisor.child.join(&interface);
        supervisor
    }

    async fn prepare(&self, env: &Env, spec: &Spec, machine: &Machine, is_guest: bool) -> Launch {
        let name = &env.identity().machine;
        let mut launch = match self.0.surroundings.launch(spec, name, machine, is_guest) {
            Ok(launch) => launch,
            Err(why) => self.fail(why).await,
        };
        // The requests of a journey are one simulated process.
        launch.seed(env.rng(&format!("program at {:?}", self.0.world.now())).bits());
        if let Some(receiver) = spec.forward {
            launch.forward_output(receiver);
        }
        if spec.role == Role::Client {
            launch.keep_output();
        }
        let can_stop = spec.points.pauses > 0.0 || (self.0.has_traps && spec.is_supervised());
        if can_stop && !spec.points.patterns.is_empty() {
            launch.points(Points::new(spec.points.patterns.clone(), spec.points.pauses));
            FOR_POINTS.iter().for_each(|(name, value)| _ = launch.env(name, value));
            let variables = FOR_POINTS.map(|(name, value)| format!("{name}={value}")).join(" and ");
            self.note(format!("programs with points run with {variables}"));
        }
        launch
    }
}
