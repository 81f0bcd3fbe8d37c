//! One socket of a program.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::task::Waker;

use harness_env::Stream;
use harness_env::host::BoxFuture;
use harness_sim::socket_abi::Options;
use harness_sim::socket_abi::address::covers;
use rustix::event::epoll::EventFlags;
use rustix::io::Errno;

use super::link::Link;
use super::relay::Inbox;

pub(super) struct Socket {
    /// That of the program's end, by which we know the socket.
    pub inode: u64,
    pub is_v6: bool,
    pub is_udp: bool,
    /// Our end, until the socket has [ended](Role::Ended).
    pub ours: Option<OwnedFd>,
    /// The events that `ours` has had.
    pub events: EventFlags,
    pub local: Option<SocketAddr>,
    pub peer: Option<SocketAddr>,
    /// The value of `SO_ERROR`.
    pub error: Option<Errno>,
    pub attempt: Option<Attempt>,
    pub options: Options,
    pub role: Role,
    /// Makes the stack poll this socket.
    pub waker: Waker,
}

/// A `connect` whose result no later `connect` has returned yet.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Attempt {
    /// Its thread waits for the result.
    Blocking,
    InProgress,
}

pub(super) enum Role {
    /// A TCP socket that neither listens nor has a peer.
    Idle,
    /// It has these connections to accept. The pair is readable while there are any.
    Listening(VecDeque<Box<dyn Stream>>),
    /// The attempt, and the number of its child. The pair is full, so that the program cannot write yet.
    Connecting(BoxFuture<'static, io::Result<Box<dyn Stream>>>, u64),
    Connected(Link),
    Datagrams(Inbox),
    /// A socket of netlink with this protocol.
    Netlink(i32),
    /// We have closed our end.
    Ended,
}

impl Socket {
    pub fn is_listening(&self) -> bool {
        matches!(self.role, Role::Listening(_))
    }

    /// Returns whether it waits for something that no event announces.
    pub fn is_stalled(&self) -> bool {
        match &self.role {
            Role::Connected(link) => link.is_stalled(),
            Role::Datagrams(inbox) => inbox.has_backlog(),
            _ => false,
        }
    }

    /// Returns whether the socket is bound to this address, or to a wildcard that includes it.
    pub fn covers(&self, address: SocketAddr) -> bool {
        self.local.is_some_and(|local| covers(local, self.options.is_v6_only(), address))
    }

    /// Returns whether `other` prevents this socket from having the address `wanted`.
    pub fn conflicts(&self, wanted: SocketAddr, other: &Socket) -> bool {
        let both = |name| [self, other].iter().all(|it| it.options.is_set(libc::SOL_SOCKET, name));
        let is_v6_only = self.options.is_v6_only();
        let overlaps =
            other.covers(wanted) || other.local.is_some_and(|it| covers(wanted, is_v6_only, it));
        let is_shared =
            both(libc::SO_REUSEPORT) || both(libc::SO_REUSEADDR) && !other.is_listening();
        self.inode != other.inode && self.is_udp == other.is_udp && overlaps && !is_shared
    }
}

/// Returns the inode of a descriptor, if it is a socket.
pub(super) fn inode_of(fd: &OwnedFd) -> Option<u64> {
    let status = rustix::fs::fstat(fd).ok()?;
    (status.st_mode & libc::S_IFMT == libc::S_IFSOCK).then(|| crate::identity::inode(&status))
}
