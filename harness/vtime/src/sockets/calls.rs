//! The system calls that create sockets, and those that name their addresses.

use std::collections::VecDeque;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::OwnedFd;

use rustix::event::PollFlags;
use rustix::fs::{OFlags, fcntl_getfl};
use rustix::io::{Errno, ioctl_fionbio};
use rustix::net;

use super::link::{AT_ONCE, Link, drain};
use super::message::Message;
use super::ready::Part;
use super::relay::Inbox;
use super::socket::{Attempt, Role, inode_of};
use super::stack::{FILLER, Stack};
use super::{Neighbours, address, devices, dns, local};
use crate::calls::Call;
use crate::process::Process;

/// The flags that `socket` and `accept4` have.
const FLAGS: i32 = libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC;

/// More bytes than a pair takes at once.
const SENT_MAX: u64 = 256 * 1024;

/// The result of a call.
pub(crate) enum Outcome {
    Return(usize),
    /// It concerns none of our sockets.
    Continue,
    /// It returns this descriptor, which `exec` closes or not.
    Descriptor {
        fd: OwnedFd,
        is_closed_by_exec: bool,
    },
    /// It is repeated when this copy of its socket has an event.
    Wait(OwnedFd, PollFlags),
}

pub(super) const DONE: Outcome = Outcome::Return(0);

/// A call on one of our sockets.
pub(super) struct Request<'a> {
    /// The number of the child's [`Member`](super::Member).
    pub child: u64,
    pub process: &'a Process,
    pub number: u64,
    /// A copy of the program's end.
    pub theirs: OwnedFd,
    pub arguments: [u64; 6],
}

impl Request<'_> {
    pub fn is_blocking(&self) -> bool {
        fcntl_getfl(&self.theirs).is_ok_and(|flags| !flags.contains(OFlags::NONBLOCK))
    }
}

impl Stack {
    pub fn call(
        &mut self,
        (child, process): (u64, &Process),
        call: Call,
        arguments: [u64; 6],
    ) -> Result<Outcome, Errno> {
        let [first, second, third, ..] = arguments;
        if call == Call::socket {
            return match first as i32 {
                libc::AF_NETLINK => self.open_netlink(second as i32, third as i32),
                family => self.open(family == libc::AF_INET6, second as i32, third as i32),
            };
        }
        let Ok(theirs) = process.descriptor(first as i32) else { return Ok(Outcome::Continue) };
        let inode = inode_of(&theirs);
        // The C library asks for the index of an interface through a Unix socket.
        if call == Call::ioctl && inode.is_some() && devices::REQUESTS.contains(&(second as u32)) {
            return devices::answer(process, self.ip, second as u32, third).map(|()| DONE);
        }
        // No call announces that the program has closed a socket or written to one.
        if matches!(call, Call::bind | Call::listen | Call::connect | Call::accept | Call::accept4)
        {
            self.pump();
        }
        let Some(&number) = inode.and_then(|inode| self.numbers.get(&inode)) else {
            return Ok(Outcome::Continue);
        };
        let request = Request { child, process, number, theirs, arguments };
        if matches!(call, Call::setsockopt | Call::connect) {
            self.ready.mark(Part::Socket(number));
        }
        let socket = self.socket(number);
        let (is_v6, local, peer) = (socket.is_v6, socket.local, socket.peer);
        let given = || address::read(process, (second, third), is_v6);
        let name = |it| address::write(process, (second, third), &address::encode(it, is_v6));
        let is_netlink = matches!(socket.role, Role::Netlink(_));
        match call {
            Call::bind | Call::connect | Call::setsockopt if is_netlink => Ok(DONE),
            Call::getsockname if is_netlink => {
                address::write(process, (second, third), &address::of_netlink(Some(number)))
                    .map(|()| DONE)
            }
            Call::bind if local.is_some() => Err(Errno::INVAL),
            Call::bind => self.bind(number, given()?.ok_or(Errno::AFNOSUPPORT)?).map(|()| DONE),
            Call::getsockname => name(local).map(|()| DONE),
            Call::getpeername if peer.is_none() || matches!(socket.role, Role::Connecting(..)) => {
                Err(Errno::NOTCONN)
            }
            Call::getpeername => name(peer).map(|()| DONE),
            Call::setsockopt => socket.set_option(&request).map(|()| DONE),
            Call::getsockopt => socket.get_option(&request).map(|()| DONE),
            Call::connect if socket.is_udp => self.associate(number, given()?).map(|()| DONE),
            Call::listen | Call::accept | Call::accept4 if socket.is_udp || is_netlink => {
                Err(Errno::OPNOTSUPP)
            }
            _ if socket.is_udp || is_netlink => self.transfer(call, request),
            Call::listen => self.listen(number).map(|()| DONE),
            Call::accept => self.accept(request, 0),
            Call::accept4 => self.accept(request, arguments[3] as i32),
            Call::connect => self.connect(request, given()?.ok_or(Errno::AFNOSUPPORT)?),
            // Python's `ssl` tries this on each socket that it wraps.
            Call::recvfrom | Call::recvmsg
                if matches!(socket.role, Role::Idle | Role::Listening(_)) =>
            {
                Err(Errno::NOTCONN)
            }
            Call::sendto | Call::sendmsg => self.send_to_peer(call, request),
            _ => Ok(Outcome::Continue),
        }
    }

