//! Decides what a program's output, crashes and end mean for a test in `sim()`.

use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::Fuse;
use harness_env::host::BoxFuture;
use harness_programs::{Cause, Crash, Ending, Log, Owner, ansi};
use harness_vtime::{Child, Clock, Exit, Incident, Interface, Rest};
use send_wrapper::SendWrapper;

use super::Program;
use super::assertions::program_assertions;
use super::driver::Purpose;
use super::drives::programs;
use super::gateway::pace::Pace;
use crate::hosts::disk_errors::DiskErrors;
use crate::hosts::unit::Unit;
use crate::hosts::units::units;
use crate::hosts::user_code::user_code;
use crate::model::error::{Error, Result};
use crate::model::outcome::Reason;
use crate::state::disturbance::disturbance;
use crate::state::observer::observer;
use crate::state::report::{fail, fail_as_inconclusive, report};
use crate::state::secrets;

pub(super) struct Policy<'a> {
    /// The host or pod.
    owner: String,
    unit: SendWrapper<Rc<Unit>>,
    disk_errors: DiskErrors,
    program: &'a Program,
    purpose: SendWrapper<Purpose<'a>>,
    pace: Option<Pace>,
    interface: Interface,
    stop_signal: i32,
    stop: Fuse<BoxFuture<'static, ()>>,
    is_stopping: bool,
    /// Whether the search watches its threads.
    is_watched: bool,
    output: Vec<u8>,
}

impl<'a> Policy<'a> {
    pub fn new(
        unit: &Rc<Unit>,
        program: &'a Program,
        purpose: Purpose<'a>,
        interface: Interface,
        (stop_signal, stop): (i32, impl Future<Output = ()> + Send + 'static),
    ) -> Self {
        Policy {
            owner: unit.label(),
            disk_errors: DiskErrors::from_now(unit),
            unit: SendWrapper::new(unit.clone()),
            program,
            purpose: SendWrapper::new(purpose),
            pace: if let Purpose::Suite(gateway) = purpose { Pace::of(gateway) } else { None },
            interface,
            stop_signal,
            stop: stop.boxed().fuse(),
            is_stopping: false,
            is_watched: false,
            output: Vec::new(),
        }
    }

    /// Returns the output of a program that has succeeded.
    pub fn conclude(&mut self, ending: Ending) -> Result<Vec<u8>> {
        let Ending { exit, is_asked, has_orphans, .. } = ending;
        let name = &self.program.command.name;
        if !ending.is_success() {
            note_secrets(&ending.log);
        }
        if self.is_suite() {
            let failure = || Error::from(ending.describe_failed_tests(name));
            return match ending.is_success() {
                true => Ok(Vec::new()),
                false => Err(failure().with_names(ending.further_failed_tests())),
            };
        }
        let error = format!("{name} has ended with {exit}{}", ending.log.after_printing());
        // Neither `restart_on_error`, a request to stop nor a caller that retries excuses a crash.
        if let Some(crash) = self.find_crash(ending) {
            self.report(&crash);
            return Err(error.into());
        }
        // A real container ends with its first process too.
        if exit == Exit::Status(0)
            && has_orphans
            && !is_asked
            && self.unit.pod.is_none()
            && !self.program.is_image()
        {
            fail_as_inconclusive(&format!(
                "{name} on {} has left a process running, but a program ends with its first process. Keep a \
                 server in the foreground, or end the script with `wait`",
                self.owner
            ));
        }
        let was_serving = matches!(*self.purpose, Purpose::Host(start) if start.borrow().is_ready);
        let must_go_on = self.program.runs_forever || was_serving && self.disk_errors.are_recent();
        // A command is asked to end only by the end of its container.
        let is_asked = is_asked && !matches!(*self.purpose, Purpose::Exec);
        if is_asked || (exit == Exit::Status(0) && !must_go_on) {
            return Ok(std::mem::take(&mut self.output));
        }
        Err(error.into())
    }

    fn is_suite(&self) -> bool {
        matches!(*self.purpose, Purpose::Suite(_))
    }

    fn find_crash(&self, Ending { exit, crash, panic, log, .. }: Ending) -> Option<Crash> {
        // Databases abort if they cannot write, and with `panic = "abort"` so does `unwrap`.
        let is_excused = exit == Exit::Signal(libc::SIGABRT) && self.disk_errors.are_recent();
        let panic = match crash {
            Some(Crash { cause: Cause::Panic(panic), .. }) if is_excused => Some(panic),
            Some(crash) if !is_excused => return Some(crash),
            _ => panic,
        };
        panic
            .filter(|_| !self.tolerates_exit())
            .map(|panic| Crash { cause: Cause::Panic(panic), log })
    }

    fn report(&self, crash: &Crash) {
        let message = match crash.cause {
            Cause::Panic(_) | Cause::Exception(_) => crash.describe(&self.owner),
            _ => format!("{}: {}", self.owner, crash.describe(&self.program.command.name)),
        };
        note_secrets(&crash.log);
        fail(Reason { location: crash.cause.location().map(str::to_owned), ..message.into() });
    }

    /// A PID that a command has read from the server's files means another process in its own container.
    fn refuse_signal(&self, sender: &str) {
        let has_server = programs()
            .servers
            .borrow()
            .get(&self.unit.host)
            .is_some_and(|it| it.strong_count() > 0);
        if has_server
            && matches!(*self.purpose, Purpose::Command | Purpose::Output)
            && !self.is_stopping
        {
            fail_as_inconclusive(&format!(
                "{sender} on {} has sent a signal that cannot reach the host's server, because each program has \
                 its own processes. Run the command with `sim.exec`",
                self.unit.host
            ));
        }
    }

    fn hint_at_private_ports(&self, listening: &[SocketAddr]) {
        if let Some(address) = listening.first()
            && listening.iter().all(|address| address.ip().is_loopback())
        {
            report().hint(format!(
                "{} listens on {address}, which other hosts cannot reach",
                self.owner
            ));
        }
    }
}

/// A message can quote any of these lines.
fn note_secrets(log: &Log) {
    log.lines().for_each(|line| secrets().borrow_mut().learn_text(&line.text));
}

impl Owner for Policy<'_> {
    fn line(&mut self, line: &str) {
        let line = ansi::strip(line);
        if let Purpose::Host(start) = *self.purpose {
            start.send_if_modified(|start| start.read(&line));
        }
        if !matches!(*self.purpose, Purpose::Probe) && !line.trim().is_empty() {
            tracing::info!(target: "program", "{line}");
        }
    }

