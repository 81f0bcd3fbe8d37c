//! Reads and writes. One that would block parks its thread, so that the seed decides the order of those that wake.
//!
//! The kernel executes a read when its descriptor is ready. A write that may not fit would block half done, so we
//! execute that ourselves, piece by piece.

use std::io::IsTerminal;
use std::os::fd::OwnedFd;

use rustix::event::{PollFd, PollFlags};
use rustix::fs::{FileType, OFlags, fcntl_getfl, fcntl_setfl, fstat};
use rustix::io::Errno;
use rustix::net::SocketType;
use rustix::net::sockopt::{socket_acceptconn, socket_type};

use super::poll::{Descriptors, poll_now};
use super::socket::Direction;
use super::{CONTINUE, Effect};
use crate::calls::Call;
use crate::kernel::Reply;
use crate::process::Process;
use crate::scheduler::Scheduler;
use crate::scheduler::spins::{ATTEMPT, PEEK};
use crate::scheduler::thread::Wait;

/// A write of at most this size fits into a pipe or a socket that is writable.
const SMALL: u64 = libc::PIPE_BUF as u64;
/// The most bytes that we copy at once. No socket takes a larger datagram.
const CHUNK_MAX: u64 = 256 * 1024;
/// The most pieces of a call (`UIO_MAXIOV`).
const PIECES_MAX: u64 = 1024;
const FAILED: PollFlags = PollFlags::ERR.union(PollFlags::HUP).union(PollFlags::NVAL);

/// What a call writes.
enum Source {
    /// Addresses with their sizes.
    Memory(Vec<[u64; 2]>),
    /// A file, the address of an offset or zero, and a size.
    File(OwnedFd, u64, u64),
}

impl Scheduler {
    /// Executes a call that concerns neither an address nor an option of a simulated socket.
    pub(super) fn transfer(
        &mut self,
        index: usize,
        call: Call,
        arguments: [u64; 6],
    ) -> Result<Effect, Errno> {
        match call {
            _ if call.receives() => self.receive(index, call, arguments),
            _ if call.sends() => self.send(index, call, arguments),
            _ => Ok(CONTINUE),
        }
    }

    fn receive(&mut self, index: usize, call: Call, arguments: [u64; 6]) -> Result<Effect, Errno> {
        let (number, size) = (arguments[0] as i32, arguments[2]);
        let flags = match call {
            Call::recvfrom | Call::recvmmsg => arguments[3] as i32,
            Call::recvmsg => arguments[2] as i32,
            _ => 0,
        };
        let Ok(copy) = self.process(index).descriptor(number) else { return Ok(CONTINUE) };
        if matches!(call, Call::read | Call::readv) && self.is_raw_terminal(index, &copy) {
            return self.read_terminal(index, call, arguments, copy);
        }
        let mode = fcntl_getfl(&copy)?;
        if mode.contains(OFlags::NONBLOCK)
            || flags & (libc::MSG_DONTWAIT | libc::MSG_ERRQUEUE | libc::MSG_OOB) != 0
        {
            return Ok(Effect::Poll(PEEK, Reply::Continue));
        }
        let waits_for_all = flags & libc::MSG_WAITALL != 0
            && (call != Call::recvfrom
                || rustix::io::ioctl_fionread(&copy).is_ok_and(|it| it < size))
            || call == Call::recvmmsg && flags & libc::MSG_WAITFORONE == 0;
        if !waits_for_all
            && (!events(&copy, PollFlags::IN).is_empty() || self.has_signal_to_read(index, number))
        {
            return Ok(CONTINUE);
        }
        let status = fstat(&copy)?;
        let deadline = self.clock.after(self.time_limit(&status, Direction::Receive));
        let blocks = match FileType::from_raw_mode(status.st_mode) {
            _ if waits_for_all => return Ok(Effect::Follow(deadline)),
            _ if matches!(call, Call::read | Call::readv) && size == 0 => false,
            FileType::Socket => {
                socket_acceptconn(&copy)? == matches!(call, Call::accept | Call::accept4)
            }
            _ if !matches!(call, Call::read | Call::readv) || mode.contains(OFlags::WRONLY) => {
                false
            }
            FileType::Fifo => true,
            // A terminal has rules of its own.
            FileType::CharacterDevice => return Ok(Effect::Follow(None)),
            // An `eventfd` or the like, which returns at least one number.
            _ => call == Call::readv || size >= 8,
        };
        // A simulated socket of UDP also becomes readable for an error, which only we can return.
        let is_repeated = blocks && socket_type(&copy) == Ok(SocketType::SEQPACKET);
        let wait = Descriptors::transfer(number, copy, PollFlags::IN, Errno::AGAIN, is_repeated);
        Ok(if blocks { Effect::Park(Wait::Descriptors(wait), deadline) } else { CONTINUE })
    }

    /// Returns the effect of a write that does not block. A flood of them lets time pass, if something can wait for that.
    fn count_write(&mut self, index: usize, kind: FileType) -> Effect {
        let is_flood = matches!(kind, FileType::Fifo | FileType::Socket)
            && self.threads[index].strain.is_flooding(self.clock.elapsed);
        if is_flood && (kind == FileType::Socket || self.next_deadline().is_some()) {
            return Effect::Poll(ATTEMPT, Reply::Continue);
        }
        self.threads[index].strain.relieve();
        CONTINUE
    }

