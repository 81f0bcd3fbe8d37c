//! Sends and receives on UDP sockets. A datagram within a host or pod goes straight to its socket.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::task::{Context, Poll};

use harness_env::net::{Arrival, DatagramPort};
use libc::{EPOLLERR, EPOLLIN, EPOLLOUT};
use tokio::io::ReadBuf;

use super::addresses::{Pair, forward};
use super::events::{Events, flag};
use super::socket::{Received, Socket, State, errno};
use super::table::{Id, Table};
use crate::io::udp;
use crate::posix::{Result, with_system};
use crate::state::io_events::{self, Channel, Operation};

const DATAGRAM_MAX: usize = 65_507;
/// The memory that Linux charges for a datagram besides its content, at least.
const OVERHEAD: usize = 768;
const DNS_PORT: u16 = 53;
const NO_NAME_SERVER: &str = "a host queries a DNS server, as hickory does, but in-process hosts can only \
                              use `getaddrinfo`; turn that resolver off, or use `Program::function`";
const FULL_BUFFER: &str = "a UDP socket has more unread datagrams than fit its receive buffer; Linux \
                           would drop the later ones, but the simulator keeps up to 1,024";

#[derive(Default)]
pub(super) struct Datagrams {
    /// `None` unless other hosts can reach the socket.
    port: Option<Box<dyn DatagramPort>>,
    inbox: VecDeque<Datagram>,
    /// The pod behind each cluster IP that the socket has sent to.
    backends: BTreeMap<SocketAddr, SocketAddr>,
}

struct Datagram {
    sender: SocketAddr,
    bytes: Vec<u8>,
}

impl Datagrams {
    /// Makes a pod's response come from the cluster IP that the request went to.
    fn visible(&self, sender: SocketAddr) -> SocketAddr {
        self.backends
            .iter()
            .find(|(_, pod)| **pod == sender)
            .map_or(sender, |(service, _)| *service)
    }
}

impl Socket {
    fn datagrams(&mut self) -> &mut Datagrams {
        let State::Datagrams(datagrams) = &mut self.state else {
            unreachable!("it is a UDP socket")
        };
        datagrams
    }

    pub(super) fn open_datagram_port(&mut self, address: SocketAddr) -> Result<()> {
        if self.kind.is_udp {
            self.datagrams().port = Some(udp::bind(self.process, address).map_err(errno)?);
            self.collect_arrivals();
        }
        Ok(())
    }

    pub(super) fn datagram_events(&mut self) -> Events {
        self.collect_arrivals();
        EPOLLOUT
            | flag(!self.datagrams().inbox.is_empty(), EPOLLIN)
            | flag(self.error.is_some(), EPOLLERR)
    }

    pub(super) fn receive_datagram(
        &mut self,
        buffer: &mut ReadBuf<'_>,
        is_peek: bool,
    ) -> Result<Received> {
        self.collect_arrivals();
        self.error.take().map_or(Ok(()), Err)?;
        let process = self.process;
        let local = SocketAddr::new(self.ip, self.local.map_or(0, |local| local.port()));
        let datagrams = self.datagrams();
        let Datagram { sender, bytes } = datagrams.inbox.front().ok_or(libc::EAGAIN)?;
        buffer.put_slice(&bytes[..bytes.len().min(buffer.remaining())]);
        let received = Received { size: bytes.len(), sender: Some(datagrams.visible(*sender)) };
        if !is_peek {
            let channel = Channel { local, peer: *sender, is_client: false, is_datagram: true };
            io_events::record(process, Operation::Read, channel, bytes);
            datagrams.inbox.pop_front();
        }
        Ok(received)
    }

    fn collect_arrivals(&mut self) {
        while let State::Datagrams(Datagrams { port: Some(port), .. }) = &self.state
            && let Poll::Ready(arrival) =
                port.poll_receive(&mut Context::from_waker(&self.watchers.waker))
        {
            self.enqueue(arrival);
        }
    }

