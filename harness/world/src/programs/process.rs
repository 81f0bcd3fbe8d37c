//! One run of a program on a machine.

use std::collections::VecDeque;
use std::pin::{Pin, pin};
use std::time::Duration;

use futures_util::future::OptionFuture;
use harness_env::Env;
use harness_vtime::{Child, Event, Exit, Host, Launch, Points, Rest, ansi};

use super::command::Container;
use super::trap::Traps;
use super::{Programs, Role, Shared, Spec};

/// The number of lines that are kept for a message. The traceback of a crash can be long.
const LINES_MAX: usize = 500;
/// The lines of JSON that each client adds to the events. Later ones enter only the digest and the history, which
/// needs a tenth of the memory for them.
const RECORDS_MAX: usize = 5000;
/// What a program with points needs. A stopped goroutine keeps its processor, and the signals with which Go would
/// preempt it cost time and change nothing.
const FOR_POINTS: [(&str, &str); 2] = [("GOMAXPROCS", "2"), ("GODEBUG", "asyncpreemptoff=1")];

/// The end of a program.
pub(crate) struct Ended {
    pub exit: Exit,
    /// Whether it was told to stop.
    pub is_asked: bool,
    /// The virtual time of its start.
    pub(super) began: Duration,
    /// Its last lines, each with its time from the scenario's zero.
    pub(super) lines: VecDeque<(f64, String)>,
}

/// Takes a client's raw output, because the lines of events are cut. An error ends the run.
type OnOutput<'a> = &'a mut (dyn FnMut(&[u8]) -> Result<(), String> + Send);

/// The machine around a program.
struct Machine<'a, Stop, OnLine> {
    programs: &'a Programs,
    /// The name of the program in messages.
    label: String,
    began: Duration,
    lines: VecDeque<(f64, String)>,
    /// The number of lines of a client that look like JSON.
    records: usize,
    on_line: OnLine,
    on_output: Option<OnOutput<'a>>,
    /// `None` once the program was told to stop.
    stop: Option<Pin<&'a mut Stop>>,
    traps: Traps,
    /// Whether it is meant to pause at points, and has none so far.
    lacks_points: bool,
}

