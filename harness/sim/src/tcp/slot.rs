//! The place of a socket, which its program, its process and the driver share.

use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::task::{Context, Poll, Waker, ready};

use harness_env::Lock;
use harness_env::host::BoxFuture;
use turmoil_net::shim::tokio::net::{TcpListener, TcpStream};

use super::connection::Connection;
use super::table::Side;
use crate::ends::Ends;
use crate::net::OnHost;
use crate::state::with_state;

/// A socket. It is taken out when its handle is dropped or its process ends.
pub(crate) struct Slot {
    pub socket: Lock<Option<Socket>>,
    /// Whether a read is known to return `Pending`. Such a read needs no call into the kernel: hyper polls a
    /// connection for reading whenever it writes.
    pub is_read_pending: AtomicBool,
}

pub(crate) enum Socket {
    Connecting { attempt: Attempt, is_local: bool },
    Connected(Connection),
    Listening(AcceptQueue),
}

/// A call of `connect`.
pub(crate) type Attempt = OnHost<BoxFuture<'static, io::Result<TcpStream>>>;

impl Slot {
    pub fn new(socket: Socket) -> Arc<Self> {
        Arc::new(Slot { socket: Lock::new(Some(socket)), is_read_pending: false.into() })
    }

    /// Creates the slot of a connection on the machine with the address `machine`, and enters it in the table.
    pub fn connected(machine: IpAddr, mut stream: OnHost<TcpStream>) -> (Ends, Arc<Self>) {
        let addresses = stream.get().local_addr().ok().zip(stream.get().peer_addr().ok());
        let (local, peer) = addresses.expect("a connected socket has both addresses");
        let ends = Ends::on(machine, local, peer);
        let is_local = with_state(|state| state.is_local(ends)) == Some(true);
        let slot = Slot::new(Socket::Connected(Connection::new(ends, is_local, stream)));
        with_state(|state| state.sockets.sides.insert(ends, Side::Open(Arc::downgrade(&slot))));
        (ends, slot)
    }

    /// Calls `f` with the connection, unless it is closed.
    #[inline(always)]
    pub fn with_connection<T>(&self, f: impl FnOnce(&mut Connection) -> T) -> Option<T> {
        match self.socket.lock().as_mut()? {
            Socket::Connected(connection) => Some(f(connection)),
            _ => None,
        }
    }

    /// Calls `f` with the listener, unless it is closed.
    pub fn with_queue<T>(&self, f: impl FnOnce(&mut AcceptQueue) -> T) -> Option<T> {
        match self.socket.lock().as_mut()? {
            Socket::Listening(queue) => Some(f(queue)),
            _ => None,
        }
    }
}

/// A listener with the connections that its program has not accepted.
pub(crate) struct AcceptQueue {
    /// See [`Ends::host`].
    pub host: IpAddr,
    pub address: SocketAddr,
    pub listener: OnHost<TcpListener>,
    /// The front of the queue. The rest is in the kernel, where the simulator cannot reach a connection.
    pub taken: VecDeque<(Ends, Arc<Slot>)>,
}

impl AcceptQueue {
    /// Calls `f` with the listener at an address, if there is one.
    pub fn at<T>(host: IpAddr, address: SocketAddr, f: impl FnOnce(&mut Self) -> T) -> Option<T> {
        with_state(|state| state.sockets.listeners.get(&(host, address))?.upgrade())??.with_queue(f)
    }

    pub fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<(Ends, Arc<Slot>)>> {
        match self.taken.pop_front() {
            Some(first) => Poll::Ready(Ok(first)),
            None => self.poll_kernel(cx),
        }
    }

    fn poll_kernel(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<(Ends, Arc<Slot>)>> {
        let (stream, _) = ready!(self.listener.get().poll_accept(cx))?;
        Poll::Ready(Ok(Slot::connected(self.host, OnHost::new(self.listener.host, stream))))
    }

    /// Moves all connections from the kernel into `taken`.
    pub fn take_all(&mut self) {
        while let Poll::Ready(Ok(next)) = self.poll_kernel(&mut Context::from_waker(Waker::noop()))
        {
            self.taken.push_back(next);
        }
    }

    /// Returns the number of connections.
    pub fn len(&self) -> usize {
        let mut entries = turmoil_net::netstat(self.host).entries.into_iter();
        let own = entries.find(|entry| entry.local == self.address && entry.peer.is_none());
        self.taken.len() + own.map_or(0, |entry| entry.recv_q)
    }
}