    /// Returns the address that a program means by `to`, and gives the socket its own address for that peer.
    pub fn aim(&mut self, number: u64, mut to: SocketAddr) -> Result<[SocketAddr; 2], Errno> {
        match to.ip() {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED) => to.set_ip(Ipv4Addr::LOCALHOST.into()),
            IpAddr::V6(Ipv6Addr::UNSPECIFIED) => to.set_ip(Ipv6Addr::LOCALHOST.into()),
            _ => {}
        }
        let source = match to.ip() {
            IpAddr::V4(_) if self.socket(number).options.is_v6_only() => None,
            IpAddr::V4(ip) => {
                Some(if ip.is_loopback() { Ipv4Addr::LOCALHOST } else { self.ip }.into())
            }
            ip => ip.is_loopback().then_some(ip),
        };
        let source = source.ok_or(Errno::NETUNREACH)?;
        let mut from = self.bind_anywhere(number)?;
        if from.ip().is_unspecified() {
            from.set_ip(source);
        }
        Ok([from, to])
    }

    fn open(&mut self, is_v6: bool, kind: i32, protocol: i32) -> Result<Outcome, Errno> {
        let role = match (kind & !FLAGS, protocol) {
            (libc::SOCK_STREAM, 0 | libc::IPPROTO_TCP) => Role::Idle,
            (libc::SOCK_DGRAM, 0 | libc::IPPROTO_UDP) => Role::Datagrams(Inbox::default()),
            (libc::SOCK_STREAM | libc::SOCK_DGRAM, _) => return Err(Errno::PROTONOSUPPORT),
            (libc::SOCK_RAW, _) => return Err(Errno::PERM),
            (..=libc::SOCK_DCCP, _) => return Err(Errno::SOCKTNOSUPPORT),
            _ => return Err(Errno::INVAL),
        };
        hand_over(self.create(is_v6, role)?.1, kind)
    }

    fn open_netlink(&mut self, kind: i32, protocol: i32) -> Result<Outcome, Errno> {
        match (kind & !FLAGS, protocol) {
            (libc::SOCK_RAW | libc::SOCK_DGRAM, libc::NETLINK_ROUTE | libc::NETLINK_SOCK_DIAG) => {
                hand_over(self.create(false, Role::Netlink(protocol))?.1, kind)
            }
            _ => Ok(Outcome::Continue),
        }
    }

    /// Executes a call of TCP that names an address. Linux ignores that address, but the pair would refuse it.
    fn send_to_peer(&mut self, call: Call, request: Request<'_>) -> Result<Outcome, Errno> {
        let message = Message::of_call(call, &request)?;
        if !message.has_name() {
            return Ok(Outcome::Continue);
        }
        let sent = match self.socket(request.number).role {
            Role::Idle if message.has(libc::MSG_FASTOPEN) => Err(Errno::OPNOTSUPP),
            Role::Idle | Role::Listening(_) => Err(Errno::PIPE),
            _ => net::send(&request.theirs, &message.gather(request.process, SENT_MAX)?, AT_ONCE),
        };
        match sent {
            Err(Errno::AGAIN) if request.is_blocking() && !message.has(libc::MSG_DONTWAIT) => {
                Ok(Outcome::Wait(request.theirs, PollFlags::OUT))
            }
            sent => sent.map(Outcome::Return),
        }
    }

    fn bind(&mut self, number: u64, mut wanted: SocketAddr) -> Result<(), Errno> {
        if !wanted.ip().is_unspecified() && !self.is_local(wanted.ip()) {
            return Err(Errno::ADDRNOTAVAIL);
        }
        if wanted.port() == 0 {
            wanted.set_port(self.free_port()?);
        }
        let socket = self.sockets.get(&number).ok_or(Errno::INVAL)?;
        if self.sockets.values().any(|other| socket.conflicts(wanted, other)) {
            return Err(Errno::ADDRINUSE);
        }
        let outer = SocketAddr::from((self.ip, wanted.port()));
        let socket = self.socket(number);
        socket.local = Some(wanted);
        if socket.is_udp && socket.covers(outer) {
            self.open_outlet(outer.port()).inspect_err(|_| self.socket(number).local = None)?;
            self.network.bound.lock().insert(outer);
        }
        Ok(())
    }

    /// Returns the address of a socket. One that has none gets a free port of all addresses.
    fn bind_anywhere(&mut self, number: u64) -> Result<SocketAddr, Errno> {
        let socket = self.socket(number);
        let any: IpAddr =
            if socket.is_v6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
        let local = match socket.local {
            Some(local) => local,
            None => SocketAddr::new(any, self.free_port()?),
        };
        Ok(*self.socket(number).local.insert(local))
    }

    fn listen(&mut self, number: u64) -> Result<(), Errno> {
        match self.socket(number).role {
            Role::Idle => {}
            Role::Listening(_) => return Ok(()),
            _ => return Err(Errno::INVAL),
        }
        // Another socket can have begun to listen since the `bind`.
        let local = self.bind_anywhere(number)?;
        self.bind(number, local)?;
        let outer = SocketAddr::from((self.ip, local.port()));
        let inner = SocketAddr::from((Ipv4Addr::LOCALHOST, local.port()));
        let shares_loopback = self.neighbours == Neighbours::Host;
        let socket = self.socket(number);
        socket.role = Role::Listening(VecDeque::new());
        let address = match socket.covers(outer) {
            true => outer,
            false if shares_loopback && socket.covers(inner) => inner,
            false => return Ok(()),
        };
        self.open_port(address).inspect_err(|_| self.socket(number).role = Role::Idle)?;
        Ok(())
    }

    fn accept(&mut self, request: Request<'_>, flags: i32) -> Result<Outcome, Errno> {
        let listener = self.socket(request.number);
        let (is_v6, options) = (listener.is_v6, listener.options.clone());
        let (Role::Listening(queue), 0) = (&mut listener.role, flags & !FLAGS) else {
            return Err(Errno::INVAL);
        };
        let Some(stream) = queue.pop_front() else {
            return match request.is_blocking() {
                true => Ok(Outcome::Wait(request.theirs, PollFlags::IN)),
                false => Err(Errno::AGAIN),
            };
        };
        if queue.is_empty() {
            drain(&request.theirs, &mut self.buffer);
        }
        let (local, seen) = (stream.local_addr(), stream.peer_addr());
        let peer = self.network.origin(seen).filter(|_| !self.is_local(seen.ip())).unwrap_or(seen);
        let [_, pointer, length, ..] = request.arguments;
        if pointer != 0 {
            address::write(
                request.process,
                (pointer, length),
                &address::encode(Some(peer), is_v6),
            )?;
        }
        let (number, theirs) = self.create(is_v6, Role::Connected(Link::new(stream)))?;
        let socket = self.socket(number);
        (socket.local, socket.peer, socket.options) = (Some(local), Some(peer), options);
        self.pump();
        hand_over(theirs, flags)
    }

    fn connect(&mut self, request: Request<'_>, to: SocketAddr) -> Result<Outcome, Errno> {
        let (number, is_blocking) = (request.number, request.is_blocking());
        let socket = self.socket(number);
        if matches!(socket.role, Role::Idle) && socket.attempt.is_none() {
            self.begin_attempt(&request, to, is_blocking)?;
            if !is_blocking {
                return Err(Errno::INPROGRESS);
            }
        }
        let socket = self.socket(number);
        match socket.role {
            Role::Connecting(..) if is_blocking => {
                Ok(Outcome::Wait(request.theirs, PollFlags::OUT))
            }
            Role::Connecting(..) => Err(Errno::ALREADY),
            _ => match (socket.attempt.take(), socket.peer) {
                (Some(_), Some(_)) => Ok(DONE),
                (None, None) if matches!(socket.role, Role::Ended) => Err(Errno::CONNABORTED),
                (None, _) => Err(Errno::ISCONN),
                (Some(_), None) => Err(socket.error.take().unwrap_or(Errno::CONNABORTED)),
            },
        }
    }

    fn begin_attempt(
        &mut self,
        request: &Request<'_>,
        to: SocketAddr,
        is_blocking: bool,
    ) -> Result<(), Errno> {
        let number = request.number;
        let [from, to] = self.aim(number, to)?;
        let socket = self.socket(number);
        (socket.local, socket.peer) = (Some(from), Some(to));
        socket.attempt = Some(if is_blocking { Attempt::Blocking } else { Attempt::InProgress });
        let directory = self.network.directory.clone();
        let is_within = |to: SocketAddr| match to.ip().is_loopback() {
            true => self.neighbours == Neighbours::None || self.has_listener(to),
            false => self.is_local(to.ip()) && !directory.has_shared_addresses(),
        };
        let result = if is_within(to) {
            self.connect_within(from, to)
        } else if !to.ip().is_loopback() && self.is_name_server(to, None) {
            let [client, server] = local::pair(from, to);
            let ip = self.ip;
            let network = self.network.clone();
            self.tasks.spawn(dns::serve(server, move |name| network.look_up(ip, to, name)));
            Ok(client)
        } else {
            match directory.route(self.ip, to) {
                Some(target) if is_within(target) => self.connect_within(from, target),
                Some(target) => {
                    net::send(&request.theirs, &self.buffer[..FILLER], AT_ONCE)?;
                    let env = self.env.clone();
                    let attempt = async move { env.connect(target).await };
                    let attempt = Box::pin(self.socket(number).options.limit_attempt(attempt));
                    self.socket(number).role = Role::Connecting(attempt, request.child);
                    return Ok(());
                }
                None => Err(Errno::CONNREFUSED),
            }
        };
        self.finish_attempt(number, result);
        Ok(())
    }
}

fn hand_over(fd: OwnedFd, flags: i32) -> Result<Outcome, Errno> {
    ioctl_fionbio(&fd, flags & libc::SOCK_NONBLOCK != 0)?;
    Ok(Outcome::Descriptor { fd, is_closed_by_exec: flags & libc::SOCK_CLOEXEC != 0 })
}
