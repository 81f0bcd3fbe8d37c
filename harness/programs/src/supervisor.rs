//! Runs a program in lock step with a simulation.
//!
//! The two never run at the same time, and the clock moves only in the simulation. The program runs until all its
//! threads wait; the simulation runs until the network, the disk or the [`Owner`] wakes the program, or until its next
//! deadline. The supervisor is a part of a simulated process, so a kill, a pause or a skewed clock reaches the program too.

use std::future::pending;
use std::time::Duration;

use harness_env::Env;
use harness_sim::World;
use harness_sim::program_driver::{is_interrupted, outside};
use harness_vtime::{Child, Clock, Error, Event, Exit, Incident, Launch, Rest};
use tokio::sync::watch;
use tokio::task::yield_now;
use tokio::time::sleep;

use crate::crashes::{Cause, Crash, Panics, Verdict};
use crate::ending::Ending;
use crate::exceptions::Exceptions;
use crate::exec::Container;
use crate::log::Log;

/// The time between two runs of a program that nothing wakes.
const IDLE: Duration = Duration::from_hours(24);

/// The part of a simulation that surrounds a program: it takes the output, and gives the input.
pub trait Owner: Send {
    /// Takes a line of the output, with its escape sequences.
    fn line(&mut self, _line: &str) {}

    /// Takes the unchanged output, with [`Launch::keep_output`].
    fn output(&mut self, _bytes: &[u8]) {}

    /// Takes a line that the program has written to the file of [`ASSERTIONS`](harness_vtime::ASSERTIONS). The line is
    /// empty when a process opens the file, and an unfinished line is passed again when it has grown.
    fn assertion(&mut self, _line: &str) {}

    /// Takes the reason why another run with the same seed can differ. It is a sentence without its subject.
    fn doubt(&mut self, reason: &str);

    /// Takes the crash of a subprocess or a thread, after which the first process has gone on.
    fn worker_crash(&mut self, crash: Crash);

    /// Takes an incident that does not concern the program's end.
    fn incident(&mut self, _incident: Incident) {}

    /// Returns whether the program may exit with an error now. If not, a panic counts before the program has unwound.
    fn tolerates_exit(&self) -> bool {
        true
    }

    /// Returns what the program's clocks show at a moment of the simulation.
    fn clock(&mut self, clock: Clock) -> Clock {
        clock
    }

    /// Returns the time of the simulation in which those clocks advance by `wait`.
    fn time_for(&self, wait: Duration) -> Duration {
        wait
    }

    /// Looks at the program before its threads run.
    fn prepare(&mut self, _child: &mut Child) {}

    /// Looks at the program whenever all its threads wait. Returns whether that can have woken one of them.
    fn inspect(&mut self, _child: &mut Child, _rest: &Rest) -> impl Future<Output = bool> + Send {
        async { false }
    }

    /// Waits for an input or a request to stop, and passes it on. The future is dropped if the program wakes first.
    fn input(&mut self, _child: &mut Child) -> impl Future<Output = ()> + Send {
        pending()
    }
}

/// The owner of a command that is not under test, and that has no input.
pub struct Unattended;

impl Owner for Unattended {
    fn doubt(&mut self, _: &str) {}

    fn worker_crash(&mut self, _: Crash) {}
}

/// A running program. Dropping it kills all its processes.
pub struct Supervisor {
    /// Its processes.
    pub child: Child,
    world: World,
    began: Duration,
    log: Log,
    panics: Panics,
    exceptions: Exceptions,
    /// The signal of a fault in the first process, which its runtime has turned into an exit.
    fault: Option<i32>,
    has_orphans: bool,
    /// Tells the commands in its container that it still exists.
    pub(crate) life: watch::Sender<()>,
    /// The container of another program, if it is a command in that.
    pub(crate) host: Option<Container>,
}

impl Supervisor {
    /// Starts a program. It executes nothing before [`run`](Self::run).
    ///
    /// # Errors
    /// As [`Launch::spawn`].
    pub fn start(world: World, launch: Launch) -> Result<Self, Error> {
        Ok(Supervisor {
            child: outside(move || launch.spawn())?,
            world,
            began: world.now(),
            log: Log::default(),
            panics: Panics::default(),
            exceptions: Exceptions::default(),
            fault: None,
            has_orphans: false,
            life: watch::Sender::new(()),
            host: None,
        })
    }

    /// Runs the program with the clocks of `env` until its first process ends.
    ///
    /// # Errors
    /// The program cannot go on in virtual time. The owner has got what it wrote before.
    pub async fn run(&mut self, env: &Env, owner: &mut impl Owner) -> Result<Ending, Error> {
        let host = self.host.clone();
        let host_ends = async {
            match host {
                Some(host) => host.ended().await,
                None => pending().await,
            }
        };
        tokio::select! {
            biased;
            () = host_ends => {
                Ok(Ending { is_asked: true, ..self.end(Exit::Signal(libc::SIGKILL), owner) })
            }
            exit = self.drive(env, owner) => Ok(self.end(exit?, owner)),
        }
    }

