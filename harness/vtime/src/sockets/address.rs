//! Socket addresses in the memory of a program.

use std::net::SocketAddr;

use harness_sim::socket_abi::address::decode;
pub(super) use harness_sim::socket_abi::address::encode;
use rustix::io::Errno;

use crate::process::Process;

/// The size of `sockaddr_storage`.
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
    decode(bytes, is_v6).map_err(Errno::from_raw_os_error)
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
