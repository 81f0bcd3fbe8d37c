//! A flow: one direction of a connection.
//!
//! A packet never arrives before an earlier packet of its flow.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use harness_env::rng;
use tokio::time::Instant;
use turmoil_net::{Packet, TcpFlags, TcpSegment, Transport};

use super::hairpin;
use super::retransmission::retransmissions;
use crate::model::fault::FaultId;
use crate::model::ids::MachineId;
use crate::model::link::Link;
use crate::thread::luck;

/// The source and the destination of a flow, packed into 96 bits for a fast comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct FlowKey(u128);

impl FlowKey {
    pub fn new(src: SocketAddr, dst: SocketAddr) -> Self {
        let pack = |addr: SocketAddr| match addr.ip() {
            IpAddr::V4(ip) => u128::from(u32::from(ip)) << 16 | u128::from(addr.port()),
            IpAddr::V6(ip) => panic!("simulated addresses are IPv4, not {ip}"),
        };
        FlowKey(pack(src) << 48 | pack(dst))
    }

    fn unpack(bits: u128) -> SocketAddr {
        let ip = Ipv4Addr::from((bits >> 16) as u32);
        SocketAddr::new(ip.into(), bits as u16)
    }

    /// Returns the other direction of the same connection.
    pub fn reversed(self) -> Self {
        if hairpin::is_alias(self.dst().ip()) {
            let source = SocketAddr::new(hairpin::alias(self.src().ip()), self.src().port());
            return FlowKey::new(hairpin::resolve_socket(self.dst()), source);
        }
        FlowKey(self.0 >> 48 | (self.0 & ((1 << 48) - 1)) << 48)
    }

    pub fn src(self) -> SocketAddr {
        Self::unpack(self.0 >> 48)
    }

    pub fn dst(self) -> SocketAddr {
        Self::unpack(self.0 & ((1 << 48) - 1))
    }
}

/// The state of a flow.
pub(crate) struct Flow {
    /// The sending machine.
    pub from: MachineId,
    /// The receiving machine. `None` if no machine has the address.
    pub to: Option<MachineId>,
    /// The key of the random stream for jitter and loss.
    pub stream: u64,
    /// The number of packets sent.
    pub sent: u64,
    /// The sequence number after the last byte sent.
    pub end: u32,
    /// The sequence number after the last byte that the receiver accepts, from its last
    /// acknowledgement. `None` if the flow was removed as unused since.
    pub edge: Option<u32>,
    /// The last immediate acknowledgement, until that of a packet reaches it.
    pub acknowledged: Option<u32>,
    /// Whether the kernel of the sender may have removed the connection.
    pub is_gone: bool,
    /// Whether waiting packets are still sent although the kernel has removed the connection.
    pub is_orphan: bool,
    pub has_sent_fin: bool,
    pub last_arrival: Instant,
    /// Boxed, because it is rare and each packet reads two flows.
    pub waiting: Option<Box<Waiting>>,
    /// The last lost packet that had no other lost packet before it.
    pub lost: Option<Box<Lost>>,
}

/// A packet that arrives late, because a lossy link made its sender retransmit it.
pub(crate) struct Lost {
    pub sent: Instant,
    pub arrives: Instant,
    pub handshake: bool,
}

impl Flow {
    pub fn new(from: MachineId, to: Option<MachineId>, stream: u64, now: Instant) -> Self {
        Flow {
            from,
            to,
            stream,
            sent: 0,
            end: 0,
            edge: None,
            acknowledged: None,
            is_gone: false,
            is_orphan: false,
            has_sent_fin: false,
            last_arrival: now,
            waiting: None,
            lost: None,
        }
    }

    /// Updates the sequence numbers for a segment that is sent.
    pub fn record_sent(&mut self, segment: &TcpSegment) {
        let flags = segment.flags;
        let numbers = segment.payload.len() as u32 + u32::from(flags.syn) + u32::from(flags.fin);
        self.end = segment.seq.wrapping_add(numbers);
        if flags.syn {
            // The real edge is not known yet. This one says that no data waits for the window.
            let edge = Some(self.end.wrapping_add(1));
            (self.is_gone, self.edge, self.acknowledged) = (false, edge, None);
            self.is_orphan = false;
        }
        self.has_sent_fin = flags.fin || (self.has_sent_fin && !flags.syn);
        self.is_gone |= flags.rst;
    }

