//! The place of a socket, which its program, its process and the driver share.

use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use harness_env::Lock;
use harness_env::host::BoxFuture;
use turmoil_net::shim::tokio::net::{TcpListener, TcpStream};

use super::connection::Connection;
use crate::fabric::ends::Ends;
use crate::fabric::kernels::OnHost;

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
    pub backlog: usize,
    /// The front of the queue. The rest is in the kernel, where the simulator cannot reach a connection.
    pub taken: VecDeque<(Ends, Arc<Slot>)>,
}
