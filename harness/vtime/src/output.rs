//! The standard output and standard error of a program.
//!
//! A run keeps its events in memory, so their lines are limited. A [`Transcript`] and a [`Forward`] get everything.

use std::collections::VecDeque;
use std::io;
use std::os::fd::OwnedFd;

use harness_env::Identity;

use crate::incident::Incident;
use crate::transcript::Transcript;

#[derive(Clone, Copy)]
pub(crate) struct Limits {
    /// The length in bytes at which a line is cut.
    line: usize,
    /// The most lines of one moment. Earlier ones are replaced by their count.
    lines: usize,
    /// The same for the bytes, if they are kept.
    bytes: usize,
}

/// These bytes are more than the log of a container holds.
pub(crate) const USUAL: Limits = Limits { line: 4096, lines: 10_000, bytes: 16 << 20 };
pub(crate) const GENEROUS: Limits = Limits { line: 1 << 20, lines: 200_000, bytes: 1 << 30 };

/// One of a program's output streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stream {
    /// Standard output.
    Output,
    /// Standard error.
    Error,
}

/// Receives a program's bytes as soon as they are read, and returns whether it takes more. If not, the program's next
/// write to that stream fails as on any closed pipe.
pub type Forward = fn(Stream, &[u8]) -> bool;

/// The receiver of a program's output, and the separate pipe for its standard error.
pub(crate) struct Forwarding {
    receiver: Forward,
    errors: OwnedFd,
}

impl Forwarding {
    /// Also returns the program's standard error.
    pub fn new(receiver: Forward) -> io::Result<(Self, OwnedFd)> {
        let (errors, writer) = pipe()?;
        Ok((Forwarding { receiver, errors }, writer))
    }

    /// Returns whether either pipe had anything.
    fn pass_on(&mut self, output: &mut OwnedFd, buffer: &mut [u8]) -> bool {
        let mut has_read = false;
        for (stream, reader) in [(Stream::Output, output), (Stream::Error, &mut self.errors)] {
            if let Ok(length @ 1..) = rustix::io::read(&*reader, &mut *buffer) {
                if !(self.receiver)(stream, &buffer[..length])
                    && let Ok((ended, _)) = pipe()
                {
                    *reader = ended;
                }
                has_read = true;
            }
        }
        has_read
    }
}

/// The end of a pipe from which we read.
pub(crate) struct Output {
    pub pipe: OwnedFd,
    /// The line that has no end yet.
    open: Vec<u8>,
    lines: VecDeque<String>,
    omitted_lines: usize,
    limits: Limits,
    has_lost_lines: bool,
    has_lost_bytes: bool,
    bytes: Option<VecDeque<u8>>,
    label: Option<String>,
    transcript: Option<Transcript>,
    forwarding: Option<Forwarding>,
}

impl Output {
    /// `pipe` must not block.
    pub fn new(
        pipe: OwnedFd,
        limits: Limits,
        keeps_bytes: bool,
        label: Option<String>,
        forwarding: Option<Forwarding>,
    ) -> Self {
        let bytes = keeps_bytes.then(VecDeque::new);
        Output {
            pipe,
            open: Vec::new(),
            lines: VecDeque::new(),
            omitted_lines: 0,
            limits,
            has_lost_lines: false,
            has_lost_bytes: false,
            bytes,
            label,
            transcript: None,
            forwarding,
        }
    }

    /// Starts a transcript if there is an observer, and returns a copy for previews.
    pub fn transcribe(&mut self, identity: &Identity) -> Option<Transcript> {
        self.transcript =
            Transcript::new(identity, self.label.as_ref()).filter(|_| self.forwarding.is_none());
        self.transcript.clone()
    }

    /// Reads from the pipe. Returns whether there was anything.
    pub fn read(&mut self, buffer: &mut [u8]) -> bool {
        if let Some(forwarding) = &mut self.forwarding {
            return forwarding.pass_on(&mut self.pipe, buffer);
        }
        let length = rustix::io::read(&self.pipe, &mut *buffer).unwrap_or(0);
        if let Some(transcript) = &mut self.transcript {
            transcript.append(&buffer[..length]);
        }
        if let Some(bytes) = &mut self.bytes {
            bytes.extend(&buffer[..length]);
            self.has_lost_bytes |= bytes.len() > self.limits.bytes;
            bytes.drain(..bytes.len().saturating_sub(self.limits.bytes));
        }
        for piece in buffer[..length].split_inclusive(|byte| *byte == b'\n') {
            let room = self.limits.line - self.open.len();
            self.has_lost_lines |= piece.len() > room;
            self.open.extend(piece.iter().take(room));
            if piece.ends_with(b"\n") {
                self.end_line();
            }
        }
        length > 0
    }

    /// Ends the last line, if it has any content.
    pub fn finish(&mut self) {
        self.transcript.iter_mut().for_each(Transcript::flush);
        self.end_line();
    }

    fn end_line(&mut self) {
        if self.open.is_empty() {
            return;
        }
        if self.lines.len() == self.limits.lines {
            self.has_lost_lines = true;
            self.lines.pop_front();
            self.omitted_lines += 1;
        }
        let line = String::from_utf8_lossy(&self.open);
        self.lines.push_back(line.trim_end_matches(['\n', '\r']).to_owned());
        self.open.clear();
    }

    /// Returns what it has lost since the last call.
    pub fn take_incidents(&mut self) -> impl Iterator<Item = Incident> + use<> {
        let lines = std::mem::take(&mut self.has_lost_lines).then_some(Incident::LostLines);
        let bytes = std::mem::take(&mut self.has_lost_bytes).then_some(Incident::LostBytes);
        lines.into_iter().chain(bytes)
    }

    /// Returns the bytes since the last call, if they are kept.
    pub fn take_bytes(&mut self) -> Vec<u8> {
        self.bytes.as_mut().map_or_default(std::mem::take).into()
    }

    /// Returns the complete lines since the last call.
    pub fn take_lines(&mut self) -> impl Iterator<Item = String> {
        let omitted = std::mem::take(&mut self.omitted_lines);
        let notice =
            (omitted > 0).then(|| format!("anatomy: omitted the first {omitted} lines of a burst"));
        notice.into_iter().chain(self.lines.drain(..))
    }
}

/// Returns our end of a new pipe, which does not block, and the program's end.
pub(crate) fn pipe() -> io::Result<(OwnedFd, OwnedFd)> {
    let (reader, writer) = io::pipe()?;
    rustix::io::ioctl_fionbio(&reader, true)?;
    Ok((reader.into(), writer.into()))
}
