//! Connects the standard streams of a command to a client, through pipes or a terminal.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, OwnedFd};

use harness_vtime::{Child, Forward, Launch, Stream, settle_terminal};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::watch;

/// The capacity of a pipe.
const BUFFER_SIZE: usize = 64 * 1024;

/// What a command's standard streams are connected to.
pub enum Streams {
    /// A pipe for each.
    Pipes,
    /// A terminal with these columns and rows. The output arrives at [`Owner::output`](crate::Owner::output).
    Terminal(watch::Receiver<[u16; 2]>),
    /// No input, and output that leaves the simulation.
    Forwarded(Forward),
}

/// Our ends of the standard streams of a command. They do not block.
#[derive(Default)]
pub struct Pipes {
    /// What the client sends. `None` after its end.
    pub inputs: Option<UnboundedReceiver<Vec<u8>>>,
    /// With a copy of the other end, so that a write never raises `SIGPIPE`.
    input: Option<(OwnedFd, File)>,
    queue: VecDeque<u8>,
    /// Standard output and error. The child reads a terminal itself, whose input has no end.
    outputs: Vec<File>,
    /// The columns and rows of the terminal, while they can change.
    size: Option<watch::Receiver<[u16; 2]>>,
}

impl Pipes {
    /// Gives a launch its streams. Call [`attach`](Self::attach) when it has started.
    ///
    /// # Errors
    /// The kernel refuses a pipe.
    pub fn new(launch: &mut Launch, streams: Streams) -> io::Result<Self> {
        let mut pipes = Pipes::default();
        match streams {
            Streams::Pipes => launch.streams(pipes.open()?),
            Streams::Terminal(size) => {
                pipes.size = Some(size);
                launch.terminal().keep_output()
            }
            Streams::Forwarded(receiver) => launch.forward_output(receiver),
        };
        Ok(pipes)
    }

    /// Returns the ends of the command.
    fn open(&mut self) -> io::Result<[OwnedFd; 3]> {
        let [input, standard, error] = [io::pipe()?, io::pipe()?, io::pipe()?];
        for ours in [input.1.as_fd(), standard.0.as_fd(), error.0.as_fd()] {
            rustix::io::ioctl_fionbio(ours, true)?;
        }
        let streams = [input.0.try_clone()?.into(), standard.1.into(), error.1.into()];
        self.outputs = [standard.0, error.0].map(|reader| OwnedFd::from(reader).into()).into();
        self.input = Some((input.0.into(), OwnedFd::from(input.1).into()));
        Ok(streams)
    }

    /// Takes the command's terminal, if it has one.
    pub fn attach(&mut self, child: &mut Child) {
        if let Some([ours, other]) = child.take_terminal() {
            self.input = Some((other, ours.into()));
            self.resize(child);
        }
    }

    /// Passes on what either side has written. Returns whether there was anything, which can wake the command.
    pub fn exchange(&mut self, child: &mut Child, mut deliver: impl FnMut(Stream, &[u8])) -> bool {
        let (mut buffer, mut has_output) = (vec![0; BUFFER_SIZE], false);
        for (pipe, stream) in self.outputs.iter_mut().zip([Stream::Output, Stream::Error]) {
            if let Ok(length @ 1..) = pipe.read(&mut buffer) {
                deliver(stream, &buffer[..length]);
                has_output = true;
            }
        }
        let has_input = self.write();
        if has_input && self.outputs.is_empty() {
            // A terminal turns Ctrl-C into a signal.
            child.expect_signal();
        }
        has_output || has_input
    }

    /// Waits for the client's next bytes, or for a new size of its terminal.
    pub async fn receive(&mut self, child: &mut Child) {
        let (inputs, size) = (self.inputs.as_mut(), self.size.as_mut());
        tokio::select! {
            biased;
            Some(Ok(())) = async { Some(size?.changed().await) } => self.resize(child),
            Some(input) = async { Some(inputs?.recv().await) } => match input {
                Some(bytes) => self.queue.extend(bytes),
                None => self.inputs = None,
            },
            else => std::future::pending().await,
        }
    }

    fn resize(&mut self, child: &mut Child) {
        if let (Some((_, terminal)), Some(size)) = (&self.input, &mut self.size) {
            child.resize(terminal.as_fd(), *size.borrow_and_update());
        }
    }

    /// Passes on the queue, and then the end of the input. Returns whether there was anything.
    fn write(&mut self) -> bool {
        let Some((other, pipe)) = &mut self.input else { return false };
        if self.queue.is_empty() {
            return self.inputs.is_none()
                && !self.outputs.is_empty()
                && self.input.take().is_some();
        }
        let length = pipe.write(self.queue.as_slices().0).unwrap_or(0);
        settle_terminal(other.as_fd());
        self.queue.drain(..length);
        length > 0
    }
}
