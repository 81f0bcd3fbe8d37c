//! Records the pods with real programs that are called, and the connections of real programs.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::with;

#[derive(Default)]
pub(crate) struct RealServices {
    pub names: BTreeSet<String>,
    /// In the order of their times.
    pub connections: Vec<Connection>,
}

/// An attempt of a real program to connect to a pod.
pub(crate) struct Connection {
    pub at: f64,
    pub caller: String,
    pub machine: String,
    pub callee: String,
    pub target: IpAddr,
    pub fate: Fate,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fate {
    /// The network carries it, if it can.
    Sent,
    /// A NetworkPolicy drops it.
    Dropped,
    /// The pod has no such port.
    Closed,
}

/// Records a connection, with the present time.
pub(crate) fn connects(connection: Connection) {
    with(|record| {
        let at = record.now();
        record.real.connections.push(Connection { at, ..connection });
    });
}
