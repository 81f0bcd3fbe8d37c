//! Socket addresses in the memory of a program.
//!
//! Everywhere else, an address of IPv4 is never in its mapped form `::ffff:a.b.c.d`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use rustix::io::Errno;

use crate::process::Process;

/// The sizes of `sockaddr_in`, of `sockaddr_in6` without its scope, and of `sockaddr_storage`.
const V4_SIZE: usize = 16;
const V6_SIZE_MIN: usize = 24;
const SIZE_MAX: usize = 128;

/// Reads an address for a socket of one family. `AF_UNSPEC` gives `None`.
pub(super) fn read(
    process: &Process,
    (pointer, length): (u64, u64),
    is_v6: bool,
) -> Result<Option<SocketAddr>, Errno> {
    let mut storage = [0; SIZE_MAX];
    let length = length as u32 as usize;
    let bytes = storage.get_mut(..length).filter(|it| it.len() >= 2).ok_or(Errno::INVAL)?;
    process.read(pointer, bytes)?;
    let family = i32::from(u16::from_le_bytes([storage[0], storage[1]]));
    let port = u16::from_be_bytes([storage[2], storage[3]]);
    let ip = match (family, is_v6) {
        (libc::AF_UNSPEC, _) => return Ok(None),
        _ if length < if is_v6 { V6_SIZE_MIN } else { V4_SIZE } => return Err(Errno::INVAL),
        (libc::AF_INET, false) => IpAddr::from(std::array::from_fn::<_, 4, _>(|n| storage[4 + n])),
        (libc::AF_INET6, true) => IpAddr::from(std::array::from_fn::<_, 16, _>(|n| storage[8 + n])),
        _ => return Err(Errno::AFNOSUPPORT),
    };
    Ok(Some(SocketAddr::new(ip.to_canonical(), port)))
}

/// Returns the `sockaddr` of an address. That of `None` has only zeros after the family.
pub(super) fn encode(address: Option<SocketAddr>, is_v6: bool) -> Vec<u8> {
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

/// Returns the `sockaddr_nl` of the socket with a number, or that of the kernel.
pub(super) fn of_netlink(socket: Option<u64>) -> Vec<u8> {
    [libc::AF_NETLINK as u32, socket.map_or(0, netlink_port), 0].map(u32::to_le_bytes).concat()
}

pub(super) fn netlink_port(socket: u64) -> u32 {
    socket as u32 | 1 << 30
}

/// Writes as much of a `sockaddr` as the number at `length` allows, and replaces that number by the whole size.
pub(super) fn write(
    process: &Process,
    (pointer, length): (u64, u64),
    bytes: &[u8],
) -> Result<(), Errno> {
    let room = usize::try_from(process.read_u32(length)? as i32).map_err(|_| Errno::INVAL)?;
    process.write(pointer, &bytes[..room.min(bytes.len())])?;
    process.write(length, &(bytes.len() as u32).to_le_bytes())
}
