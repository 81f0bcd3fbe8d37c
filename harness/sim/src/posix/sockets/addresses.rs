//! Binds sockets, and translates between the program's addresses and those on the wire.
//!
//! The simulated network has only IPv4, and all pods of a node share its loopback. So a listener on
//! `127.0.0.1:80` or `[::1]:80` really listens on a spare port of its host's or pod's own address,
//! and connections from that host or pod are redirected there.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::Range;

use harness_env::Listener;
use libc::{SO_REUSEADDR, SO_REUSEPORT, SOL_SOCKET};

use super::socket::{Socket, State};
use super::table::{Id, Table, with_table};
use crate::io::tcp::socket::has_listener;
use crate::model::ids::ProcessId;
use crate::posix::socket_abi::address::covers;
use crate::posix::{Result, with_system};
use crate::state::current::is_driving;
use crate::state::process::is_alive;
use crate::state::with_state;
use crate::thread::role::is_inside;

/// The ports for `bind` to port 0. The simulated kernels assign the ones above.
const EPHEMERAL_PORTS: Range<u16> = 32768..49152;

#[derive(Default)]
pub(super) struct Addresses {
    /// The sockets on each port of each network namespace.
    bound: BTreeMap<SocketAddr, BTreeSet<Id>>,
    /// The number of ephemeral ports that each namespace has tried.
    tried_ports: BTreeMap<IpAddr, usize>,
    /// What the servers should see of connections that they have yet to accept, by wire addresses.
    pub unaccepted: BTreeMap<Pair, Pair>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pair {
    pub client: SocketAddr,
    pub server: SocketAddr,
}

/// Returns the wire address for a connection through an `Env`.
pub(crate) fn route(process: ProcessId, from: IpAddr, to: SocketAddr) -> io::Result<SocketAddr> {
    // A real program applies the cluster's routes itself, but shares its host's loopback.
    if !(is_inside() || is_driving() && to.ip().is_loopback()) {
        return Ok(to);
    }
    let target = with_table(|table| table.route(process, from, to));
    target.ok_or(io::ErrorKind::ConnectionRefused.into())
}

/// Applies the cluster's routes to traffic that does not go to a loopback address.
pub(super) fn forward(
    from: IpAddr,
    to: SocketAddr,
    is_udp: bool,
    former: Option<SocketAddr>,
) -> Option<SocketAddr> {
    let to = with_system(|system| system.route(from, to, is_udp, former)).unwrap_or(Some(to))?;
    if with_state(|state| state.by_ip.contains_key(&to.ip())) == Some(false) {
        let reason = match to.ip() {
            ip if ip.is_multicast() || ip == Ipv4Addr::BROADCAST => {
                "multicast and broadcast are not simulated"
            }
            _ => "no simulated host has this address",
        };
        with_system(|system| system.warn(format!("traffic to {to} is dropped: {reason}")));
    }
    Some(to)
}

impl Socket {
    pub(super) fn covers(&self, address: SocketAddr) -> bool {
        self.local.is_some_and(|local| covers(local, self.options.is_v6_only(), address))
    }

    /// Returns the addresses that Linux would use for traffic to `to`.
    pub(super) fn addresses_for(&self, mut to: SocketAddr) -> Result<Pair> {
        let loopback: IpAddr =
            if to.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() };
        if to.ip().is_unspecified() {
            to.set_ip(loopback);
        }
        let source = match to.ip() {
            IpAddr::V4(_) if self.options.is_v6_only() => return Err(libc::ENETUNREACH),
            ip if ip.is_loopback() => loopback,
            IpAddr::V4(_) => self.ip,
            IpAddr::V6(_) => return Err(libc::ENETUNREACH),
        };
        let bound = self.local.map(|it| it.ip()).filter(|ip| !ip.is_unspecified());
        if bound.is_some_and(|ip| ip.is_loopback()) && !self.is_local(to.ip()) {
            return Err(libc::EINVAL);
        }
        let port = self.local.map_or(0, |it| it.port());
        Ok(Pair { client: SocketAddr::new(bound.unwrap_or(source), port), server: to })
    }

    pub(super) fn is_local(&self, ip: IpAddr) -> bool {
        ip.is_loopback() || ip == self.ip
    }

    /// Returns whether it is a UDP socket that Linux would let share a port.
    pub fn wants_shared_port(&self) -> bool {
        let is_set = |name| self.options.is_set(SOL_SOCKET, name);
        self.kind.is_udp && (is_set(SO_REUSEPORT) || is_set(SO_REUSEADDR))
    }

    fn conflicts(&self, wanted: SocketAddr, other: &Socket) -> bool {
        let both = |name| [self, other].iter().all(|it| it.options.is_set(SOL_SOCKET, name));
        let overlaps = other.covers(wanted)
            || other.local.is_some_and(|it| covers(wanted, self.options.is_v6_only(), it));
        let is_listening = matches!(other.state, State::Listening(_));
        let is_shared = both(SO_REUSEPORT) || (both(SO_REUSEADDR) && !is_listening);
        self.kind.is_udp == other.kind.is_udp && overlaps && !is_shared
    }
}

