//! Watches a running program: its output, its readiness, requests to stop, and its exit.

use std::collections::VecDeque;
use std::future::pending;
use std::net::SocketAddr;

use futures_util::FutureExt;
use harness_env::host::BoxFuture;
use harness_vtime::{Child, Event, Exit, Host, Interface, Rest, ansi};

use super::Program;
use super::driver::Purpose;
use super::function::reported_panic;
use crate::hosts::unit::Unit;
use crate::hosts::units::units;
use crate::model::error::Result;
use crate::state::report::{fail, report};

/// The number of lines in the error of a program that has failed.
const LAST_LINES: usize = 6;
/// Shells and the JVM add a signal's number to this to get their exit status.
const SIGNAL_STATUS: i32 = 128;

pub(super) struct Supervisor<'a> {
    /// The host or pod.
    owner: String,
    is_pod: bool,
    restarts_on_error: bool,
    program: &'a Program,
    purpose: Purpose<'a>,
    interface: Interface,
    /// `None` once the program was asked to stop.
    stop: Option<BoxFuture<'static, ()>>,
    last_lines: VecDeque<String>,
    output: Vec<u8>,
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
            is_pod: unit.pod.is_some(),
            restarts_on_error: units().restarts_on_error(unit),
            program,
            purpose,
            interface,
            stop: Some(stop.boxed()),
            last_lines: VecDeque::new(),
            output: Vec::new(),
        }
    }

    pub fn finish(self, exit: Exit) -> Result<Vec<u8>> {
        let signal = self.program.stop_signal;
        let stops = [
            Exit::Signal(signal),
            Exit::Signal(libc::SIGKILL),
            Exit::Status(SIGNAL_STATUS + signal),
        ];
        if exit == Exit::Status(0) || (self.stop.is_none() && stops.contains(&exit)) {
            return Ok(self.output);
        }
        let printed = match &Vec::from(self.last_lines)[..] {
            [] => String::new(),
            [line] => format!(", after printing: {line}"),
            lines => format!(", after printing:\n  {}", lines.join("\n  ")),
        };
        Err(format!("{} has ended with {exit}{printed}", self.program.command.name).into())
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
        if let Some(message) = reported_panic(&line) {
            if !self.restarts_on_error {
                fail(format!("{} panicked: {message}", self.owner));
            }
            return;
        }
        let line = ansi::strip(&line);
        if line.trim().is_empty() {
            return;
        }
        tracing::info!(target: "program", "{line}");
        if self.last_lines.len() == LAST_LINES {
            self.last_lines.pop_front();
        }
        self.last_lines.push_back(line.into_owned());
    }

    fn take_bytes(&mut self, bytes: &[u8]) {
        self.output.extend_from_slice(bytes);
    }

    fn doubt(&mut self, reason: &str) {
        let name = &self.program.command.name;
        report()
            .warn(format!("the seed may not repeat this run: {name} on {} {reason}", self.owner));
    }

    async fn inspect(&mut self, child: &mut Child, _: &Rest) -> bool {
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
