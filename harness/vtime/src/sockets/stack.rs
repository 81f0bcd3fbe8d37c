//! The sockets and ports of one interface.
//!
//! Streams are polled with wakers that wake the interface's task, also from the task of a child. So the task runs
//! whenever one of them can go on, and then wakes the children.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use harness_env::host::BoxFuture;
use harness_env::net::DatagramPort;
use harness_env::{Env, Listener, Stream, Tasks};
use rustix::event::Timespec;
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::io::Errno;
use rustix::net::{self, AddressFamily, RecvFlags, SocketFlags, SocketType, sockopt};
use tokio::time::Instant;

use super::link::{AT_ONCE, End, Link, drain, errno};
use super::ready::{Part, Ready};
use super::socket::{Attempt, Role, Socket, inode_of};
use super::{Neighbours, Network, Origin, local};
use crate::process::Process;

/// The default of `ip_local_port_range`.
const PORTS: RangeInclusive<u16> = 32_768..=60_999;
/// The kernel doubles this number. It is the usual default, which a machine can have changed.
const SEND_BUFFER: usize = 104 * 1024;
/// A Unix socket is writable while it uses at most a quarter of its buffer.
pub(super) const FILLER: usize = 60_000;
const BUFFER_SIZE: usize = 64 * 1024;
/// We cannot see when a program closes a socket whose other end we have closed, so we keep this many.
const ENDED_MAX: usize = 4096;

type Accepting = BoxFuture<'static, io::Result<(Box<dyn Stream>, Box<dyn Listener>)>>;

pub(super) struct Stack {
    pub env: Env,
    pub network: Network,
    pub ip: Ipv4Addr,
    pub neighbours: Neighbours,
    pub tasks: Tasks,
    pub ready: Arc<Ready>,
    /// The sockets that each pump polls, because no event says when they can go on.
    stalled: BTreeSet<u64>,
    /// The children that wait for a change.
    pub children: Vec<Waker>,
    /// Counts the changes that can have woken a program, and those among them that can have been signals.
    pub changes: u64,
    pub signals: u64,
    /// By their numbers, which ascend in the order of creation.
    pub sockets: BTreeMap<u64, Socket>,
    /// The sockets that have ended, which no longer have their ports, and their order.
    ended: (BTreeMap<u64, Socket>, VecDeque<u64>),
    /// The number of each socket, by its inode.
    pub numbers: BTreeMap<u64, u64>,
    next_number: u64,
    next_port: u16,
    /// The listeners of the `Env`, by their addresses.
    listeners: BTreeMap<SocketAddr, Accepting>,
    /// Its ports of UDP.
    pub outlets: BTreeMap<u16, Box<dyn DatagramPort>>,
    /// The sockets of UDP that have had an error lately.
    pub refused: BTreeSet<u64>,
    /// Watches our ends. The first socket creates it.
    epoll: Option<OwnedFd>,
    pub buffer: Vec<u8>,
}

impl Stack {
    pub fn new(env: Env, network: Network, neighbours: Neighbours) -> Self {
        let IpAddr::V4(ip) = env.ip() else { panic!("{} is not an IPv4 address", env.ip()) };
        Stack {
            tasks: env.tasks(),
            env,
            network,
            ip,
            neighbours,
            ready: Arc::default(),
            stalled: BTreeSet::new(),
            children: Vec::new(),
            changes: 0,
            signals: 0,
            sockets: BTreeMap::new(),
            ended: Default::default(),
            numbers: BTreeMap::new(),
            next_number: 0,
            next_port: *PORTS.start(),
            listeners: BTreeMap::new(),
            outlets: BTreeMap::new(),
            refused: BTreeSet::new(),
            epoll: None,
            buffer: Vec::new(),
        }
    }

    /// Returns a socket of [`Stack::numbers`].
    pub fn socket(&mut self, number: u64) -> &mut Socket {
        let socket = self.sockets.get_mut(&number).or(self.ended.0.get_mut(&number));
        socket.expect("a number has a socket")
    }

