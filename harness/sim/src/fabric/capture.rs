//! Records the packets that machines send, as the bytes of IPv4 packets. It changes nothing in the run.

use std::cell::{Cell, RefCell};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use turmoil_net::{Packet, Transport};

use super::hairpin;

/// A capture ends at this size.
const BYTES_MAX: usize = 256 << 20;
const IP_HEADER_SIZE: usize = 20;
const TTL: u8 = 64;

/// A packet that a machine has sent.
pub struct Captured {
    /// The virtual time.
    pub at: Duration,
    /// Its IP header and all that follows.
    pub bytes: Vec<u8>,
    /// What a fault has done to it, or that the capture ends with it.
    pub remark: Option<&'static str>,
}

thread_local! {
    /// The bytes that may still be recorded. Zero if nothing is captured.
    static ROOM: Cell<usize> = const { Cell::new(0) };
    static PACKETS: RefCell<Vec<Captured>> = const { RefCell::new(Vec::new()) };
}

pub(crate) fn start() {
    ROOM.set(BYTES_MAX);
}

pub(crate) fn take() -> Vec<Captured> {
    ROOM.set(0);
    PACKETS.take()
}

#[inline(always)]
pub(crate) fn packet(at: Duration, packet: &Packet) {
    if ROOM.get() > 0
        && let Transport::Tcp(segment) = &packet.payload
    {
        let flags = segment.flags;
        let bits = [flags.urg, flags.ack, flags.psh, flags.rst, flags.syn, flags.fin];
        let mut bytes = [segment.src_port, segment.dst_port].map(u16::to_be_bytes).concat();
        bytes.extend([segment.seq, segment.ack].map(u32::to_be_bytes).concat());
        // The header has five words.
        bytes.extend([5 << 4, bits.into_iter().fold(0, |byte, bit| byte << 1 | u8::from(bit))]);
        bytes.extend([segment.window, 0, 0].map(u16::to_be_bytes).concat());
        bytes.extend(&segment.payload);
        record(at, [packet.src, packet.dst], libc::IPPROTO_TCP, bytes, 16);
    }
}

pub(crate) fn datagram(at: Duration, from: SocketAddr, to: SocketAddr, payload: &[u8]) {
    if ROOM.get() > 0 {
        let header = [from.port(), to.port(), (8 + payload.len()) as u16, 0];
        let bytes = [&header.map(u16::to_be_bytes).concat(), payload].concat();
        record(at, [from.ip(), to.ip()], libc::IPPROTO_UDP, bytes, 6);
    }
}

/// Fills in the checksum of `transport`, and adds the IP header.
fn record(
    at: Duration,
    ends: [IpAddr; 2],
    protocol: i32,
    mut transport: Vec<u8>,
    checksum_at: usize,
) {
    let [IpAddr::V4(from), IpAddr::V4(to)] = ends.map(hairpin::resolve) else { return };
    let addresses = [from.octets(), to.octets()].concat();
    let sizes = [protocol as u16, transport.len() as u16].map(u16::to_be_bytes).concat();
    let sum = checksum(&[&addresses[..], &sizes, &transport].concat());
    transport[checksum_at..][..2].copy_from_slice(&sum);

    let mut bytes = vec![0x45, 0];
    bytes.extend(((IP_HEADER_SIZE + transport.len()) as u16).to_be_bytes());
    // No identification, and "don't fragment".
    bytes.extend([0, 0, 0x40, 0, TTL, protocol as u8, 0, 0]);
    bytes.extend(addresses);
    let sum = checksum(&bytes);
    bytes[10..12].copy_from_slice(&sum);
    bytes.extend(transport);
    ROOM.set(ROOM.get().saturating_sub(bytes.len()));
    let remark = (ROOM.get() == 0).then_some("the capture has reached 256 MiB, and ends here");
    PACKETS.with_borrow_mut(|packets| packets.push(Captured { at, bytes, remark }));
}

/// Adds a remark to the packet that was just recorded.
pub(crate) fn remark(text: &'static str) {
    if ROOM.get() > 0 {
        PACKETS.with_borrow_mut(|packets| packets.last_mut().map(|last| last.remark = Some(text)));
    }
}

/// The Internet checksum (RFC 1071).
fn checksum(bytes: &[u8]) -> [u8; 2] {
    let words =
        bytes.chunks(2).map(|pair| u16::from_be_bytes([pair[0], *pair.get(1).unwrap_or(&0)]));
    let sum: u64 = words.map(u64::from).sum();
    (!((sum % 0xffff) as u16)).to_be_bytes()
}
