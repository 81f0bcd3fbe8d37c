//! One socket, and the calls that apply to both TCP and UDP.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};

use harness_env::Stream;
use harness_env::host::BoxFuture;
use libc::SOL_SOCKET;
use tokio::io::ReadBuf;

use super::events::Watchers;
use super::table::{Id, Table};
use super::tcp::Connected;
use super::udp::Datagrams;
use crate::io::tcp::socket::SimListener;
use crate::io::tcp::stream::SimStream;
use crate::model::ids::ProcessId;
use crate::posix::socket_abi::{Errno, Kind, Options};
use crate::posix::{Result, sharing};
use crate::state::process::may_run;

pub(crate) struct Socket {
    pub(super) process: ProcessId,
    /// The address of the host or pod, which also identifies its network namespace.
    pub(super) ip: IpAddr,
    pub kind: Kind,
    pub is_nonblocking: bool,
    /// The addresses as the program sees them. They can differ on the [wire](super::addresses).
    pub local: Option<SocketAddr>,
    pub(super) peer: Option<SocketAddr>,
    pub(super) error: Option<Errno>,
    pub(super) options: Options,
    pub(super) state: State,
    pub(super) descriptors: usize,
    pub watchers: Watchers,
}

pub(super) enum State {
    /// A TCP socket that neither listens nor has a peer.
    Idle,
    Listening(SimListener),
    Connecting(BoxFuture<'static, io::Result<SimStream>>),
    Connected(Connected),
    Datagrams(Datagrams),
}

pub(crate) struct Received {
    /// The whole size of a datagram, even if the buffer was too small.
    pub size: usize,
    pub sender: Option<SocketAddr>,
}

impl Socket {
    pub(super) fn new(id: Id, process: ProcessId, ip: IpAddr, kind: Kind) -> Self {
        Socket {
            process,
            ip,
            kind,
            is_nonblocking: false,
            local: None,
            peer: None,
            error: None,
            options: Options::default(),
            state: if kind.is_udp { State::Datagrams(Datagrams::default()) } else { State::Idle },
            descriptors: 0,
            watchers: Watchers::new(id),
        }
    }

    /// Returns whether the owner is running. If it is paused, an event follows when it resumes.
    pub(super) fn may_run(&self) -> bool {
        may_run(self.process, &self.watchers.waker)
    }

    pub fn peer(&self) -> Result<SocketAddr> {
        match &self.state {
            State::Connected(connected)
                if !connected.stream.input(&self.watchers.waker).has_ended =>
            {
                self.peer
            }
            State::Datagrams(_) => self.peer,
            _ => None,
        }
        .ok_or(libc::ENOTCONN)
    }

    pub fn set_option(&mut self, level: i32, name: i32, value: &[u8]) -> Result<()> {
        self.options.set(self.kind, level, name, value.to_vec())?;
        if let State::Connected(connected) = &mut self.state {
            connected.stream.set_timers(self.options.timers());
        }
        Ok(())
    }

    pub fn option(&mut self, level: i32, name: i32) -> Result<Vec<u8>> {
        let number = match (level, name, &self.state) {
            (SOL_SOCKET, libc::SO_ERROR, State::Connected(it)) => {
                it.stream.take_error().map_or(0, errno)
            }
            (SOL_SOCKET, libc::SO_ERROR, _) => self.error.take().unwrap_or(0),
            (SOL_SOCKET, libc::SO_ACCEPTCONN, state) => matches!(state, State::Listening(_)).into(),
            _ => return self.options.get(self.kind, level, name),
        };
        Ok(number.to_ne_bytes().to_vec())
    }

    pub fn receive(&mut self, buffer: &mut ReadBuf<'_>, is_peek: bool) -> Result<Received> {
        match &mut self.state {
            State::Connected(connected) => {
                connected.read(&self.watchers.waker, buffer, is_peek)?;
                Ok(Received { size: buffer.filled().len(), sender: None })
            }
            State::Datagrams(_) => self.receive_datagram(buffer, is_peek),
            State::Connecting(_) => Err(libc::EAGAIN),
            State::Idle | State::Listening(_) => Err(self.error.take().unwrap_or(libc::ENOTCONN)),
        }
    }

    pub(super) fn close(self) {
        if let State::Connected(connected) = self.state
            && self.options.resets_at_close()
        {
            Box::new(connected.stream).close_with_reset();
        }
    }
}

impl Table {
    /// Starts to connect. `None` dissolves a UDP socket's association.
    pub fn connect(&mut self, id: Id, to: Option<SocketAddr>) -> Result<()> {
        match self[id].state {
            State::Datagrams(_) => self.associate(id, to),
            State::Idle => self.start_connecting(id, to.ok_or(libc::EAFNOSUPPORT)?),
            State::Connecting(_) => Err(libc::EALREADY),
            State::Connected(_) | State::Listening(_) => Err(libc::EISCONN),
        }
    }

    pub fn send(&mut self, id: Id, bytes: &[u8], to: Option<SocketAddr>) -> Result<usize> {
        let socket = &mut self[id];
        sharing::check_write(socket.process);
        match &mut socket.state {
            State::Connected(connected) => connected.write(&socket.watchers.waker, bytes),
            State::Datagrams(_) => self.send_datagram(id, bytes, to).map(|()| bytes.len()),
            State::Connecting(_) => Err(libc::EAGAIN),
            State::Idle | State::Listening(_) => Err(socket.error.take().unwrap_or(libc::EPIPE)),
        }
    }
}

pub(super) fn errno(error: io::Error) -> Errno {
    match error.kind() {
        ErrorKind::AddrInUse => libc::EADDRINUSE,
        ErrorKind::AddrNotAvailable => libc::EADDRNOTAVAIL,
        ErrorKind::BrokenPipe => libc::EPIPE,
        ErrorKind::ConnectionAborted => libc::ECONNABORTED,
        ErrorKind::ConnectionRefused => libc::ECONNREFUSED,
        ErrorKind::ConnectionReset => libc::ECONNRESET,
        ErrorKind::NotConnected => libc::ENOTCONN,
        ErrorKind::TimedOut => libc::ETIMEDOUT,
        _ => error.raw_os_error().unwrap_or(libc::EIO),
    }
}
