//! Watches a running program: its output, its readiness, requests to stop, and its exit.

use std::collections::VecDeque;
use std::future::pending;
use std::net::SocketAddr;

use futures_util::FutureExt;
use harness_env::host::BoxFuture;
use harness_vtime::{Child, Event, Exit, Host, Incident, Interface, Rest, ansi};

use super::Program;
use super::assertions::program_assertions;
use super::driver::Purpose;
use super::drives::programs;
use super::panics::Panic;
use crate::hosts::disk_errors::DiskErrors;
use crate::hosts::unit::Unit;
use crate::hosts::units::units;
use crate::hosts::user_code::user_code;
use crate::model::error::Result;
use crate::state;
use crate::state::report::{fail, fail_as_inconclusive, report};

/// The number of lines in the error of a program that has failed.
const LAST_LINES: usize = 6;
/// The characters of each.
const LAST_LINE_MAX: usize = 1000;

pub(super) struct Supervisor<'a> {
    /// The host or pod.
    owner: String,
    host: String,
    is_pod: bool,
    restarts_on_error: bool,
    disk_errors: DiskErrors,
    program: &'a Program,
    purpose: Purpose<'a>,
    interface: Interface,
    /// `None` once the program was asked to stop.
    stop: Option<BoxFuture<'static, ()>>,
    last_lines: VecDeque<String>,
    output: Vec<u8>,
    printed_panic: Panic,
    /// Whether it has panicked, perhaps with a hook of its own.
    has_panicked: bool,
    has_main_thread_panicked: bool,
    /// Whether it has run a Rust program whose panics show only in the output.
    is_stripped: bool,
    has_orphans: bool,
}

pub(super) fn log_line(line: &str) {
    let line = ansi::strip(line);
    if !line.trim().is_empty() {
        tracing::info!(target: "program", "{line}");
    }
}

impl<'a> Supervisor<'a> {
    pub fn new(
        unit: &Unit,
        program: &'a Program,
        purpose: Purpose<'a>,
        interface: Interface,
        stop: impl Future<Output = ()> + Send + 'static,
    ) -> Self {
        Supervisor {
            owner: unit.label(),
            host: unit.host.clone(),
            is_pod: unit.pod.is_some(),
            disk_errors: DiskErrors::from_now(&unit.host),
            restarts_on_error: units().restarts_on_error(unit),
            program,
            purpose,
            interface,
            stop: Some(stop.boxed()),
            last_lines: VecDeque::new(),
            output: Vec::new(),
            printed_panic: Panic::default(),
            has_panicked: false,
            has_main_thread_panicked: false,
            is_stripped: false,
            has_orphans: false,
        }
    }

    pub fn finish(mut self, exit: Exit) -> Result<Vec<u8>> {
        let name = &self.program.command.name;
        let ending = format!("{name} has ended with {exit}{}", self.printed());
        // With `panic = "abort"`, only a panic of the main thread stands for an unsuccessful exit.
        let is_excused = self.has_main_thread_panicked || self.disk_errors.are_recent();
        let has_crashed = exit.is_crash() || (exit == Exit::Signal(libc::SIGABRT) && !is_excused);
        if std::mem::take(&mut self.has_panicked)
            && (exit == Exit::Status(0) || has_crashed || !self.may_exit())
        {
            self.report_panic();
        } else if has_crashed {
            // Neither `restart_on_error`, a request to stop nor a caller that retries excuses that.
            fail(format!("{}: {ending}", self.owner));
        }
        if self.stop.is_none() && !has_crashed {
            return Ok(std::mem::take(&mut self.output));
        }
        // A real container ends with its first process too.
        if exit == Exit::Status(0) && self.has_orphans && !self.is_pod {
            fail_as_inconclusive(&format!(
                "{name} on {} has left a process running, but a program ends with its first process. Keep a \
                 server in the foreground, or end the script with `wait`",
                self.owner
            ));
        }
        let was_serving = matches!(self.purpose, Purpose::Host(start) if start.borrow().is_ready);
        if exit == Exit::Status(0) && !(was_serving && self.disk_errors.are_recent()) {
            return Ok(std::mem::take(&mut self.output));
        }
        Err(ending.into())
    }

    fn is_supervised(&self) -> bool {
        matches!(self.purpose, Purpose::Host(_) | Purpose::Pod)
    }

    /// Returns whether the program would start again after an unsuccessful exit, such as that after `unwrap`.
    fn may_exit(&self) -> bool {
        self.restarts_on_error || (self.is_supervised() && self.disk_errors.are_recent())
    }

