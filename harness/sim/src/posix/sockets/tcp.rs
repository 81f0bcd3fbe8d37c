//! Listens, connects and transfers data on TCP sockets.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use harness_env::Stream;
use libc::{EPOLLERR, EPOLLHUP, EPOLLIN, EPOLLOUT, EPOLLRDHUP};
use tokio::io::{AsyncWrite, ReadBuf};
use tokio::task::coop::unconstrained;

use super::addresses::Pair;
use super::events::{Events, flag};
use super::socket::{Socket, State, errno};
use super::table::{Id, Table};
use crate::io::tcp::socket::{connect, has_listener, listen_now};
use crate::io::tcp::stream::SimStream;
use crate::posix::Result;
use crate::state::process::is_alive;

pub(super) struct Connected {
    pub stream: SimStream,
    /// Whether the send buffer was full, and no packet has arrived since.
    pub is_full: bool,
    has_shut_reads: bool,
    has_shut_writes: bool,
}

impl Connected {
    pub fn events(&self, waker: &Waker) -> Events {
        let input = self.stream.input(waker);
        let is_read_closed = input.has_fin || input.has_ended || self.has_shut_reads;
        flag(input.has_data, EPOLLIN)
            | flag(is_read_closed, EPOLLIN | EPOLLRDHUP)
            | flag(!self.is_full || input.has_ended, EPOLLOUT)
            | flag(input.has_ended || (is_read_closed && self.has_shut_writes), EPOLLHUP)
            | flag(input.has_error, EPOLLERR)
    }

    pub fn read(&mut self, waker: &Waker, buffer: &mut ReadBuf<'_>, is_peek: bool) -> Result<()> {
        match self.stream.poll_receive(waker, buffer, is_peek) {
            Poll::Ready(result) => result.map_err(errno),
            Poll::Pending if self.has_shut_reads || buffer.capacity() == 0 => Ok(()),
            Poll::Pending => Err(libc::EAGAIN),
        }
    }

    pub fn write(&mut self, waker: &Waker, bytes: &[u8]) -> Result<usize> {
        let context = &mut Context::from_waker(waker);
        let mut written = 0;
        // After a short write, tokio waits for an event. So write until the stream has the waker.
        loop {
            match self.stream.poll_send(context, &bytes[written..]) {
                Poll::Ready(Ok(count)) if written + count < bytes.len() => written += count,
                Poll::Ready(Ok(_)) => return Ok(bytes.len()),
                Poll::Ready(Err(error)) => return Err(errno(error)),
                Poll::Pending => break,
            }
        }
        self.is_full = true;
        if written == 0 { Err(libc::EAGAIN) } else { Ok(written) }
    }
}

impl Socket {
    pub fn shutdown(&mut self, how: i32) -> Result<()> {
        match self.state {
            State::Listening(_) if how == libc::SHUT_WR => {}
            State::Listening(_) => self.state = State::Idle,
            _ => _ = self.peer()?,
        }
        if let State::Connected(connected) = &mut self.state {
            connected.has_shut_reads |= how != libc::SHUT_WR;
            if how != libc::SHUT_RD {
                connected.has_shut_writes = true;
                let context = &mut Context::from_waker(&self.watchers.waker);
                _ = Pin::new(&mut connected.stream).poll_shutdown(context);
            }
        }
        self.watchers.waker.wake_by_ref();
        Ok(())
    }

    /// Returns the result of a blocking `connect`.
    pub fn connect_result(&mut self) -> Result<()> {
        match self.state {
            State::Connecting(_) => Err(libc::EAGAIN),
            _ => self.error.take().map_or(Ok(()), Err),
        }
    }

    fn establish(&mut self, mut stream: SimStream) {
        stream.set_timers(self.options.timers());
        self.state = State::Connected(Connected {
            stream,
            is_full: false,
            has_shut_reads: false,
            has_shut_writes: false,
        });
    }
}

