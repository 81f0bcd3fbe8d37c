//! Pairs of Unix sockets, which include all TCP and UDP sockets of a program. A copy of an accepted connection has no name.
//!
//! Whether a write blocks depends on the memory that the kernel has charged for the unread bytes, and a buffer that was
//! read in part counts in full. So a copy gets as much padding in front of its bytes as makes the charge equal.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::net::{
    self, AddressFamily, RecvFlags, SendFlags, Shutdown, SocketFlags, SocketType, sockopt,
};

use super::error::{Result, refuse};
use crate::kernel::{low_water, set_low_water, unread_by_peer};

/// More than one buffer of the kernel or one message can hold.
const MESSAGE_MAX: usize = 256 * 1024;
const PADDING_MAX: usize = 64 * 1024;
/// The sizes in which we write: all at once, the chunks of `/dev/urandom`, and one byte for each waiting connection.
const WRITE_SIZES: [usize; 3] = [usize::MAX, 16 * 1024, 1];

pub(super) struct Pair {
    kind: SocketType,
    /// The second one is missing if it was closed.
    ends: Vec<End>,
}

#[derive(Clone)]
struct End {
    /// Its position among the sockets that were saved.
    index: usize,
    events: PollFlags,
    /// For sending and for receiving.
    buffer_sizes: [usize; 2],
    low_water: i32,
    /// The memory that it is charged for what its peer has not read.
    charge: i32,
    /// The writes of its peer that it has not read, after the padding.
    queue: Vec<Vec<u8>>,
    padding: usize,
}