    /// Gives the owner what a kill in the middle of a moment would hide: an unfinished line, and a panic.
    pub fn abandon(&mut self, owner: &mut impl Owner) {
        self.take_last_lines(owner);
        if self.panics.is_pending() && !owner.tolerates_exit() {
            self.report_panic(owner);
        }
    }

    async fn drive(&mut self, env: &Env, owner: &mut impl Owner) -> Result<Exit, Error> {
        let world = self.world;
        self.child.enter_run(env.identity());
        loop {
            let wall = Duration::from_nanos(env.wall().0.try_into().unwrap_or(0));
            let clock = owner.clock(Clock { elapsed: world.now(), wall });
            owner.prepare(&mut self.child);
            let (began, advanced) = (world.now(), self.child.advance(clock));
            let mut rest = advanced.inspect_err(|_| self.take_last_lines(owner))?;
            self.take(&mut rest, owner);
            if is_interrupted() {
                // The next poll comes when the process resumes, if it ever does.
                yield_now().await;
                continue;
            }
            // Unwinding can wait for the disk. `end` judges a panic that ends the program.
            if self.panics.is_pending()
                && rest.exit.is_none()
                && !(owner.tolerates_exit() && self.child.waits_for_disk())
            {
                self.report_panic(owner);
            }
            if owner.inspect(&mut self.child, &rest).await {
                continue;
            }
            if let Some(exit) = rest.exit {
                return Ok(exit);
            }
            let wait = rest.deadline.map_or(IDLE, |at| at.saturating_sub(clock.elapsed).min(IDLE));
            let wait = owner.time_for(wait).saturating_sub(world.now() - began);
            let woken = self.child.woken();
            tokio::select! {
                biased;
                () = owner.input(&mut self.child) => {}
                () = woken => {}
                () = sleep(wait) => {}
            }
        }
    }

    /// Passes on what the program has done since its last rest.
    fn take(&mut self, rest: &mut Rest, owner: &mut impl Owner) {
        if let Some(reason) = rest.doubt {
            owner.doubt(reason);
        }
        rest.reports.iter().for_each(|line| owner.assertion(line));
        for event in &rest.events {
            if let Event::Line(line) = event {
                self.take_line(line, owner);
            }
        }
        owner.output(&rest.output);
        for incident in rest.incidents.drain(..) {
            match incident {
                Incident::Panic { is_in_main_thread } => self.panics.note(is_in_main_thread),
                Incident::Stripped => self.panics.note_stripped(),
                Incident::Crash { signal, is_first: true } => self.fault = Some(signal),
                Incident::Crash { signal, is_first: false } => {
                    owner.worker_crash(self.crash(Cause::Subprocess(signal)));
                }
                Incident::Orphan => self.has_orphans = true,
                other => owner.incident(other),
            }
        }
    }

    fn take_line(&mut self, line: &str, owner: &mut impl Owner) {
        owner.line(line);
        let line = self.log.push(self.world.wall(), line);
        self.panics.read(line);
        if let Some(exception) = self.exceptions.read(line) {
            owner.worker_crash(self.crash(Cause::Exception(exception)));
        }
    }

    fn take_last_lines(&mut self, owner: &mut impl Owner) {
        self.child.last_lines().iter().for_each(|line| self.take_line(line, owner));
    }

    fn report_panic(&mut self, owner: &mut impl Owner) {
        let panic = self.panics.take().expect("a panic is pending");
        owner.worker_crash(self.crash(Cause::Panic(panic)));
    }

    fn crash(&self, cause: Cause) -> Crash {
        Crash { cause, log: self.log.clone() }
    }

    fn end(&mut self, actual: Exit, owner: &mut impl Owner) -> Ending {
        let exit = self.child.intended_exit(actual);
        let (mut crash, mut panic) = (None, None);
        match self.panics.judge(exit, self.fault.take()) {
            Verdict::Orderly => {}
            Verdict::GaveUp(cause) => panic = Some(cause),
            Verdict::Survived(cause) => owner.worker_crash(self.crash(Cause::Panic(cause))),
            Verdict::Crashed(cause) => crash = Some(self.crash(cause)),
        }
        Ending {
            exit,
            code: actual.code(),
            is_asked: self.child.was_signalled(),
            began: self.began,
            crash,
            panic,
            has_orphans: self.has_orphans,
            log: std::mem::take(&mut self.log),
        }
    }
}
