//! The commands of a pod's probes and hooks, which run inside the container of its program.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use harness_programs::Spec;
use harness_sim::ProcessId;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;

use super::Program;

pub(super) struct Request {
    pub words: Vec<String>,
    /// It is closed when the kubelet stops waiting.
    pub result: oneshot::Sender<Result<(), String>>,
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

    #[cfg(feature = "kubernetes")]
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
