//! Copies between our end of a socket pair and a stream.
//!
//! A Unix socket that closes with unread data resets its peer. We cannot write as the program, so one of its bytes
//! always stays unread in our end: first one that we have put there, later the last one that we have passed on.
//! We take bytes only when the stream has accepted them, and so a full stream blocks the program.
//!
//! That byte keeps its whole buffer in the kernel. After `sendfile` or `splice`, the buffer can be so large that the
//! program's end never becomes writable again. So we then read all, and borrow the program's end for a reset.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;
use std::pin::Pin;
use std::task::{Context, Poll};

use harness_env::Stream;
use rustix::event::epoll::EventFlags;
use rustix::io::Errno;
use rustix::net::{self, RecvFlags, SendFlags, Shutdown};
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::socket::inode_of;

/// The flags of our writes to a pair.
pub(super) const AT_ONCE: SendFlags = SendFlags::DONTWAIT.union(SendFlags::NOSIGNAL);

/// An established connection.
pub(super) struct Link {
    pub stream: Box<dyn Stream>,
    /// Bytes of the stream for which the pair has no room yet.
    inbound: Vec<u8>,
    /// Whether the peer has ended its direction, and whether the program has.
    has_read_end: bool,
    has_written_end: bool,
    /// Whether bytes have arrived that the program can no longer read.
    has_lost_bytes: bool,
    /// The process and the descriptor of the last `sendfile` or `splice`. No byte stays unread if there is one.
    holder: Option<(i32, i32)>,
}

/// What one call of [`Link::pump`] has done.
#[derive(Default)]
pub(super) struct Progress {
    pub has_received: bool,
    pub has_sent: bool,
    pub end: Option<End>,
}

/// The end of a connection.
pub(super) enum End {
    /// The program has closed it.
    Closed,
    /// The program has closed it, and the peer gets a reset.
    Aborted,
    /// The stream has failed. After the end of its data, a read of the program shows no error.
    Failed { error: Errno, has_read_end: bool },
}

impl Link {
    pub fn new(stream: Box<dyn Stream>) -> Self {
        Link {
            stream,
            inbound: Vec::new(),
            has_read_end: false,
            has_written_end: false,
            has_lost_bytes: false,
            holder: None,
        }
    }

    /// Gives up the unread byte, because a descriptor of a process is about to get whole pages.
    pub fn expect_pages(&mut self, ours: &OwnedFd, holder: (i32, i32)) {
        if self.holder.replace(holder).is_none() {
            let _ = net::recv(ours, &mut [0], RecvFlags::DONTWAIT);
        }
    }

    /// Replaces a process by its copy.
    pub fn move_to(&mut self, copies: &BTreeMap<i32, i32>) {
        // Zero is no process.
        self.holder = self.holder.map(|(pid, fd)| (copies.get(&pid).copied().unwrap_or(0), fd));
    }

    /// Puts the unread byte back, if the descriptor is still the socket with this inode.
    pub fn prepare_reset(&self, inode: u64) {
        let theirs = self.holder.and_then(|(pid, number)| {
            let process = pidfd_open(Pid::from_raw(pid)?, PidfdFlags::empty()).ok()?;
            pidfd_getfd(process, number, PidfdGetfdFlags::empty()).ok()
        });
        if let Some(theirs) = theirs.filter(|it| inode_of(it) == Some(inode)) {
            let _ = net::send(theirs, &[0], AT_ONCE);
        }
    }

    /// Returns whether it waits for room in the pair, or for a reset after the end of the data.
    pub fn is_stalled(&self) -> bool {
        !self.inbound.is_empty() || self.has_read_end && !self.has_written_end
    }

    /// Returns the state with its number in net/tcp_states.h.
    pub fn state(&self) -> u8 {
        match (self.has_read_end, self.has_written_end) {
            (false, false) => 1,
            (false, true) => 5,
            (true, true) => 7,
            (true, false) => 8,
        }
    }