    fn printed(&self) -> String {
        match &Vec::from(self.last_lines.clone())[..] {
            [] => String::new(),
            [line] => format!(", after printing: {line}"),
            lines => format!(", after printing:\n  {}", lines.join("\n  ")),
        }
    }

    /// Only its output shows the panic of a stripped program. Any other one can just be quoting a panic.
    fn infer_panic(&mut self) {
        if self.is_stripped && self.printed_panic.has_begun() {
            self.has_panicked = true;
            self.has_main_thread_panicked |= self.printed_panic.is_in_main_thread;
        }
    }

    fn report_panic(&self) {
        let message = self.printed_panic.message().map(|message| format!(": {message}"));
        fail(format!("{} panicked{}", self.owner, message.unwrap_or_else(|| self.printed())));
    }

    /// A PID that a command has read from the server's files means another process in its own container.
    fn refuse_signal(&self, sender: &str) {
        let has_server =
            programs().servers.borrow().get(&self.host).is_some_and(|it| it.strong_count() > 0);
        if has_server
            && matches!(self.purpose, Purpose::Command | Purpose::Output)
            && self.stop.is_some()
        {
            fail_as_inconclusive(&format!(
                "{sender} on {} has sent a signal that cannot reach the host's server, because each program has \
                 its own processes. Use the server's protocol, as with `select pg_reload_conf()`, or \
                 `sim.terminate` and `sim.restart`",
                self.host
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

impl Host for Supervisor<'_> {
    async fn take(&mut self, event: Event) {
        let Event::Line(line) = event else { return };
        if !matches!(self.purpose, Purpose::Probe) {
            log_line(&line);
        }
        let line = ansi::strip(&line);
        self.printed_panic.read(&line);
        self.infer_panic();
        if line.trim().is_empty() {
            return;
        }
        if self.last_lines.len() == LAST_LINES {
            self.last_lines.pop_front();
        }
        self.last_lines.push_back(line.chars().take(LAST_LINE_MAX).collect());
    }

    fn notice(&mut self, incident: Incident) {
        let (owner, name) = (&self.owner, &self.program.command.name);
        match incident {
            Incident::Panic { is_in_main_thread } => {
                self.has_panicked = true;
                self.has_main_thread_panicked |= is_in_main_thread;
            }
            Incident::Stripped => {
                self.is_stripped = true;
                self.infer_panic();
            }
            Incident::Crash { signal } => fail(format!(
                "{owner}: a subprocess of {name} has ended with {}{}",
                Exit::Signal(signal),
                self.printed()
            )),
            Incident::Orphan => self.has_orphans = true,
            Incident::OwnSignal { program } => self.refuse_signal(&program),
            Incident::DroppedWrites(path) => report().detail(format!(
                "the failed sync has lost the unsynced writes of {owner} to {}",
                path.display()
            )),
            Incident::LostLines => user_code().has_lost_lines.set(true),
            Incident::LostBytes => fail_as_inconclusive(&format!(
                "{name} on {owner} has printed more than 1 GiB at once; let it write to a file"
            )),
        }
    }

    fn report(&mut self, line: &str) {
        program_assertions().read(line, &self.owner);
    }

    fn take_bytes(&mut self, bytes: &[u8]) {
        self.output.extend_from_slice(bytes);
    }

    fn doubt(&mut self, reason: &str) {
        let name = &self.program.command.name;
        report()
            .warn(format!("the seed may not repeat this run: {name} on {} {reason}", self.owner));
    }

    async fn inspect(&mut self, child: &mut Child, rest: &Rest) -> bool {
        // Unwinding can wait for the disk. `finish` judges a panic that ends the program.
        let may_be_ending = rest.exit.is_some() || (self.may_exit() && child.waits_for_disk());
        if self.has_panicked && !may_be_ending {
            self.report_panic();
        }
        if let Purpose::Host(start) = self.purpose
            && !start.borrow().is_ready
        {
            let listening = self.interface.listening();
            self.hint_at_private_ports(&listening);
            start.send_modify(|start| start.update(listening, child.waits_for_disk()));
        }
        false
    }

    async fn give(&mut self, child: &mut Child) {
        let Some(stop) = &mut self.stop else { return pending().await };
        stop.await;
        self.stop = None;
        // The first process of a real container also ignores a signal that it does not handle.
        if self.is_pod {
            child.signal(self.program.stop_signal);
        } else {
            child.signal_or_kill(self.program.stop_signal);
        }
    }
}

/// A kill in the same instant does not hide a panic.
impl Drop for Supervisor<'_> {
    fn drop(&mut self) {
        if self.has_panicked && state::is_active() && !self.may_exit() {
            self.report_panic();
        }
    }
}