impl Table {
    pub fn listen(&mut self, id: Id, backlog: i32) -> Result<()> {
        match self[id].state {
            State::Idle => {}
            State::Listening(_) => return Ok(()),
            State::Datagrams(_) => return Err(libc::EOPNOTSUPP),
            State::Connecting(_) | State::Connected(_) => return Err(libc::EINVAL),
        }
        let local = self.ensure_bound(id)?;
        self.check_conflicts(id, local)?;
        let socket = &mut self[id];
        let public = SocketAddr::new(socket.ip, local.port());
        let spare = SocketAddr::new(socket.ip, 0);
        let wanted = if socket.covers(public) { public } else { spare };
        if has_listener(socket.process, wanted)
            && !socket.options.is_set(libc::SOL_SOCKET, libc::SO_REUSEPORT)
        {
            return Err(libc::EADDRINUSE);
        }
        let listener = match listen_now(socket.process, wanted) {
            // Unlike Linux, the simulated kernel keeps a port while accepted connections are open.
            Err(error) if error.kind() == ErrorKind::AddrInUse => listen_now(socket.process, spare),
            result => result,
        };
        let listener = listener.map_err(errno)?;
        // Linux takes a negative number as its maximum.
        listener.limit_backlog(backlog as u32 as usize);
        socket.state = State::Listening(listener);
        Ok(())
    }

    /// Returns the new socket and its peer.
    pub fn accept(&mut self, id: Id) -> Result<(Id, SocketAddr)> {
        let Socket { state: State::Listening(listener), watchers, .. } = &self[id] else {
            return Err(libc::EINVAL);
        };
        let Poll::Ready(stream) = listener.poll_accept(&mut Context::from_waker(&watchers.waker))
        else {
            return Err(libc::EAGAIN);
        };
        let stream = stream.map_err(errno)?;
        let wire = Pair { client: stream.peer_addr(), server: stream.local_addr() };
        let visible = self.addresses.unaccepted.remove(&wire).unwrap_or(wire);
        let port = self.ensure_bound(id)?.port();
        let accepted = self.create(self[id].process, self[id].kind)?;
        self[accepted].options = self[id].options.clone();
        self[accepted].local = Some(SocketAddr::new(visible.server.ip(), port));
        self[accepted].peer = Some(visible.client);
        self[accepted].establish(stream);
        Ok((accepted, visible.client))
    }

    pub(super) fn start_connecting(&mut self, id: Id, to: SocketAddr) -> Result<()> {
        let Socket { process, ip, .. } = self[id];
        let Pair { client, server } = self[id].addresses_for(to)?;
        let wire = self.route(process, ip, server).ok_or(libc::ECONNREFUSED)?;
        let socket = &mut self[id];
        socket.local = Some(client);
        socket.peer = Some(server);
        let attempt = socket.options.limit_attempt(connect(process, wire));
        socket.state = State::Connecting(Box::pin(unconstrained(attempt)));
        self.advance_attempt(id);
        if self[id].is_nonblocking { Err(libc::EINPROGRESS) } else { Ok(()) }
    }

    /// Completes a connection attempt whose result has arrived.
    pub(super) fn advance_attempt(&mut self, id: Id) {
        let socket = &mut self[id];
        let State::Connecting(attempt) = &mut socket.state else { return };
        if !is_alive(socket.process) {
            return;
        }
        match attempt.as_mut().poll(&mut Context::from_waker(&socket.watchers.waker)) {
            Poll::Pending => {}
            Poll::Ready(Err(error)) => {
                socket.state = State::Idle;
                socket.error = Some(errno(error));
            }
            Poll::Ready(Ok(stream)) => {
                let wire = Pair { client: stream.local_addr(), server: stream.peer_addr() };
                let client = socket.local.get_or_insert(wire.client);
                if client.port() == 0 {
                    client.set_port(wire.client.port());
                }
                // A server sees its own address instead of a cluster IP.
                let server = socket.peer.filter(|it| it.ip().is_loopback()).unwrap_or(wire.server);
                let visible = Pair { client: *client, server };
                socket.establish(stream);
                self.addresses.unaccepted.insert(wire, visible);
            }
        }
    }
}