    /// Returns the arrival time of a packet that is sent now.
    pub fn arrival(
        &mut self,
        now: Instant,
        packet: &Packet,
        link: &Link,
        busy: &mut BTreeMap<(MachineId, MachineId), Instant>,
    ) -> Instant {
        let nth = self.sent;
        self.sent += 1;
        let mut at = now + link.latency;
        if !link.jitter.is_zero() || link.loss > 0.0 {
            let mut draws = rng::Rng::from_key(rng::derive_n(luck::flow_key(self.stream), nth));
            at += draws.duration(Duration::ZERO..link.jitter);
            // The next packet replaces a lost acknowledgement, and does not wait for it.
            if link.loss > 0.0 && !is_bare_acknowledgement(packet) {
                let handshake = is_handshake(packet);
                let delay = retransmissions(&mut draws, link.loss, handshake);
                at += delay;
                if !delay.is_zero() && self.lost.as_ref().is_none_or(|lost| lost.arrives <= now) {
                    self.lost = Some(Box::new(Lost { sent: now, arrives: at, handshake }));
                }
            }
        }
        if let (Some(bandwidth), Some(to)) = (link.bandwidth, self.to) {
            let busy = busy.entry((self.from, to)).or_insert(now);
            at += occupy(busy, now, packet.size().into(), bandwidth);
        }
        self.last_arrival = self.last_arrival.max(at);
        self.last_arrival
    }
}

/// Queues bytes on a link that is `busy` until an instant. Returns the time until they are sent.
pub(crate) fn occupy(busy: &mut Instant, now: Instant, size: f64, bandwidth: u64) -> Duration {
    *busy = (*busy).max(now) + Duration::from_secs_f64(size / bandwidth.max(1) as f64);
    *busy - now
}

/// Packets that a blocked path keeps at the sender, or a hold on the link.
pub(crate) struct Waiting {
    pub since: Instant,
    pub generation: u64,
    pub handshake: bool,
    /// The hold that keeps the packets on the link. `None` if they are still at the sender.
    pub held_by: Option<FaultId>,
    /// Whether a side still waits for a response and will time out.
    pub has_timeout: bool,
    pub packets: VecDeque<Packet>,
}

/// Returns the key of the random stream of a flow.
pub(crate) fn flow_stream(seed: u64, key: FlowKey) -> u64 {
    rng::derive_n(rng::derive_n(seed, (key.0 >> 48) as u64), (key.0 & ((1 << 48) - 1)) as u64)
}

pub(crate) fn key_of(packet: &Packet, segment: &TcpSegment) -> FlowKey {
    FlowKey::new(
        SocketAddr::new(packet.src, segment.src_port),
        SocketAddr::new(packet.dst, segment.dst_port),
    )
}

/// Returns whether a segment is the reset for a SYN: it has sequence number 0 and acknowledges the
/// SYN.
pub(crate) fn is_rst_for_syn(segment: &TcpSegment) -> bool {
    segment.flags.rst && segment.flags.ack && segment.seq == 0
}

/// Returns whether a packet answers a SYN.
pub(crate) fn answers_syn(packet: &Packet) -> bool {
    let Transport::Tcp(segment) = &packet.payload else { return false };
    (segment.flags.syn && segment.flags.ack) || is_rst_for_syn(segment)
}

/// Returns the reset that replaces the answer to a SYN if the listener is gone.
pub(crate) fn rst_for_syn(answer: &Packet) -> Option<Packet> {
    let Transport::Tcp(segment) = &answer.payload else { return None };
    answers_syn(answer).then(|| {
        let flags = TcpFlags { rst: true, ack: true, ..TcpFlags::default() };
        let rst = TcpSegment { seq: 0, flags, window: 0, ..segment.clone() };
        Packet { payload: Transport::Tcp(rst), ..answer.clone() }
    })
}

pub(crate) fn is_bare_acknowledgement(packet: &Packet) -> bool {
    let Transport::Tcp(TcpSegment { flags, payload, .. }) = &packet.payload else { return false };
    payload.is_empty() && !(flags.syn || flags.fin || flags.rst)
}

pub(crate) fn is_handshake(packet: &Packet) -> bool {
    matches!(&packet.payload, Transport::Tcp(segment) if segment.flags.syn)
}