/// Empties the sockets and shuts them down.
pub(super) fn save(sockets: &[BorrowedFd<'_>]) -> Result<Vec<Pair>> {
    let describe = |(index, socket): (usize, &BorrowedFd<'_>)| End::describe(index, *socket);
    let mut ends = sockets.iter().enumerate().map(describe).collect::<Result<Vec<_>>>()?;
    ends.iter_mut().try_for_each(|end| end.drain(sockets[end.index]))?;
    let mut pairs = Vec::new();
    while let Some(end) = ends.pop() {
        let socket = sockets[end.index];
        let mut pair = Pair { kind: sockopt::socket_type(socket)?, ends: vec![end] };
        if !pair.ends[0].is_alone() {
            // No call names the peer, but it is the only other socket that this hangs up.
            net::shutdown(socket, Shutdown::Both)?;
            let is_peer = |other: &End| {
                !other.is_alone() && events(sockets[other.index]).contains(PollFlags::HUP)
            };
            let Some(peer) = ends.iter().position(is_peer) else {
                return refuse("has a Unix socket that leads out of the run");
            };
            pair.ends.push(ends.remove(peer));
            (0..2).try_for_each(|reader| pair.match_charge(reader))?;
        }
        pairs.push(pair);
    }
    Ok(pairs)
}

/// Refuses a socket that cannot be one end of a pair.
pub(super) fn check(socket: BorrowedFd<'_>) -> Result<()> {
    let is_pair = sockopt::socket_domain(socket)? == AddressFamily::UNIX
        && sockopt::socket_type(socket)? != SocketType::DGRAM
        && !sockopt::socket_passcred(socket)?
        && net::getpeername(socket).is_ok();
    if !is_pair {
        let addresses = [net::getsockname(socket).ok(), net::getpeername(socket).ok().flatten()];
        let path = addresses.into_iter().flatten().find_map(|it| {
            Some(format!(
                ": {}",
                String::from_utf8_lossy(net::SocketAddrUnix::try_from(it).ok()?.path_bytes()?)
            ))
        });
        return refuse(format!(
            "has a socket that is not TCP, UDP or a Unix stream{}",
            path.unwrap_or_default()
        ));
    }
    Ok(())
}

impl End {
    fn describe(index: usize, socket: BorrowedFd<'_>) -> Result<Self> {
        Ok(End {
            index,
            events: events(socket),
            buffer_sizes: [
                sockopt::socket_send_buffer_size(socket)?,
                sockopt::socket_recv_buffer_size(socket)?,
            ],
            low_water: low_water(socket)?,
            charge: unread_by_peer(socket),
            queue: Vec::new(),
            padding: 0,
        })
    }

    fn is_alone(&self) -> bool {
        self.events.contains(PollFlags::HUP)
    }

    fn drain(&mut self, socket: BorrowedFd<'_>) -> Result<()> {
        let mut buffer = vec![0; MESSAGE_MAX];
        loop {
            match net::recv(socket, &mut buffer[..], RecvFlags::DONTWAIT) {
                Ok((0, _)) if self.events.contains(PollFlags::RDHUP) => return Ok(()),
                Ok((length, _)) => self.queue.push(buffer[..length].to_vec()),
                Err(Errno::CONNRESET) => {}
                Err(Errno::AGAIN) => return Ok(()),
                Err(error) => return Err(error.into()),
            }
        }
    }

    fn fill(&self, own: &OwnedFd, peer: &OwnedFd) -> Result<()> {
        for (index, message) in self.queue.iter().enumerate() {
            let padding = vec![0; if index == 0 { self.padding } else { 0 }];
            let bytes = [&padding[..], message].concat();
            if net::send(peer, &bytes, SendFlags::DONTWAIT)? < bytes.len() {
                return Err(Errno::AGAIN.into());
            }
        }
        if self.padding > 0 {
            net::recv(own, &mut vec![0; self.padding][..], RecvFlags::DONTWAIT)?;
        }
        Ok(())
    }
}

impl Pair {
    /// Returns new sockets, each with its position among those that were saved.
    pub fn create(&self) -> Result<Vec<(usize, OwnedFd)>> {
        let sockets = self.create_empty()?;
        for (side, end) in self.ends.iter().enumerate() {
            let [own, peer] = [&sockets[side], &sockets[1 - side]];
            end.fill(own, peer)?;
            // A peer that is closed with unread data leaves an error.
            if end.events.contains(PollFlags::ERR) {
                net::send(own, &[0], SendFlags::DONTWAIT)?;
            }
        }
        for (end, socket) in self.ends.iter().zip(&sockets) {
            if end.low_water != 1 {
                set_low_water(socket.as_fd(), end.low_water)?;
            }
            if end.events.contains(PollFlags::RDHUP) {
                net::shutdown(socket, Shutdown::Read)?;
            }
        }
        Ok(self.ends.iter().map(|end| end.index).zip(sockets).collect())
    }

    fn create_empty(&self) -> Result<[OwnedFd; 2]> {
        let sockets = net::socketpair(AddressFamily::UNIX, self.kind, SocketFlags::CLOEXEC, None)?;
        let sockets = <[OwnedFd; 2]>::from(sockets);
        for (End { buffer_sizes: [send, receive], .. }, socket) in self.ends.iter().zip(&sockets) {
            // The kernel doubles these numbers.
            sockopt::set_socket_send_buffer_size(socket, send / 2)?;
            sockopt::set_socket_recv_buffer_size(socket, receive / 2)?;
        }
        Ok(sockets)
    }

    /// Finds writes for one end that cost its peer as much as the original ones.
    fn match_charge(&mut self, reader: usize) -> Result<()> {
        if self.kind != SocketType::STREAM {
            return Ok(());
        }
        let (bytes, wanted) = (self.ends[reader].queue.concat(), self.ends[1 - reader].charge);
        let paddings = Vec::from_iter(0..=PADDING_MAX);
        for size in WRITE_SIZES {
            let queue = bytes.rchunks(size).rev().map(<[u8]>::to_vec).collect();
            let end = End { queue, ..self.ends[reader].clone() };
            let charge = |padding| self.charge(reader, &End { padding, ..end.clone() });
            let padding = match charge(0) {
                Some(charge) if charge >= wanted => 0,
                _ => paddings.partition_point(|it| charge(*it).is_some_and(|it| it < wanted)),
            };
            if charge(padding) == Some(wanted) {
                self.ends[reader] = End { padding, ..end };
                return Ok(());
            }
        }
        refuse("has a socket with unread data from several writes")
    }

    /// Returns `None` if the writes do not fit.
    fn charge(&self, reader: usize, end: &End) -> Option<i32> {
        let sockets = self.create_empty().ok()?;
        end.fill(&sockets[reader], &sockets[1 - reader]).ok()?;
        Some(unread_by_peer(sockets[1 - reader].as_fd()))
    }
}

pub(super) fn events(socket: BorrowedFd<'_>) -> PollFlags {
    let mut entry = [PollFd::new(&socket, PollFlags::RDHUP)];
    _ = rustix::io::retry_on_intr(|| poll(&mut entry, Some(&Timespec::default())));
    entry[0].revents()
}
