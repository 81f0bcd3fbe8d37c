//! What the fabric knows about one side of a connection.

use tokio::time::Instant;
use turmoil_net::{Packet, TcpFlags};

use super::Fabric;
use super::acknowledgement::distance;
use super::ends::Ends;
use super::flow::{Flow, FlowKey};
use crate::model::fault::FaultId;

/// Returns the key of the packets that a side sends. `None` for a loopback address, which has no flows.
fn key_of(ends: Ends) -> Option<FlowKey> {
    (!ends.local.ip().is_loopback()).then(|| FlowKey::new(ends.local, ends.peer))
}

impl Fabric {
    fn flow(&self, ends: Ends) -> Option<&Flow> {
        self.flows.get(&key_of(ends)?)
    }

    fn flow_mut(&mut self, ends: Ends) -> Option<&mut Flow> {
        self.flows.get_mut(&key_of(ends)?)
    }

    /// Loses all further packets of these connections, until a new connection has the same addresses.
    pub fn drop_connections(&mut self, connections: &[Ends], fault: FaultId) {
        for key in connections.iter().copied().filter_map(key_of) {
            self.dropped.extend([(key, fault), (key.reversed(), fault)]);
        }
    }

    /// Ends the losses of [`Fabric::drop_connections`].
    pub fn restore_connections(&mut self) {
        self.dropped.clear();
    }

    /// Returns one side of each connection that loses all packets.
    pub fn dropped_connections(&self) -> impl Iterator<Item = Ends> {
        let keys = self.dropped.keys().filter(|key| **key < key.reversed());
        keys.map(|key| Ends::new(key.src(), key.dst()))
    }

    /// Returns the fault that loses all packets of a connection, if there is one.
    pub fn dropped_by(&self, ends: Ends) -> Option<FaultId> {
        self.dropped.get(&key_of(ends)?).copied()
    }

    /// Records that a kernel may no longer have its side of a connection.
    pub fn mark_gone(&mut self, ends: Ends) {
        if let Some(flow) = self.flow_mut(ends) {
            flow.is_gone = true;
        }
    }

    /// Lets the waiting packets of a side arrive although its kernel removes the connection.
    pub fn mark_orphan(&mut self, ends: Ends) {
        if let Some(flow) = self.flow_mut(ends) {
            flow.is_orphan = true;
        }
    }

    /// Returns whether packets of a side wait for their path.
    pub fn has_waiting_packets(&self, ends: Ends) -> bool {
        self.flow(ends).is_some_and(|flow| flow.waiting.is_some())
    }

    /// Returns whether packets of a side are still to arrive.
    pub fn has_packets(&self, ends: Ends, now: Instant) -> bool {
        self.flow(ends).is_some_and(|flow| flow.waiting.is_some() || flow.last_arrival > now)
    }

    /// Returns when a side's latest packet arrives or has arrived.
    pub fn last_arrival(&self, ends: Ends) -> Option<Instant> {
        Some(self.flow(ends)?.last_arrival)
    }

    /// Returns whether a side has filled the last window that it has heard of.
    pub fn has_filled_window(&self, ends: Ends) -> bool {
        self.flow(ends).is_some_and(|flow| flow.edge.is_some_and(|it| distance(flow.end, it) <= 0))
    }

    /// Returns whether a side has passed its FIN to the fabric, and therefore all its data. False
    /// after [`Fabric::sweep`] has removed the flow.
    pub fn has_sent_fin(&self, ends: Ends) -> bool {
        self.flow(ends).is_some_and(|flow| flow.has_sent_fin)
    }

    /// Builds the reset with which a side aborts its connection.
    pub fn reset_from(&self, ends: Ends) -> Packet {
        // The sequence number 0 would mean the refusal of a SYN.
        let seq = self.flow(ends).map_or(0, |flow| flow.end).max(1);
        ends.packet(TcpFlags { rst: true, ack: true, ..TcpFlags::default() }, seq, 0)
    }
}
