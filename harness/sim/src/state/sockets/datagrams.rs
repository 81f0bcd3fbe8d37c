//! The UDP ports, and the datagrams that are not in the fabric.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::task::Waker;

use harness_env::net::Arrival;
use tokio::time::Instant;

use crate::fabric::event::Datagram;
use crate::model::fault::FaultId;
use crate::model::ids::ProcessId;

/// The ports of all machines, and the datagrams that holds keep on their links.
#[derive(Default)]
pub(crate) struct Datagrams {
    pub ports: BTreeMap<SocketAddr, Port>,
    pub held: BTreeMap<FaultId, Vec<Datagram>>,
    /// The datagram that waits for the next one between two addresses, so that it arrives later.
    pub reordered: BTreeMap<[IpAddr; 2], Datagram>,
}

pub(crate) struct Port {
    pub process: ProcessId,
    pub queue: VecDeque<Arrival>,
    pub reader: Option<Waker>,
    /// For each destination, the number of sent datagrams and the arrival of the last one.
    pub flows: BTreeMap<SocketAddr, (u64, Instant)>,
}