    /// Creates a socket. Returns its number and the end for the program.
    pub fn create(&mut self, is_v6: bool, role: Role) -> Result<(u64, OwnedFd), Errno> {
        let is_udp = matches!(role, Role::Datagrams(_));
        let has_messages = is_udp || matches!(role, Role::Netlink(_));
        let kind = if has_messages { SocketType::SEQPACKET } else { SocketType::STREAM };
        let (ours, theirs) =
            net::socketpair(AddressFamily::UNIX, kind, SocketFlags::CLOEXEC, None)?;
        sockopt::set_socket_send_buffer_size(&ours, SEND_BUFFER)?;
        sockopt::set_socket_send_buffer_size(&theirs, SEND_BUFFER)?;
        if !has_messages {
            // The unread byte of `link`.
            net::send(&theirs, &[0], AT_ONCE)?;
        }
        let epoll = match &mut self.epoll {
            Some(epoll) => epoll,
            none => none.insert(epoll::create(epoll::CreateFlags::CLOEXEC)?),
        };
        let (number, inode) = (self.next_number, rustix::fs::fstat(&theirs)?.st_ino);
        let interests = EventFlags::IN | EventFlags::RDHUP | EventFlags::ET;
        epoll::add(epoll, &ours, EventData::new_u64(number), interests)?;
        let socket = Socket {
            inode,
            is_v6,
            is_udp,
            ours: Some(ours),
            events: EventFlags::empty(),
            local: None,
            peer: None,
            error: None,
            attempt: None,
            options: Default::default(),
            role,
            waker: self.ready.waker(Part::Socket(number)),
        };
        self.ready.mark(Part::Socket(number));
        self.buffer.resize(BUFFER_SIZE, 0);
        self.next_number += 1;
        self.numbers.insert(inode, number);
        self.sockets.insert(number, socket);
        Ok((number, theirs))
    }

    /// See [`Member::expect_pages`](super::Member::expect_pages).
    pub fn expect_pages(&mut self, (pid, process): (i32, &Process), descriptor: i32) {
        let inode = process.descriptor(descriptor).ok().and_then(|it| inode_of(&it));
        let socket = inode.and_then(|it| self.sockets.get_mut(self.numbers.get(&it)?));
        if let Some(Socket { role: Role::Connected(link), ours: Some(ours), .. }) = socket {
            link.expect_pages(ours, (pid, descriptor));
        }
    }

    pub fn is_local(&self, ip: IpAddr) -> bool {
        ip.is_loopback() || ip == self.ip
    }

    /// Returns a port that no socket has.
    pub fn free_port(&mut self) -> Result<u16, Errno> {
        for _ in PORTS {
            let port = self.next_port;
            self.next_port = if port == *PORTS.end() { *PORTS.start() } else { port + 1 };
            if !self.sockets.values().any(|it| it.local.is_some_and(|it| it.port() == port)) {
                return Ok(port);
            }
        }
        Err(Errno::ADDRNOTAVAIL)
    }

    /// Listens on a port of the `Env`, unless we do so already.
    pub fn open_port(&mut self, address: SocketAddr) -> Result<(), Errno> {
        if !self.listeners.contains_key(&address) {
            // The simulator keeps the port for a connection of an earlier program that still has bytes to send.
            let is_left = |it: &Socket| it.events.contains(EventFlags::HUP) && it.covers(address);
            let left = self.sockets.iter().filter(|(_, it)| is_left(it)).map(|(number, _)| *number);
            for number in left.collect::<Vec<_>>() {
                if let Role::Connected(link) =
                    std::mem::replace(&mut self.socket(number).role, Role::Ended)
                {
                    link.stream.close_with_reset();
                }
                self.end(number, true);
            }
            let env = self.env.clone();
            let accepting = async move { accept(env.listen(address).await?).await };
            self.listeners.insert(address, Box::pin(accepting));
        }
        self.poll_port(address).map(drop)
    }

    pub fn has_listener(&self, address: SocketAddr) -> bool {
        self.sockets.values().any(|socket| socket.is_listening() && socket.covers(address))
    }

