//! Pseudoterminals that a program opens itself.
//!
//! Linux delivers terminal data from a worker thread, some real time after the write returns. To hide that delay, the
//! writer stays stopped until the worker is done, and a read collects everything that has been written so far.

use std::io::IsTerminal;
use std::os::fd::{AsFd, OwnedFd};

use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
use rustix::io::Errno;

use super::read_write::read_iovecs;
use super::{Descriptors, Effect};
use crate::calls::Call;
use crate::kernel::{Reply, TerminalMode, settle_terminal, terminal_mode};
use crate::scheduler::Scheduler;
use crate::scheduler::spins::PEEK;
use crate::scheduler::thread::Wait;
use crate::task::fields;

/// The capacity of a terminal's read buffer.
const READ_MAX: u64 = 4095;

impl Scheduler {
    /// Waits until Linux has delivered the data written to the program's terminals.
    pub(in crate::scheduler) fn settle_terminals(&self) {
        // Linux cannot return the master of a slave, and keeping a copy open would prevent the hangup.
        let mut ends: Vec<OwnedFd> = (self.processes.values())
            .flat_map(|it| it.descriptors().filter_map(|number| it.descriptor(number).ok()))
            .filter(IsTerminal::is_terminal)
            .collect();
        // Slaves come first, because they echo to their masters.
        ends.sort_by_cached_key(|it| {
            matches!(terminal_mode(it.as_fd()), Ok(TerminalMode::Master | TerminalMode::Packets))
        });
        ends.iter().for_each(|it| settle_terminal(it.as_fd()));
    }

    /// Returns whether `fd` is a terminal whose reads simply return the available bytes.
    pub(super) fn is_raw_terminal(&self, index: usize, fd: &OwnedFd) -> bool {
        match self.has_terminals.then(|| terminal_mode(fd.as_fd())) {
            Some(Ok(TerminalMode::Master)) => true,
            // A background job gets `SIGTTIN` instead, which is left to the kernel.
            Some(Ok(TerminalMode::Raw)) => {
                let stat = self.process(index).file("stat");
                let (group, foreground) = (fields(&stat, 5..=5), fields(&stat, 8..=8));
                foreground == 0 || foreground == group
            }
            _ => false,
        }
    }

    /// Emulates `read` or `readv` on such a terminal.
    pub(super) fn read_terminal(
        &self,
        index: usize,
        call: Call,
        [number, address, size, ..]: [u64; 6],
        terminal: OwnedFd,
    ) -> Result<Effect, Errno> {
        let (process, mode) = (self.process(index), fcntl_getfl(&terminal)?);
        let buffers = match call {
            Call::readv => read_iovecs(process, address, size)?,
            _ => vec![[address, size]],
        };
        let room: u64 = buffers.iter().map(|[_, size]| READ_MAX.min(*size)).sum();
        let mut bytes = vec![0; room.min(READ_MAX) as usize];
        // No other thread runs, so none sees this mode.
        fcntl_setfl(&terminal, mode | OFlags::NONBLOCK)?;
        let result = drain(&terminal, &mut bytes);
        fcntl_setfl(&terminal, mode)?;
        let length = match result {
            Err(Errno::AGAIN) if mode.contains(OFlags::NONBLOCK) => {
                return Ok(Effect::Poll(PEEK, Reply::Fail(Errno::AGAIN)));
            }
            Err(Errno::AGAIN) => {
                let events = rustix::event::PollFlags::IN;
                let wait =
                    Descriptors::transfer(number as i32, terminal, events, Errno::AGAIN, true);
                return Ok(Effect::Park(Wait::Descriptors(wait), None));
            }
            result => result?,
        };
        let mut rest = &bytes[..length];
        for [address, size] in buffers {
            let (piece, later) = rest.split_at(rest.len().min(size as usize));
            process.write(address, piece)?;
            rest = later;
        }
        Ok(Effect::Reply(Reply::Return(length as i64)))
    }
}

/// Reads until `bytes` is full or the terminal is empty. Linux waits for its worker before it returns `EAGAIN`.
fn drain(terminal: &OwnedFd, bytes: &mut [u8]) -> Result<usize, Errno> {
    let mut length = rustix::io::read(terminal, &mut *bytes)?;
    while let Ok(more @ 1..) = rustix::io::read(terminal, &mut bytes[length..]) {
        length += more;
    }
    Ok(length)
}
