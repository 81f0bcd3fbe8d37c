//! Runs `sim.exec` commands, health checks, probes and hooks inside a program's container.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use harness_programs::Spec;
use harness_sim::{Process, ProcessId};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;

use super::Program;
use super::drives::programs;
use crate::hosts::units::units;

pub(super) struct Request {
    pub words: Vec<String>,
    pub sender: Sender,
    /// It gets the output, and is closed when the sender stops waiting.
    pub result: oneshot::Sender<Result<String, String>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sender {
    Test,
    #[cfg_attr(
        not(feature = "images"),
        expect(dead_code, reason = "only Compose has health checks")
    )]
    HealthCheck,
    Kubelet,
}

pub(crate) async fn run(host: &str, words: Vec<String>) -> Result<String, String> {
    send(host, words, Sender::Test).await
}

#[cfg(feature = "images")]
pub(super) async fn check(host: &str, words: Vec<String>) -> Result<(), String> {
    send(host, words, Sender::HealthCheck).await.map(drop)
}

pub(super) fn is_running(host: &str) -> bool {
    process_of(host).is_some()
}

fn process_of(host: &str) -> Option<Process> {
    units().of_host(host).map(|unit| unit.process()).filter(Process::is_alive)
}

async fn send(host: &str, words: Vec<String>, sender: Sender) -> Result<String, String> {
    if !programs().hosts.borrow().contains_key(host) {
        return Err(format!("{host} is not the host of a `sim.program`"));
    }
    let process =
        process_of(host).ok_or_else(|| format!("the program on {host} is not running"))?;
    let (result, ended) = oneshot::channel();
    programs().requests.send(process.id, Request { words, sender, result });
    tokio::select! {
        biased;
        Ok(result) = ended => result,
        _ = process.exited() => Err(format!("the program on {host} has ended")),
    }
}

/// By the simulated process of each container. A hook can come before its program has started.
#[derive(Default)]
pub(super) struct Requests(RefCell<BTreeMap<ProcessId, Channel>>);

type Channel = (UnboundedSender<Request>, Option<UnboundedReceiver<Request>>);

impl Requests {
    fn with_channel<T>(&self, process: ProcessId, f: impl FnOnce(&mut Channel) -> T) -> T {
        f(self.0.borrow_mut().entry(process).or_insert_with(|| {
            let (sender, receiver) = unbounded_channel();
            (sender, Some(receiver))
        }))
    }

    pub fn send(&self, process: ProcessId, request: Request) {
        self.with_channel(process, |(sender, _)| _ = sender.send(request));
    }

    pub fn receiver(&self, process: ProcessId) -> UnboundedReceiver<Request> {
        self.with_channel(process, |(_, receiver)| {
            receiver.take().expect("a container has one program")
        })
    }
}

impl Program {
    /// Returns a command with the variables and the directory of this program. A path in the real image stands for
    /// the executable of that name beside this program, or on this machine.
    pub(super) fn sibling(&self, words: &[String]) -> io::Result<Program> {
        let first = Path::new(words.first().ok_or(io::Error::other("it is empty"))?);
        #[cfg(feature = "images")]
        if self.is_image() {
            let mut sibling = Program { has_input: false, runs_forever: false, ..self.clone() };
            sibling.command.words.truncate(1);
            return Ok(sibling.named(&words[0]).entry_point(words));
        }
        let mut sibling = Program::new(first).args(&words[1..]);
        sibling.command.directory.clone_from(&self.command.directory);
        sibling.command.variables.clone_from(&self.command.variables);
        sibling.command.variables.remove(std::ffi::OsStr::new(super::function::VARIABLE));
        if let Ok(own) = self.command.find() {
            sibling.command.set_default("PATH", Spec::search_path(&own));
        }
        if !first.starts_with(harness_vtime::Disk::PATH) && sibling.command.find().is_err() {
            sibling.command.words[0] = first.file_name().unwrap_or_default().to_owned();
            sibling.command.find()?;
        }
        Ok(sibling)
    }
}
