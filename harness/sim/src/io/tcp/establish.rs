//! Takes established connections from the kernel, and enters them in the table of the run.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use turmoil_net::shim::tokio::net::TcpStream;

use crate::fabric::ends::Ends;
use crate::fabric::kernels::OnHost;
use crate::state::sockets::connection::Connection;
use crate::state::sockets::slot::{AcceptQueue, Slot, Socket};
use crate::state::sockets::table::Side;
use crate::state::with_state;

impl Slot {
    /// Creates the slot of a connection on the machine with the address `machine`, and enters it in the table.
    pub fn connected(machine: IpAddr, mut stream: OnHost<TcpStream>) -> (Ends, Arc<Self>) {
        let addresses = stream.get().local_addr().ok().zip(stream.get().peer_addr().ok());
        let (local, peer) = addresses.expect("a connected socket has both addresses");
        let ends = Ends::on(machine, local, peer);
        let is_local = with_state(|state| state.is_local(ends)) == Some(true);
        let mut connection = Connection::new(ends, is_local, stream);
        with_state(|state| {
            let own = state.sockets.early.extract_if(.., |(side, _)| *side == ends);
            connection.replacements.extend(own.map(|(_, replacement)| replacement));
        });
        let slot = Slot::new(Socket::Connected(connection));
        with_state(|state| state.sockets.sides.insert(ends, Side::Open(Arc::downgrade(&slot))));
        (ends, slot)
    }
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
        self.has_pending(Waker::noop());
    }

    /// Returns whether a connection is waiting to be accepted. The next one wakes `waker`.
    pub fn has_pending(&mut self, waker: &Waker) -> bool {
        while let Poll::Ready(Ok(next)) = self.poll_kernel(&mut Context::from_waker(waker)) {
            self.taken.push_back(next);
        }
        !self.taken.is_empty()
    }

    /// Returns the number of connections.
    pub fn len(&self) -> usize {
        let mut entries = turmoil_net::netstat(self.host).entries.into_iter();
        let own = entries.find(|entry| entry.local == self.address && entry.peer.is_none());
        self.taken.len() + own.map_or(0, |entry| entry.recv_q)
    }
}