impl Table {
    pub fn bind(&mut self, id: Id, mut address: SocketAddr) -> Result<()> {
        let socket = &self[id];
        let ip = address.ip();
        if socket.local.is_some() {
            return Err(libc::EINVAL);
        } else if !ip.is_unspecified() && !ip.is_multicast() && !socket.is_local(ip) {
            return Err(libc::EADDRNOTAVAIL);
        }
        let namespace = socket.ip;
        if address.port() == 0 {
            address.set_port(self.free_port(namespace)?);
        }
        self.check_conflicts(id, address)?;
        let outer = SocketAddr::new(namespace, address.port());
        if covers(address, self[id].options.is_v6_only(), outer) {
            self[id].open_datagram_port(outer)?;
        }
        self[id].local = Some(address);
        self.addresses.bound.entry(outer).or_default().insert(id);
        Ok(())
    }

    /// Binds a socket to a free port unless it is bound, and returns its address.
    pub(super) fn ensure_bound(&mut self, id: Id) -> Result<SocketAddr> {
        if self[id].local.is_none() {
            let any: IpAddr = if self[id].kind.is_v6 {
                Ipv6Addr::UNSPECIFIED.into()
            } else {
                Ipv4Addr::UNSPECIFIED.into()
            };
            self.bind(id, SocketAddr::new(any, 0))?;
        }
        Ok(self[id].local.expect("it is bound"))
    }

    pub(super) fn unbind(&mut self, id: Id) {
        let port = SocketAddr::new(self[id].ip, self[id].local.map_or(0, |it| it.port()));
        if let Some(sockets) = self.addresses.bound.get_mut(&port) {
            sockets.remove(&id);
        }
    }

    pub(super) fn check_conflicts(&self, id: Id, address: SocketAddr) -> Result<()> {
        let mut others = self.bound_to(self[id].ip, address.port()).filter(|other| *other != id);
        match others.any(|other| self[id].conflicts(address, &self[other])) {
            true => Err(libc::EADDRINUSE),
            false => Ok(()),
        }
    }

    /// Returns the sockets on a port. A killed process keeps its descriptors, but not its ports.
    pub(super) fn bound_to(&self, namespace: IpAddr, port: u16) -> impl Iterator<Item = Id> {
        let sockets = self.addresses.bound.get(&SocketAddr::new(namespace, port));
        sockets.into_iter().flatten().copied().filter(|id| is_alive(self[*id].process))
    }

    fn free_port(&mut self, namespace: IpAddr) -> Result<u16> {
        for _ in EPHEMERAL_PORTS {
            let tried = self.addresses.tried_ports.entry(namespace).or_default();
            let port = EPHEMERAL_PORTS.start + (*tried % EPHEMERAL_PORTS.len()) as u16;
            *tried += 1;
            if self.bound_to(namespace, port).next().is_none() {
                return Ok(port);
            }
        }
        Err(libc::EADDRINUSE)
    }

    /// Returns where a TCP connection goes, or `None` if it is refused.
    pub(super) fn route(
        &self,
        process: ProcessId,
        from: IpAddr,
        to: SocketAddr,
    ) -> Option<SocketAddr> {
        if !to.ip().is_loopback() {
            let server = forward(from, to, false, None)?;
            let listener = self.listener(server.ip(), server);
            let private = SocketAddr::from((Ipv4Addr::LOCALHOST, server.port()));
            if listener.is_none() && self.listener(server.ip(), private).is_some() {
                let warning =
                    format!("a server on {private} is unreachable from other hosts; bind 0.0.0.0");
                with_system(|system| system.warn(warning));
            }
            return Some(listener.unwrap_or(server));
        }
        // A listener from an `Env` is not in this table.
        let own = SocketAddr::new(from, to.port());
        match self.listener(from, to) {
            None if has_listener(process, to) => Some(to),
            None if self.listener(from, own).is_none() => {
                if !has_listener(process, own) {
                    let hint = format!(
                        "nothing listens on {to}: each simulated host has its own loopback, and cannot reach \
                         the servers of this machine. Run the server as a host, for example with `sim.program`"
                    );
                    with_system(|system| system.hint(hint));
                }
                to.is_ipv4().then_some(own)
            }
            wire => wire,
        }
    }

    /// Returns the wire address of a socket that listens on `address`. With `SO_REUSEPORT`, Linux
    /// chooses one by a hash of the connection.
    fn listener(&self, namespace: IpAddr, address: SocketAddr) -> Option<SocketAddr> {
        let all = self.bound_to(namespace, address.port()).filter_map(|id| match &self[id].state {
            State::Listening(listener) if self[id].covers(address) => Some(listener.local_addr()),
            _ => None,
        });
        let all = Vec::from_iter(all);
        let hash = harness_env::rng::derive_n(0, self.created_sockets) as usize;
        Some(all[hash.checked_rem(all.len())?])
    }
}