    fn send(&mut self, index: usize, call: Call, arguments: [u64; 6]) -> Result<Effect, Errno> {
        let (number, thread) = (arguments[0] as i32, &mut self.threads[index]);
        let mut written = std::mem::take(&mut thread.written);
        let Ok(copy) = self.process(index).descriptor(number) else { return Ok(CONTINUE) };
        let status = fstat(&copy)?;
        let kind = FileType::from_raw_mode(status.st_mode);
        let passes = self.count_write(index, kind);
        let process = self.process(index);
        if kind == FileType::RegularFile {
            self.note_write(&copy);
            drop(copy);
            return self.file(index, call, arguments);
        }
        if self.has_terminals && copy.is_terminal() {
            return Ok(Effect::Follow(None));
        }
        let flags = match call {
            Call::sendto => arguments[3] as i32,
            Call::sendmsg => arguments[2] as i32,
            _ => 0,
        };
        let mode = fcntl_getfl(&copy)?;
        let is_refused = matches!(call, Call::sendto | Call::sendmsg) && kind != FileType::Socket;
        if mode.contains(OFlags::NONBLOCK) || flags & libc::MSG_DONTWAIT != 0 || is_refused {
            return Ok(passes);
        }
        let ready = events(&copy, PollFlags::OUT);
        let Ok((source, is_plain)) = source(process, call, arguments) else { return Ok(CONTINUE) };
        let size = match &source {
            Source::Memory(pieces) => {
                pieces.iter().fold(0, |sum: u64, [_, size]| sum.saturating_add(*size))
            }
            Source::File(.., size) => *size,
        };
        let is_stream = matches!(kind, FileType::Fifo | FileType::Socket);
        let fits = ready.contains(PollFlags::OUT) && (size <= SMALL || !is_stream);
        if written == 0 && (fits || size == 0 || ready.intersects(FAILED)) {
            return Ok(passes);
        }
        let deadline = self.clock.after(self.time_limit(&status, Direction::Send));
        if !is_stream || !is_plain || flags & libc::MSG_OOB != 0 {
            return Ok(Effect::Follow(deadline));
        }
        // No other thread runs, so none sees this mode.
        fcntl_setfl(&copy, mode | OFlags::NONBLOCK)?;
        let result = loop {
            match write(process, &source, &copy, written..size) {
                Ok(length) if length == 0 || written + length == size => break Ok(written + length),
                Ok(length) => written += length,
                Err(error) => break Err(error),
            }
        };
        fcntl_setfl(&copy, mode)?;
        Ok(match result {
            Ok(length) => Effect::Reply(Reply::Return(length as i64)),
            Err(Errno::AGAIN) => {
                self.threads[index].written = written;
                let wait = Descriptors::transfer(number, copy, PollFlags::OUT, Errno::AGAIN, true);
                Effect::Park(Wait::Descriptors(wait), deadline)
            }
            Err(_) if written > 0 => Effect::Reply(Reply::Return(written as i64)),
            // The kernel also sends `SIGPIPE`.
            Err(Errno::PIPE) => CONTINUE,
            Err(error) => return Err(error),
        })
    }
}

pub(in crate::scheduler) fn events(fd: &OwnedFd, wanted: PollFlags) -> PollFlags {
    let mut fds = [PollFd::new(fd, wanted)];
    poll_now(&mut fds);
    fds[0].revents()
}

/// Reads an array of `struct iovec` as addresses and sizes.
pub(super) fn read_iovecs(
    process: &Process,
    address: u64,
    count: u64,
) -> Result<Vec<[u64; 2]>, Errno> {
    if count > PIECES_MAX {
        return Err(Errno::INVAL);
    }
    (0..count).map(|n| process.read_words(address.wrapping_add(16 * n))).collect()
}

/// Returns what a call writes, and whether it has neither an address nor control messages.
fn source(process: &Process, call: Call, arguments: [u64; 6]) -> Result<(Source, bool), Errno> {
    let [_, second, third, fourth, fifth, _] = arguments;
    let pieces = |address, count| read_iovecs(process, address, count).map(Source::Memory);
    Ok(match call {
        Call::writev => (pieces(second, third)?, true),
        Call::sendmsg => {
            let [name, _, address, count, _, control_size] = process.read_words(second)?;
            (pieces(address, count)?, name == 0 && control_size == 0)
        }
        Call::sendfile => (Source::File(process.descriptor(second as i32)?, third, fourth), true),
        _ => (Source::Memory(vec![[second, third]]), call == Call::write || fifth == 0),
    })
}

/// Writes the beginning of a range of the source, without blocking.
fn write(
    process: &Process,
    source: &Source,
    to: &OwnedFd,
    range: std::ops::Range<u64>,
) -> Result<u64, Errno> {
    let size = (range.end - range.start).min(CHUNK_MAX) as usize;
    let length = match source {
        Source::File(file, address, _) => {
            let mut offset =
                (*address != 0).then(|| process.read_words(*address)).transpose()?.map(|[it]| it);
            let length = rustix::fs::sendfile(to, file, offset.as_mut(), size)?;
            process.write_words(*address, [offset.unwrap_or_default()])?;
            length
        }
        Source::Memory(pieces) => {
            let (mut bytes, mut skipped) = (Vec::with_capacity(size), range.start);
            for [address, length] in pieces {
                let start = skipped.min(*length);
                skipped -= start;
                let end = bytes.len();
                bytes.resize(end + ((length - start) as usize).min(size - end), 0);
                process.read(address.wrapping_add(start), &mut bytes[end..])?;
            }
            rustix::io::write(to, &bytes)?
        }
    };
    Ok(length as u64)
}