    fn output(&mut self, bytes: &[u8]) {
        self.output.extend_from_slice(bytes);
    }

    fn assertion(&mut self, line: &str) {
        program_assertions().read(line, &self.owner);
    }

    fn doubt(&mut self, reason: &str) {
        let name = &self.program.command.name;
        report()
            .warn(format!("the seed may not repeat this run: {name} on {} {reason}", self.owner));
    }

    fn worker_crash(&mut self, crash: Crash) {
        if self.is_suite() || units().allows_worker_crashes(&self.unit) {
            report().detail(crash.cause.describe(&self.owner));
        } else {
            self.report(&crash);
        }
    }

    fn incident(&mut self, incident: Incident) {
        let (owner, name) = (&self.owner, &self.program.command.name);
        match incident {
            Incident::OwnSignal { program } => self.refuse_signal(&program),
            Incident::DroppedWrites(path) => report().detail(format!(
                "the failed sync has lost the unsynced writes of {owner} to {}",
                path.display()
            )),
            Incident::Zone(name) => observer().note_zone(&name),
            Incident::LostLines => user_code().has_lost_lines.set(true),
            Incident::LostBytes => fail_as_inconclusive(&format!(
                "{name} on {owner} has printed more than 1 GiB at once; let it write to a file"
            )),
            _ => {}
        }
    }

    /// It may if it would start again.
    fn tolerates_exit(&self) -> bool {
        let is_supervised = matches!(*self.purpose, Purpose::Host(_) | Purpose::Pod);
        units().restarts_on_error(&self.unit) || (is_supervised && self.disk_errors.are_recent())
    }

    fn prepare(&mut self, child: &mut Child) {
        if !self.is_watched && self.purpose.can_stall() {
            self.is_watched =
                programs().attend.get().is_some_and(|attend| attend(self.unit.process().id, child));
        }
    }

    async fn inspect(&mut self, child: &mut Child, _: &Rest) -> bool {
        if let Purpose::Host(start) = *self.purpose
            && (!start.borrow().is_ready || self.program.is_image())
        {
            let listening = self.interface.listening();
            let was_ready = start.borrow().is_ready;
            if !was_ready {
                self.hint_at_private_ports(&listening);
            }
            start.send_modify(|start| start.update(listening, child.waits_for_disk()));
            // An entry point does not sync what it writes, and a real first start lies long before any fault.
            if self.program.is_image() && !was_ready && start.borrow().is_ready {
                programs().flush(Some(&self.unit.host));
            }
        }
        false
    }

    fn clock(&mut self, clock: Clock) -> Clock {
        self.pace.as_mut().map_or(clock, |pace| pace.read(clock))
    }

    fn time_for(&self, wait: Duration) -> Duration {
        self.pace.as_ref().map_or(wait, |pace| pace.time_for(wait))
    }

    async fn input(&mut self, child: &mut Child) {
        if let Some(pace) = &mut self.pace {
            return pace.changed().await;
        }
        if self.is_watched {
            // The end of a stall is one of these changes.
            let mut faults = disturbance().subscribe();
            tokio::select! {
                biased;
                () = &mut self.stop => {}
                _ = faults.changed() => return,
            }
        } else {
            (&mut self.stop).await;
        }
        self.is_stopping = true;
        // The first process of a real container also ignores a signal that it does not handle.
        if self.unit.pod.is_some() {
            child.signal(self.stop_signal);
        } else {
            child.signal_or_kill(self.stop_signal);
        }
    }
}
