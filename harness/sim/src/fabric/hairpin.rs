//! Sends the traffic between two pods of one machine through the fabric, where faults can affect it.
//!
//! A kernel would deliver such packets by itself. So each side addresses the other by an *alias*,
//! which no kernel has: 10.0.0.5 connects to the pod 10.244.1.2 as 250.244.1.2, and that pod sees a
//! connection from 250.0.0.5. A packet keeps its sender's view until it is delivered.

use std::net::{IpAddr, SocketAddr};

const NETWORK: u8 = 10;
/// This network is reserved, so no program uses it.
const ALIAS_NETWORK: u8 = 250;

#[inline(always)]
fn move_network(ip: IpAddr, from: u8, to: u8) -> IpAddr {
    let IpAddr::V4(v4) = ip else { return ip };
    let [first, b, c, d] = v4.octets();
    if first == from { [to, b, c, d].into() } else { ip }
}

pub(crate) fn alias(ip: IpAddr) -> IpAddr {
    move_network(ip, NETWORK, ALIAS_NETWORK)
}

/// Returns the address behind an alias. Other addresses stay as they are.
#[inline(always)]
pub(crate) fn resolve(ip: IpAddr) -> IpAddr {
    move_network(ip, ALIAS_NETWORK, NETWORK)
}

#[inline(always)]
pub(crate) fn resolve_socket(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(resolve(address.ip()), address.port())
}

#[inline(always)]
pub(crate) fn is_alias(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V4(ip) if ip.octets()[0] == ALIAS_NETWORK)
}

/// Returns the source address that the receiver of a packet sees.
#[inline(always)]
pub(crate) fn source(from: IpAddr, to: IpAddr) -> IpAddr {
    if is_alias(to) { alias(from) } else { from }
}
