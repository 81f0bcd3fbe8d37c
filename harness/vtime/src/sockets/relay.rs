//! Carries datagrams of UDP: within the interface, to the name server, and through the ports of the `Env`.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::os::fd::{AsFd, OwnedFd};
use std::task::{Context, Poll};

use harness_env::net::Arrival;
use rustix::io::Errno;
use rustix::net::{self, RecvFlags};

use super::dns;
use super::link::AT_ONCE;
use super::ready::Part;
use super::socket::{Role, Socket};
use super::stack::Stack;
use crate::kernel::unread_by_peer;

/// A socket with this many unread datagrams drops further ones.
const QUEUE_MAX: usize = 256;

/// The sender and the destination of a datagram.
type Ends = [SocketAddr; 2];

/// The datagrams for a socket. Only one at a time is in the pair, which cannot carry its addresses.
#[derive(Default)]
pub(super) struct Inbox {
    queue: VecDeque<(Ends, Vec<u8>)>,
    /// The addresses of the one in the pair. An empty one without addresses only wakes the program for an error.
    pub current: Option<Ends>,
    /// Where the datagrams to each virtual address have gone.
    routes: BTreeMap<SocketAddr, SocketAddr>,
}

impl Inbox {
    pub fn has_backlog(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Returns the address under which the program knows a peer.
    fn name_of(&self, peer: SocketAddr) -> SocketAddr {
        self.routes.iter().find(|(_, target)| **target == peer).map_or(peer, |(name, _)| *name)
    }
}

impl Socket {
    /// Puts the next datagram into the pair, if the program has read the last one.
    pub fn pass_datagram(&mut self) -> bool {
        let (Role::Datagrams(inbox), Some(ours)) = (&mut self.role, &self.ours) else {
            return false;
        };
        if inbox.has_backlog()
            && unread_by_peer(ours.as_fd()) == 0
            && let Some((ends, bytes)) = inbox.queue.pop_front()
        {
            inbox.current = Some(ends);
            return net::send(ours, &bytes, AT_ONCE).is_ok();
        }
        false
    }

    /// Returns the error after a datagram to a closed port, once.
    pub fn take_refusal(&mut self, theirs: &OwnedFd) -> Option<Errno> {
        let error = self.error.take()?;
        if matches!(&self.role, Role::Datagrams(inbox) if inbox.current.is_none()) {
            let _ = net::recv(theirs, &mut [0], RecvFlags::DONTWAIT);
        }
        Some(error)
    }

    fn refuse(&mut self) {
        self.error = Some(Errno::CONNREFUSED);
        if let (Role::Datagrams(inbox), Some(ours)) = (&mut self.role, &self.ours)
            && unread_by_peer(ours.as_fd()) == 0
        {
            inbox.current = None;
            let _ = net::send(ours, &[], AT_ONCE);
        }
    }
}

impl Stack {
    /// Takes a port of the `Env`, unless we have it already. An `Env` without UDP loses the datagrams.
    pub fn open_outlet(&mut self, port: u16) -> Result<(), Errno> {
        if let Entry::Vacant(new) = self.outlets.entry(port) {
            match self.env.bind_datagrams(port) {
                Ok(outlet) => drop(new.insert(outlet)),
                Err(error) if error.kind() == ErrorKind::Unsupported => {}
                Err(_) => return Err(Errno::ADDRINUSE),
            }
            self.ready.mark(Part::Outlet(port));
        }
        Ok(())
    }

    /// Frees a port of the `Env`, unless a socket still has it.
    pub fn close_outlet(&mut self, port: u16) {
        let address = SocketAddr::from((self.ip, port));
        if self.outlets.contains_key(&port)
            && !self.sockets.values().any(|it| it.is_udp && it.covers(address))
        {
            self.outlets.remove(&port);
        }
    }

    /// Takes what has arrived at a port of the `Env`. Returns whether there was anything.
    pub fn poll_outlet(&mut self, port: u16) -> bool {
        let (waker, own) =
            (self.ready.waker(Part::Outlet(port)), SocketAddr::from((self.ip, port)));
        let mut has_received = false;
        while let Some(outlet) = self.outlets.get(&port)
            && let Poll::Ready(arrival) = outlet.poll_receive(&mut Context::from_waker(&waker))
        {
            match arrival {
                Arrival::Datagram(from, bytes) => drop(self.enqueue([from, own], bytes)),
                Arrival::Refusal(peer) => self.report_refusal([peer, own]),
            }
            has_received = true;
        }
        has_received
    }

    /// Returns whether the name server answers at an address outside of the interface. It does so at port 53, unless
    /// that leads to a program.
    pub fn is_name_server(&self, to: SocketAddr, former: Option<SocketAddr>) -> bool {
        let is_served = || {
            let has_programs = !self.network.bound.lock().is_empty();
            let target =
                has_programs.then(|| self.network.directory.route_datagram(self.ip, to, former));
            target.flatten().is_some_and(|it| self.network.bound.lock().contains(&it))
        };
        to.port() == dns::PORT && !is_served()
    }

    /// Sends a datagram of a socket.
    pub fn deliver(&mut self, number: u64, [from, to]: Ends, bytes: Vec<u8>) {
        let Role::Datagrams(inbox) = &self.socket(number).role else { return };
        let former = inbox.routes.get(&to).copied();
        let target = if self.is_local(to.ip()) {
            Some(to)
        } else if self.is_name_server(to, former) {
            let resolve = |name: &str| self.network.look_up(self.ip, to, name);
            if let Some(answer) = dns::answer(&bytes, dns::DATAGRAM_MAX, &resolve) {
                self.enqueue([to, from], answer);
            }
            return;
        } else {
            self.network.directory.route_datagram(self.ip, to, former)
        };
        let Some(target) = target else { return self.report_refusal([to, from]) };
        if let (Role::Datagrams(inbox), true) = (&mut self.socket(number).role, target != to) {
            inbox.routes.insert(to, target);
        }
        if self.is_local(target.ip()) {
            if !self.enqueue([from, target], bytes) {
                self.report_refusal([target, from]);
            }
        } else if self.open_outlet(from.port()).is_ok()
            && let Some(outlet) = self.outlets.get(&from.port())
        {
            outlet.send(target, bytes);
        }
    }

    /// Returns whether a socket has the destination.
    fn enqueue(&mut self, [from, to]: Ends, bytes: Vec<u8>) -> bool {
        let Some(number) = self.receiver([from, to]) else { return false };
        if let Role::Datagrams(inbox) = &mut self.socket(number).role
            && inbox.queue.len() < QUEUE_MAX
        {
            inbox.queue.push_back(([inbox.name_of(from), to], bytes));
            self.ready.mark(Part::Socket(number));
        }
        true
    }

    /// Linux reports a closed port only to a connected socket.
    fn report_refusal(&mut self, ends: Ends) {
        if let Some(number) = self.receiver(ends).filter(|it| self.sockets[it].peer.is_some()) {
            self.socket(number).refuse();
            self.refused.insert(number);
            self.wake_children();
        }
    }

    /// Returns the socket that matches a datagram best.
    fn receiver(&self, [from, to]: Ends) -> Option<u64> {
        let accepts = |it: &Socket| match &it.role {
            Role::Datagrams(inbox) => {
                it.covers(to) && it.peer.is_none_or(|it| it == inbox.name_of(from))
            }
            _ => false,
        };
        let all = self.sockets.iter().filter(|(_, it)| accepts(it));
        all.min_by_key(|(_, it)| (it.peer.is_none(), it.local != Some(to)))
            .map(|(number, _)| *number)
    }
}