    /// Connects to a listener of this interface.
    pub fn connect_within(
        &mut self,
        from: SocketAddr,
        to: SocketAddr,
    ) -> Result<Box<dyn Stream>, Errno> {
        let [client, server] = local::pair(from, to);
        self.offer(server).map(|()| client)
    }

    pub fn wake_children(&mut self) {
        self.changes += 1;
        self.children.drain(..).for_each(Waker::wake);
    }

    /// Moves connections and bytes until none can move. Returns whether any has.
    pub fn pump(&mut self) -> bool {
        self.collect_events();
        let before = self.changes;
        for number in std::mem::take(&mut self.stalled) {
            self.ready.mark(Part::Socket(number));
        }
        loop {
            let (mut has_moved, mut last) = (false, None);
            while let Some(part) = self.ready.take_after(last) {
                last = Some(part);
                has_moved |= match part {
                    Part::Socket(number) => self.poll_socket(number),
                    Part::Listener(address) => self.poll_port(address) == Ok(true),
                    Part::Outlet(port) => self.poll_outlet(port),
                };
            }
            if !has_moved {
                return self.changes != before;
            }
            self.wake_children();
        }
    }

    /// Ends a `connect` of a socket whose pair is not full.
    pub fn finish_attempt(&mut self, number: u64, result: Result<Box<dyn Stream>, Errno>) {
        self.ready.mark(Part::Socket(number));
        let socket = self.socket(number);
        match result {
            Ok(stream) => socket.role = Role::Connected(Link::new(stream)),
            Err(error) => {
                (socket.role, socket.error, socket.peer) = (Role::Idle, Some(error), None);
                // Only a closed pair shows an error to `poll`. After a blocking call, the program can try again.
                if socket.attempt == Some(Attempt::InProgress) {
                    self.end(number, true);
                }
            }
        }
    }

    fn collect_events(&mut self) {
        let Some(epoll) = &self.epoll else { return };
        let mut ready = Vec::with_capacity(self.sockets.len() + 1);
        let list = rustix::buffer::spare_capacity(&mut ready);
        // Without a time limit, this cannot be interrupted.
        let _ = epoll::wait(epoll, list, Some(&Timespec::default()));
        for event in ready {
            if let Some(socket) = self.sockets.get_mut(&{ event.data }.u64()) {
                socket.events |= event.flags;
                self.ready.mark(Part::Socket({ event.data }.u64()));
            }
        }
    }

    fn poll_socket(&mut self, number: u64) -> bool {
        let has_moved = self.pump_socket(number);
        if has_moved {
            self.ready.mark(Part::Socket(number));
        } else if self.sockets.get(&number).is_some_and(Socket::is_stalled) {
            self.stalled.insert(number);
        }
        has_moved
    }

    fn pump_socket(&mut self, number: u64) -> bool {
        let Some(socket) = self.sockets.get_mut(&number) else { return false };
        let Some(ours) = &socket.ours else { return false };
        let context = &mut Context::from_waker(&socket.waker);
        let is_closed = socket.events.contains(EventFlags::HUP);
        match &mut socket.role {
            Role::Connected(link) => {
                link.stream.set_timers(socket.options.timers());
                if is_closed && socket.options.resets_at_close() {
                    socket.events |= EventFlags::ERR;
                }
                let progress = link.pump((ours, &mut socket.events), context, &mut self.buffer);
                if progress.has_sent
                    && let Some(it) = self.network.origins.lock().get_mut(&link.stream.local_addr())
                {
                    it.sent = Some(Instant::now());
                }
                let Some(end) = progress.end else {
                    return progress.has_sent || progress.has_received;
                };
                let role = std::mem::replace(&mut socket.role, Role::Ended);
                match (&end, role) {
                    (End::Aborted, Role::Connected(link)) => link.stream.close_with_reset(),
                    (End::Failed { error, has_read_end }, Role::Connected(link)) => {
                        if !has_read_end {
                            link.prepare_reset(socket.inode);
                        }
                        (socket.error, socket.peer) = (Some(*error), None);
                    }
                    _ => {}
                }
                self.end(number, matches!(end, End::Failed { has_read_end: false, .. }));
            }
            Role::Datagrams(_) | Role::Netlink(_) => {
                let has_moved = self.pump_datagrams(number);
                if !is_closed {
                    return has_moved;
                }
                self.end(number, false);
            }
            _ if is_closed => self.end(number, false),
            Role::Connecting(attempt, child) => {
                let Poll::Ready(result) = attempt.as_mut().poll(context) else { return false };
                let _ = net::recv(ours, &mut self.buffer[..FILLER], RecvFlags::DONTWAIT);
                if let (Ok(stream), Some(address)) = (&result, socket.local) {
                    let origin = Origin { address, sender: *child, sent: None };
                    self.network.origins.lock().insert(stream.local_addr(), origin);
                }
                self.finish_attempt(number, result.map_err(|error| errno(&error)));
            }
            Role::Idle | Role::Listening(_) | Role::Ended => return false,
        }
        true
    }

