//! [`Ends`], the name of one side of a connection, and its entry in the socket table of its kernel.

use std::net::{IpAddr, SocketAddr};

use turmoil_net::{NetstatEntry, NetstatState, Packet, TcpFlags, TcpSegment, Transport};

use super::hairpin;

/// One side of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Ends {
    /// An address of the machine. It is that of `local`, unless every machine has that one.
    pub host: IpAddr,
    pub local: SocketAddr,
    pub peer: SocketAddr,
}

impl Ends {
    /// Names a side that has no loopback address.
    pub fn new(local: SocketAddr, peer: SocketAddr) -> Self {
        Ends { host: local.ip(), local, peer }
    }

    /// Names a side on the machine with the address `machine`.
    pub fn on(machine: IpAddr, local: SocketAddr, peer: SocketAddr) -> Self {
        Ends { host: host_of(machine, local), local, peer }
    }

    /// Names the side that sends a segment.
    pub fn sender(packet: &Packet, segment: &TcpSegment) -> Self {
        Ends::new((packet.src, segment.src_port).into(), (packet.dst, segment.dst_port).into())
    }

    /// Returns the other side.
    pub fn reversed(self) -> Self {
        let source = hairpin::source(self.local.ip(), self.peer.ip());
        Ends::on(self.host, hairpin::resolve_socket(self.peer), (source, self.local.port()).into())
    }

    /// Returns the entry of the kernel, unless the connection has ended there.
    ///
    /// # Panics
    /// If no machine has the address.
    pub fn entry(self) -> Option<NetstatEntry> {
        let mut entries = turmoil_net::netstat(self.host).entries.into_iter();
        entries.find(|entry| entry.local == self.local && entry.peer == Some(self.peer))
    }

    /// Returns the state of [`Ends::entry`].
    pub fn state(self) -> Option<NetstatState> {
        self.entry()?.state
    }

    /// Returns whether the kernel still has the connection.
    pub fn exists(self) -> bool {
        self.entry().is_some()
    }

    /// Builds a packet from this side that has no data.
    pub fn packet(self, flags: TcpFlags, seq: u32, ack: u32) -> Packet {
        let (src_port, dst_port) = (self.local.port(), self.peer.port());
        let payload = bytes::Bytes::new();
        let segment = TcpSegment { src_port, dst_port, seq, ack, flags, window: 0, payload };
        Packet {
            src: self.local.ip(),
            dst: self.peer.ip(),
            ttl: 64,
            payload: Transport::Tcp(segment),
        }
    }
}

/// Returns an address of the machine that has `address`, seen from the machine with the address `machine`.
pub(crate) fn host_of(machine: IpAddr, address: SocketAddr) -> IpAddr {
    if address.ip().is_loopback() { machine } else { address.ip() }
}

/// Returns the connections of the machine with the address `machine`, in the order of their creation.
pub(crate) fn connections_of(machine: IpAddr) -> impl Iterator<Item = (Ends, NetstatEntry)> {
    let entries = turmoil_net::netstat(machine).entries.into_iter();
    entries.filter_map(move |entry| Some((Ends::on(machine, entry.local, entry.peer?), entry)))
}