    /// Copies all that it can. `events` are those of `ours` so far; this removes `IN` when no byte is left.
    pub fn pump(
        &mut self,
        (ours, events): (&OwnedFd, &mut EventFlags),
        context: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Progress {
        let mut progress = Progress::default();
        let result = self
            .receive(ours, context, buffer, &mut progress.has_received)
            .and_then(|()| self.send((ours, events), context, buffer, &mut progress.has_sent));
        let is_drained = !events.contains(EventFlags::IN);
        if let Err(error) = result {
            let error = if self.has_read_end { Errno::PIPE } else { errno(&error) };
            progress.end = Some(End::Failed { error, has_read_end: self.has_read_end });
        } else if events.contains(EventFlags::HUP) {
            let is_aborted = events.contains(EventFlags::ERR) || self.has_lost_bytes;
            progress.end = is_aborted.then_some(End::Aborted).or(is_drained.then_some(End::Closed));
        } else if events.contains(EventFlags::RDHUP) && is_drained && !self.has_written_end {
            self.has_written_end = Pin::new(&mut self.stream).poll_shutdown(context).is_ready();
            progress.has_sent |= self.has_written_end;
        }
        progress
    }

    fn receive(
        &mut self,
        ours: &OwnedFd,
        context: &mut Context<'_>,
        buffer: &mut [u8],
        has_received: &mut bool,
    ) -> io::Result<()> {
        while !self.has_read_end {
            if self.inbound.is_empty() {
                let mut read = ReadBuf::new(buffer);
                if Pin::new(&mut self.stream).poll_read(context, &mut read)?.is_pending() {
                    break;
                }
                self.inbound.extend_from_slice(read.filled());
                self.has_read_end = self.inbound.is_empty();
            }
            if self.has_read_end {
                let _ = net::shutdown(ours, Shutdown::Write);
            } else {
                match net::send(ours, &self.inbound, AT_ONCE) {
                    Ok(length) => drop(self.inbound.drain(..length)),
                    Err(Errno::AGAIN) => break,
                    Err(_) => (self.inbound, self.has_lost_bytes) = (Vec::new(), true),
                }
            }
            *has_received = true;
        }
        Ok(())
    }

    fn send(
        &mut self,
        (ours, events): (&OwnedFd, &mut EventFlags),
        context: &mut Context<'_>,
        buffer: &mut [u8],
        has_sent: &mut bool,
    ) -> io::Result<()> {
        // After the end of the data, only a write shows a reset.
        if self.has_read_end && !self.has_written_end {
            let _ = Pin::new(&mut self.stream).poll_write(context, &[])?;
        }
        let kept = usize::from(self.holder.is_none());
        while events.contains(EventFlags::IN) {
            let peeked = net::recv(ours, &mut *buffer, RecvFlags::PEEK | RecvFlags::DONTWAIT);
            let Some((length, _)) = peeked.ok().filter(|(length, _)| *length > kept) else {
                events.remove(EventFlags::IN);
                break;
            };
            let written = Pin::new(&mut self.stream).poll_write(context, &buffer[kept..length])?;
            let Poll::Ready(length @ 1..) = written else { break };
            let _ = net::recv(ours, &mut buffer[..length], RecvFlags::DONTWAIT);
            *has_sent = true;
        }
        Ok(())
    }
}

/// Discards all that a socket has received.
pub(super) fn drain(socket: &OwnedFd, buffer: &mut [u8]) {
    while let Ok((1.., _)) = net::recv(socket, &mut *buffer, RecvFlags::DONTWAIT) {}
}

/// Returns the number of an error. Those of a simulated network have only a kind.
pub(super) fn errno(error: &io::Error) -> Errno {
    Errno::from_io_error(error).unwrap_or(match error.kind() {
        ErrorKind::ConnectionRefused => Errno::CONNREFUSED,
        ErrorKind::ConnectionReset => Errno::CONNRESET,
        ErrorKind::TimedOut => Errno::TIMEDOUT,
        ErrorKind::BrokenPipe => Errno::PIPE,
        ErrorKind::AddrInUse => Errno::ADDRINUSE,
        ErrorKind::AddrNotAvailable => Errno::ADDRNOTAVAIL,
        ErrorKind::HostUnreachable => Errno::HOSTUNREACH,
        ErrorKind::NetworkUnreachable => Errno::NETUNREACH,
        _ => Errno::CONNABORTED,
    })
}