    /// Closes our end of a socket.
    fn end(&mut self, number: u64, is_reset: bool) {
        let Some(mut socket) = self.sockets.remove(&number) else { return };
        if let (Some(ours), Some(epoll)) = (socket.ours.take(), &self.epoll) {
            let _ = epoll::delete(epoll, &ours);
            if !is_reset {
                drain(&ours, &mut self.buffer);
            }
        }
        if let Role::Listening(queue) = std::mem::replace(&mut socket.role, Role::Ended) {
            queue.into_iter().for_each(Stream::close_with_reset);
            let mut listeners = std::mem::take(&mut self.listeners);
            listeners.retain(|address, _| self.has_listener(*address));
            self.listeners = listeners;
        }
        if let Some(port) = socket.local.map(|it| it.port()).filter(|_| socket.is_udp) {
            self.close_outlet(port);
        }
        let (ended, order) = &mut self.ended;
        ended.insert(number, socket);
        order.push_back(number);
        if order.len() > ENDED_MAX
            && let Some(oldest) = order.pop_front().and_then(|number| ended.remove(&number))
        {
            self.numbers.remove(&oldest.inode);
        }
    }

    /// Takes the connections of a port of the `Env`. Returns whether there were any.
    fn poll_port(&mut self, address: SocketAddr) -> Result<bool, Errno> {
        let (mut has_accepted, waker) = (false, self.ready.waker(Part::Listener(address)));
        while let Some(accepting) = self.listeners.get_mut(&address)
            && let Poll::Ready(result) = accepting.as_mut().poll(&mut Context::from_waker(&waker))
        {
            self.listeners.remove(&address);
            let (stream, listener) = result.map_err(|error| errno(&error))?;
            self.listeners.insert(address, Box::pin(accept(listener)));
            has_accepted |= self.offer(stream).is_ok();
        }
        Ok(has_accepted)
    }

    /// Adds a connection to the queue of a listener. Listeners that share a port get equal parts.
    fn offer(&mut self, stream: Box<dyn Stream>) -> Result<(), Errno> {
        let to = stream.local_addr();
        let listeners = self.sockets.values_mut().filter(|it| it.is_listening() && it.covers(to));
        let mut listeners: Vec<_> = listeners.collect();
        let share = usize::from(stream.peer_addr().port()).checked_rem(listeners.len());
        let Some(Socket { role: Role::Listening(queue), ours: Some(ours), .. }) =
            share.map(|share| listeners.swap_remove(share))
        else {
            stream.close_with_reset();
            return Err(Errno::CONNREFUSED);
        };
        queue.push_back(stream);
        // Each connection is a new event of `epoll`.
        let _ = net::send(&*ours, &[0], AT_ONCE);
        self.wake_children();
        Ok(())
    }
}

async fn accept(listener: Box<dyn Listener>) -> io::Result<(Box<dyn Stream>, Box<dyn Listener>)> {
    Ok((listener.accept().await?, listener))
}
