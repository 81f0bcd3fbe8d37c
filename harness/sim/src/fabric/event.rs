//! The future events that wait in the fabric's queue. `io/driver.rs` handles each when it is due.

use std::net::SocketAddr;
use std::time::Duration;

use harness_env::net::Keepalive;
use tokio::time::Instant;
use turmoil_net::Packet;

use super::ends::Ends;
use super::flow::FlowKey;
use crate::model::ids::MachineId;

/// A future event of the network.
#[derive(Debug)]
pub(crate) enum NetworkEvent {
    /// A packet arrives at this machine.
    Deliver(Packet, MachineId),
    /// A datagram arrives.
    Datagram(Box<Datagram>),
    /// A waiting flow tries to send again.
    Retry(FlowKey, u64),
    /// The sender of a waiting flow gives up.
    GiveUp(FlowKey, u64),
    /// A timer of the kernels fires.
    Timer(Timer),
}

/// A timer of Linux that `turmoil-net` lacks.
#[derive(Debug)]
pub(crate) enum Timer {
    /// An idle connection checks its other end.
    Keepalive(Box<Probe>),
    /// A connection with `TCP_USER_TIMEOUT` checks that its data is acknowledged.
    UserTimeout(Box<ProgressCheck>),
    /// A side retransmits to a peer that no longer has the connection.
    Retransmission { ends: Box<Ends>, since: Instant },
    /// A listener gives up a handshake.
    Handshake(Box<Ends>),
    /// The kernels look for sockets that no process holds.
    Expiry,
}

/// A scheduled keepalive probe.
#[derive(Debug)]
pub(crate) struct Probe {
    pub ends: Ends,
    pub keepalive: Keepalive,
    pub user_timeout: Option<Duration>,
    pub generation: u32,
    /// [`Process::keepalive`](crate::Process::keepalive) probes at fixed times, regardless of traffic.
    pub is_periodic: bool,
    pub last_response: Instant,
    pub unanswered: u32,
}

/// A scheduled check that the peer acknowledges data within the user timeout.
#[derive(Debug)]
pub(crate) struct ProgressCheck {
    pub ends: Ends,
    pub acknowledged: u64,
    pub since: Instant,
}

/// A datagram on its way.
#[derive(Clone, Debug)]
pub(crate) struct Datagram {
    pub from: SocketAddr,
    pub to: SocketAddr,
    /// `None` for the report that no socket has the address `from`.
    pub bytes: Option<Vec<u8>>,
}