impl<Stop, OnLine> Host for Machine<'_, Stop, OnLine>
where
    Stop: Future<Output = ()> + Send,
    OnLine: FnMut(&str) -> Result<(), String> + Send,
{
    async fn take(&mut self, event: Event) {
        let Event::Line(line) = event else { return };
        let is_record = self.on_output.is_some() && line.starts_with('{');
        self.records += usize::from(is_record);
        if is_record && self.records > RECORDS_MAX {
            tracing::debug!(kind = "program.line", "{line}");
        } else {
            tracing::info!(kind = "program.line", "{line}");
        }
        let line = ansi::strip(&line).into_owned();
        if let Err(why) = (self.on_line)(&line) {
            return self.programs.fail(format!("{}: {why}", self.label)).await;
        }
        let Shared { world, request, .. } = &*self.programs.0;
        self.lines.drain(..self.lines.len().saturating_sub(LINES_MAX - 1));
        self.lines.push_back((request.scenario.calendar.offset_of(world.wall()), line));
    }

    fn report(&mut self, line: &str) {
        let Shared { world, state, .. } = &*self.programs.0;
        state.lock().assertions.read(line, &self.label, (world.now(), world.wall().0));
    }

    fn doubt(&mut self, reason: &str) {
        let record = &mut self.programs.0.state.lock().record;
        record.programs.not_exact.get_or_insert_with(|| format!("{} {reason}", self.label));
    }

    async fn inspect(&mut self, child: &mut Child, rest: &Rest) -> bool {
        if let Some(read) = &mut self.on_output {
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

    async fn give(&mut self, child: &mut Child) {
        tokio::select! {
            biased;
            Some(()) = OptionFuture::from(self.stop.as_mut()) => {
                self.stop = None;
                child.terminate();
            }
            Some(order) = self.traps.orders.recv() => self.traps.set(child, order),
            else => std::future::pending().await,
        }
    }
}

impl Programs {
    /// Runs a program on the machine of `env`. It gets `SIGTERM` when `stop` ends, and is killed when this is dropped.
    /// `on_line` gets each line of its output, and ends the run with an error.
    pub async fn run(
        &self,
        env: &Env,
        spec: &Spec,
        stop: impl Future<Output = ()> + Send,
        on_line: impl FnMut(&str) -> Result<(), String> + Send,
    ) -> Ended {
        let (mut child, _) = self.spawn(env, spec).await;
        let _entrance =
            spec.is_supervised().then(|| self.admit_commands(&env.identity().machine, &child));
        self.drive(env, spec, &mut child, stop, on_line).await
    }

    /// As [`Programs::run`], for a client.
    pub async fn run_client(
        &self,
        env: &Env,
        spec: &Spec,
        stop: impl Future<Output = ()> + Send,
        on_output: OnOutput<'_>,
    ) -> Ended {
        let (mut child, _) = self.spawn(env, spec).await;
        self.host(env, spec, &mut child, stop, |_| Ok(()), Some(on_output)).await
    }

    /// As [`Programs::run`], for a program that has started.
    pub(super) async fn drive(
        &self,
        env: &Env,
        spec: &Spec,
        child: &mut Child,
        stop: impl Future<Output = ()> + Send,
        on_line: impl FnMut(&str) -> Result<(), String> + Send,
    ) -> Ended {
        self.host(env, spec, child, stop, on_line, None).await
    }

    async fn host(
        &self,
        env: &Env,
        spec: &Spec,
        child: &mut Child,
        stop: impl Future<Output = ()> + Send,
        on_line: impl FnMut(&str) -> Result<(), String> + Send,
        on_output: Option<OnOutput<'_>>,
    ) -> Ended {
        let (world, name, stop) = (self.0.world, &env.identity().machine, pin!(stop));
        let mut machine = Machine {
            programs: self,
            label: spec.label(name),
            began: world.now(),
            lines: VecDeque::new(),
            records: 0,
            on_line,
            on_output: on_output.map(|it| it as OnOutput<'_>),
            stop: Some(stop),
            traps: self.traps_of(name, spec),
            lacks_points: spec.points.pauses > 0.0,
        };
        self.0.state.lock().exits.note_start(&machine.label);
        let result = child.drive(world, env, &mut machine).await;
        let Machine { label, began, lines, stop, .. } = machine;
        match result {
            Ok(exit) => {
                Ended { exit: child.intended_exit(exit), is_asked: stop.is_none(), began, lines }
            }
            Err(error) => self.fail(format!("{label}: {error}")).await,
        }
    }

    /// Starts a program. Also returns the container of another one, if it runs in that.
    pub(super) async fn spawn(&self, env: &Env, spec: &Spec) -> (Child, Option<Container>) {
        let (machine, interface) = self.boot(&env.identity().machine).await;
        loop {
            let container =
                self.container(&env.identity().machine).filter(|_| spec.role == Role::Command);
            let launch = self.prepare(env, spec, &machine, container.as_ref()).await;
            match launch.spawn_in(self.0.world).await {
                Ok(mut child) => {
                    child.join(&interface);
                    return (child, container);
                }
                Err(_) if container.is_some_and(|it| !it.is_alive()) => {}
                Err(error) => self.fail(error).await,
            }
        }
    }

    async fn prepare(
        &self,
        env: &Env,
        spec: &Spec,
        machine: &harness_vtime::Machine,
        container: Option<&Container>,
    ) -> Launch {
        let name = &env.identity().machine;
        let interior = container.map(|container| container.interior.clone());
        let mut launch = match self.0.surroundings.launch(spec, name, machine, interior) {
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
