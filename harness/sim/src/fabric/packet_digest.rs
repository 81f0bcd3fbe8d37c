//! The part of a packet that enters the digest.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use turmoil_net::{Packet, Transport};
use xxhash_rust::xxh3::xxh3_64;

use super::flow::FlowKey;

/// The flags that follow those of TCP: a datagram, and the report that its port is closed.
const UDP: u8 = 16;
const ICMP: u8 = 32;

/// The header fields of a packet, a hash of its payload, and its times.
pub(crate) struct PacketDigest([u8; 64]);

impl PacketDigest {
    pub fn of(packet: &Packet) -> Self {
        let (sport, dport, flags, seq, ack, window, payload) = match &packet.payload {
            Transport::Tcp(s) => {
                let f = s.flags;
                let flags = u8::from(f.syn)
                    | u8::from(f.ack) << 1
                    | u8::from(f.fin) << 2
                    | u8::from(f.rst) << 3;
                (s.src_port, s.dst_port, flags, s.seq, s.ack, s.window, &s.payload)
            }
            Transport::Udp(d) => (d.src_port, d.dst_port, 0, 0, 0, 0, &d.payload),
        };
        let ends = [(packet.src, sport).into(), (packet.dst, dport).into()];
        let PacketDigest(mut bytes) = Self::new(ends, flags, payload);
        bytes[29..33].copy_from_slice(&seq.to_le_bytes());
        bytes[33..37].copy_from_slice(&ack.to_le_bytes());
        bytes[37..39].copy_from_slice(&window.to_le_bytes());
        PacketDigest(bytes)
    }

    /// `payload` is `None` for a report of ICMP.
    pub fn of_datagram(key: FlowKey, payload: Option<&[u8]>) -> Self {
        let flags = if payload.is_some() { UDP } else { ICMP };
        Self::new([key.src(), key.dst()], flags, payload.unwrap_or_default())
    }

    #[inline(always)]
    fn new([from, to]: [SocketAddr; 2], flags: u8, payload: &[u8]) -> Self {
        let mut bytes = [0u8; 64];
        for (at, end) in [(16, from), (22, to)] {
            if let IpAddr::V4(ip) = end.ip() {
                bytes[at..at + 4].copy_from_slice(&ip.octets());
            }
            bytes[at + 4..at + 6].copy_from_slice(&end.port().to_le_bytes());
        }
        bytes[28] = flags;
        bytes[39..47].copy_from_slice(&(payload.len() as u64).to_le_bytes());
        bytes[47..55].copy_from_slice(&xxh3_64(payload).to_le_bytes());
        PacketDigest(bytes)
    }

    /// Sets the time of sending and the time of arrival.
    pub fn set_times(&mut self, sent: Duration, arrives: Duration) {
        self.0[..8].copy_from_slice(&(sent.as_nanos() as u64).to_le_bytes());
        self.0[8..16].copy_from_slice(&(arrives.as_nanos() as u64).to_le_bytes());
    }

    pub fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns a description for [`crate::StepDescription`].
    pub fn text(&self) -> String {
        let flags: Vec<&str> =
            [(1, "SYN"), (2, "ACK"), (4, "FIN"), (8, "RST"), (UDP, "UDP"), (ICMP, "ICMP")]
                .iter()
                .filter(|(bit, _)| self.0[28] & bit != 0)
                .map(|(_, name)| *name)
                .collect();
        format!(
            "{} → {} {} seq {} with {} bytes",
            self.address(16),
            self.address(22),
            flags.join("+"),
            u32::from_le_bytes(self.part(29)),
            u64::from_le_bytes(self.part(39)),
        )
    }

    fn address(&self, at: usize) -> SocketAddr {
        (self.part::<4>(at), u16::from_le_bytes(self.part(at + 4))).into()
    }

    fn part<const N: usize>(&self, at: usize) -> [u8; N] {
        self.0[at..at + N].try_into().expect("a slice of N bytes")
    }
}