    fn enqueue(&mut self, arrival: Arrival) {
        let (Arrival::Datagram(sender, _) | Arrival::Refusal(sender)) = arrival;
        let is_from_peer = Some(self.datagrams().visible(sender)) == self.peer;
        let has_room = self.datagrams().inbox.len() < udp::QUEUE_MAX;
        match arrival {
            Arrival::Datagram(_, bytes) if has_room && (is_from_peer || self.peer.is_none()) => {
                self.datagrams().inbox.push_back(Datagram { sender, bytes });
                self.warn_if_overfull();
            }
            Arrival::Refusal(_) if is_from_peer => self.error = Some(libc::ECONNREFUSED),
            _ => {}
        }
    }

    /// Computation takes no time, so a burst arrives at once. Dropping it would blame readers that keep up.
    fn warn_if_overfull(&mut self) {
        let size = self.options.get(self.kind, libc::SOL_SOCKET, libc::SO_RCVBUF).ok();
        let size =
            size.and_then(|bytes| bytes.try_into().ok()).map_or(i32::MAX, i32::from_ne_bytes);
        let earlier = self.datagrams().inbox.iter().rev().skip(1);
        if earlier.map(|datagram| datagram.bytes.len() + OVERHEAD).sum::<usize>() > size as usize {
            with_system(|system| system.warn(FULL_BUFFER.to_owned()));
        }
    }

    fn deliver_locally(&mut self, arrival: Arrival) {
        self.enqueue(arrival);
        self.watchers.waker.wake_by_ref();
    }
}

impl Table {
    pub(super) fn associate(&mut self, id: Id, to: Option<SocketAddr>) -> Result<()> {
        self.ensure_bound(id)?;
        let socket = &mut self[id];
        let pair = to.map(|to| socket.addresses_for(to)).transpose()?;
        socket.local = pair.map(|it| it.client).or(socket.local);
        socket.peer = pair.map(|it| it.server);
        Ok(())
    }

    pub(super) fn send_datagram(
        &mut self,
        id: Id,
        bytes: &[u8],
        to: Option<SocketAddr>,
    ) -> Result<()> {
        self.ensure_bound(id)?;
        let socket = &mut self[id];
        let Pair { client, server } =
            socket.addresses_for(to.or(socket.peer).ok_or(libc::EDESTADDRREQ)?)?;
        if bytes.len() > DATAGRAM_MAX {
            return Err(libc::EMSGSIZE);
        } else if server.port() == 0 {
            return Err(libc::EINVAL);
        }
        socket.error.take().map_or(Ok(()), Err)?;
        let Socket { process, ip, .. } = *socket;
        if server.port() == DNS_PORT && !udp::has_server(DNS_PORT) {
            with_system(|system| system.warn(NO_NAME_SERVER.to_owned()));
        }
        if socket.is_local(server.ip()) {
            let is_receiver = |it: &Id| self[*it].kind.is_udp && self[*it].covers(server);
            let receiver = self.bound_to(ip, server.port()).find(is_receiver);
            match receiver {
                Some(receiver) => {
                    self[receiver].deliver_locally(Arrival::Datagram(client, bytes.to_vec()))
                }
                None => self[id].deliver_locally(Arrival::Refusal(server)),
            }
            return Ok(());
        }
        let datagrams = socket.datagrams();
        let Some(backend) = forward(ip, server, true, datagrams.backends.remove(&server)) else {
            socket.deliver_locally(Arrival::Refusal(server));
            return Ok(());
        };
        if backend != server {
            datagrams.backends.insert(server, backend);
        }
        datagrams.port.as_ref().ok_or(libc::ENETUNREACH)?.send(backend, bytes.to_vec());
        let channel = Channel { local: client, peer: backend, is_client: true, is_datagram: true };
        io_events::record(process, Operation::Write, channel, bytes);
        Ok(())
    }
}
