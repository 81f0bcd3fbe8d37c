//! Converts and compares socket addresses.
//!
//! Outside this module, an IPv4 address is never in its mapped form `::ffff:a.b.c.d`.

use std::array::from_fn;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::Errno;

/// The sizes of `sockaddr_in`, and of `sockaddr_in6` without its scope.
const V4_SIZE: usize = 16;
const V6_SIZE_MIN: usize = 24;

/// Reads a `sockaddr` for a socket of one family. `AF_UNSPEC` gives `None`.
pub fn decode(bytes: &[u8], is_v6: bool) -> Result<Option<SocketAddr>, Errno> {
    let family = i32::from(u16::from_le_bytes(*bytes.first_chunk().ok_or(libc::EINVAL)?));
    let ip = match (family, is_v6) {
        (libc::AF_UNSPEC, _) => return Ok(None),
        _ if bytes.len() < if is_v6 { V6_SIZE_MIN } else { V4_SIZE } => return Err(libc::EINVAL),
        (libc::AF_INET, false) => IpAddr::from(from_fn::<_, 4, _>(|n| bytes[4 + n])),
        (libc::AF_INET6, true) => IpAddr::from(from_fn::<_, 16, _>(|n| bytes[8 + n])),
        _ => return Err(libc::EAFNOSUPPORT),
    };
    Ok(Some(SocketAddr::new(ip.to_canonical(), u16::from_be_bytes([bytes[2], bytes[3]]))))
}

/// Returns the `sockaddr` of an address. `None` has only zeros after the family.
pub fn encode(address: Option<SocketAddr>, is_v6: bool) -> Vec<u8> {
    let port = address.map_or(0, |it| it.port()).to_be_bytes();
    let family = |family: i32| (family as u16).to_le_bytes();
    let v4 = |ip: Ipv4Addr| [&family(libc::AF_INET)[..], &port, &ip.octets(), &[0; 8]].concat();
    let v6 = |ip: Ipv6Addr| {
        [&family(libc::AF_INET6)[..], &port, &[0; 4], &ip.octets(), &[0; 4]].concat()
    };
    match (address.map(|it| it.ip()), is_v6) {
        (Some(IpAddr::V4(ip)), false) => v4(ip),
        (Some(IpAddr::V4(ip)), true) => v6(ip.to_ipv6_mapped()),
        (Some(IpAddr::V6(ip)), _) => v6(ip),
        (None, false) => v4(Ipv4Addr::UNSPECIFIED),
        (None, true) => v6(Ipv6Addr::UNSPECIFIED),
    }
}

/// Returns whether a socket that is bound to `bound` receives traffic for `address`.
pub fn covers(bound: SocketAddr, is_v6_only: bool, address: SocketAddr) -> bool {
    let has_ip = match bound.ip() {
        ip if !ip.is_unspecified() => ip == address.ip(),
        IpAddr::V4(_) => address.is_ipv4(),
        IpAddr::V6(_) => address.is_ipv6() || !is_v6_only,
    };
    has_ip && bound.port() == address.port()
}
