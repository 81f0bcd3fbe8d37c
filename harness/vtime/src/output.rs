//! The standard output and standard error of a program, as lines.

use std::collections::VecDeque;
use std::os::fd::OwnedFd;

/// The length in bytes at which a line is cut.
const LINE_MAX: usize = 4096;
/// The most lines of one moment. Earlier ones are dropped.
const LINES_MAX: usize = 10_000;
/// The same for the bytes, if they are kept. It is more than the log of a container holds.
const BYTES_MAX: usize = 16 << 20;

/// The end of a pipe from which we read.
pub(crate) struct Output {
    pub pipe: OwnedFd,
    /// The line that has no end yet.
    open: Vec<u8>,
    lines: VecDeque<String>,
    bytes: Option<VecDeque<u8>>,
}

impl Output {
    /// `pipe` must not block.
    pub fn new(pipe: OwnedFd, keeps_bytes: bool) -> Self {
        let bytes = keeps_bytes.then(VecDeque::new);
        Output { pipe, open: Vec::new(), lines: VecDeque::new(), bytes }
    }

    /// Reads from the pipe. Returns whether there was anything.
    pub fn read(&mut self, buffer: &mut [u8]) -> bool {
        let length = rustix::io::read(&self.pipe, &mut *buffer).unwrap_or(0);
        if let Some(bytes) = &mut self.bytes {
            bytes.extend(&buffer[..length]);
            bytes.drain(..bytes.len().saturating_sub(BYTES_MAX));
        }
        for piece in buffer[..length].split_inclusive(|byte| *byte == b'\n') {
            self.open.extend(piece.iter().take(LINE_MAX - self.open.len()));
            if piece.ends_with(b"\n") {
                self.end_line();
            }
        }
        length > 0
    }

    /// Ends the last line, if it has any content.
    pub fn end_line(&mut self) {
        if self.open.is_empty() {
            return;
        }
        if self.lines.len() == LINES_MAX {
            self.lines.pop_front();
        }
        let line = String::from_utf8_lossy(&self.open);
        self.lines.push_back(line.trim_end_matches(['\n', '\r']).to_owned());
        self.open.clear();
    }

    /// Returns the bytes since the last call, if they are kept.
    pub fn take_bytes(&mut self) -> Vec<u8> {
        self.bytes.as_mut().map(std::mem::take).unwrap_or_default().into()
    }

    /// Returns the complete lines since the last call.
    pub fn take_lines(&mut self) -> impl Iterator<Item = String> {
        self.lines.drain(..)
    }
}
