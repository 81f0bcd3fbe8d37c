//! Decides which acknowledgements travel as packets.
//!
//! Half of all packets would be bare acknowledgements, and each costs a search of all sockets. Their
//! time matters only to a sender whose window fills up, or under a fault. In all other cases, the sender
//! gets its acknowledgement when its data or FIN arrives, and the fabric discards that of the receiver. The
//! edge of the window stays where it was, so the throughput of a connection still depends on its latency.

use tokio::time::Instant;
use turmoil_net::{Packet, TcpFlags, TcpSegment, Transport};

use super::flow::{FlowKey, is_bare_acknowledgement, key_of};
use super::topology::{Path, Topology};
use super::{Fabric, hairpin};

/// The free part of a window, in bytes, below which acknowledgements travel as packets. Above it, at most
/// 16 KiB of the receiver's 64 KiB are unread, and its kernel announces a window only after a read of 32 KiB.
const ROOM_MIN: i32 = 48 * 1024;

/// The consequence of an arriving packet.
pub(crate) enum Response {
    /// The kernel of the receiver sends nothing.
    None,
    /// The driver delivers this acknowledgement at once, instead of the one that the kernel sends.
    Immediate(Packet),
    /// The kernel may send packets.
    Possible,
}

impl Fabric {
    /// Records an arriving packet, updates its acknowledgement, and returns its consequence.
    pub fn on_arrival(
        &mut self,
        now: Instant,
        packet: &mut Packet,
        topology: &impl Topology,
    ) -> Response {
        let Transport::Tcp(segment) = &mut packet.payload else { return Response::Possible };
        let key = FlowKey::new(
            (packet.src, segment.src_port).into(),
            (packet.dst, segment.dst_port).into(),
        );
        let flags = segment.flags;
        let [flow, back] = self.flows.get_disjoint_mut([&key, &key.reversed()]);
        let Some(back) = back.filter(|_| flags.ack) else { return Response::Possible };
        back.acknowledged.take_if(|known| distance(*known, segment.ack) >= 0);
        if let Some(known) = back.acknowledged {
            // The kernel would add the window of this older acknowledgement to the immediate one, and send
            // more than the receiver accepts.
            let window = i32::from(segment.window) - distance(segment.ack, known);
            (segment.ack, segment.window) = (known, window.max(0) as u16);
        }
        let edge = back.edge.replace(segment.ack.wrapping_add(segment.window.into()));
        let was_blocked = edge.is_none_or(|edge| distance(back.end, edge) <= 0);
        let Some(flow) = flow else { return Response::Possible };
        if was_blocked || back.is_gone || flags.syn || flags.rst {
            return Response::Possible;
        }
        if segment.payload.is_empty() && !flags.fin {
            // A kernel that has removed the connection answers with a reset.
            let is_closed = flow.has_sent_fin && back.has_sent_fin;
            return if is_closed { Response::Possible } else { Response::None };
        }
        if flags.fin && back.last_arrival > now {
            // The sender of the FIN must keep its socket until the packets on the link have arrived.
            return Response::Possible;
        }
        let path = topology.path(back.from, back.to, key.reversed());
        let is_open = matches!(path, Path::Open(_, faults) if faults.is_empty())
            && back.waiting.is_none()
            && !self.dropped.contains_key(&key)
            && !flow.is_gone;
        let edge = flow.edge.filter(|edge| is_open && distance(flow.end, *edge) >= ROOM_MIN);
        let Some(edge) = edge else { return Response::Possible };
        // Keeps the flow from being removed as unused.
        back.last_arrival = back.last_arrival.max(now);
        let ack = segment.seq.wrapping_add(segment.payload.len() as u32 + u32::from(flags.fin));
        flow.acknowledged = Some(ack);
        let payload = Transport::Tcp(TcpSegment {
            src_port: segment.dst_port,
            dst_port: segment.src_port,
            seq: segment.ack,
            ack,
            flags: TcpFlags { ack: true, ..TcpFlags::default() },
            window: distance(ack, edge) as u16,
            payload: bytes::Bytes::new(),
        });
        let src = hairpin::resolve(packet.dst);
        let dst = hairpin::source(packet.src, packet.dst);
        Response::Immediate(Packet { src, dst, ttl: packet.ttl, payload })
    }

    /// Returns whether a packet is a bare acknowledgement that its receiver already has.
    pub fn is_redundant(&self, packet: &Packet) -> bool {
        let Transport::Tcp(segment) = &packet.payload else { return false };
        let known = || self.flows.get(&key_of(packet, segment).reversed())?.acknowledged;
        is_bare_acknowledgement(packet)
            && known().is_some_and(|known| distance(segment.ack, known) >= 0)
    }
}

/// Returns the bytes from one sequence number to another; negative if the second is earlier.
pub(super) fn distance(from: u32, to: u32) -> i32 {
    to.wrapping_sub(from) as i32
}
