//! The requests of `netdevice(7)`, with which Java and `ifconfig` list the interfaces. On a socket pair, the kernel
//! would answer with those of this machine.

pub(super) mod netlink;

use std::net::Ipv4Addr;
use std::ops::Range;

use rustix::io::Errno;

use super::address;
use crate::process::Process;
use netlink::Device;

/// The numbers of the requests.
pub(super) const REQUESTS: Range<u32> = 0x8910..0x8940;
/// The sizes of a `struct ifreq`, and of the name with which it begins.
const ENTRY_SIZE: usize = 40;
const NAME_SIZE: usize = 16;

impl Device {
    fn entry(&self, value: &[u8]) -> [u8; ENTRY_SIZE] {
        let mut entry = [0; ENTRY_SIZE];
        entry[..self.name.len()].copy_from_slice(self.name.as_bytes());
        entry[NAME_SIZE..][..value.len()].copy_from_slice(value);
        entry
    }
}

/// Executes an `ioctl` of a program with the address `ip`.
pub(super) fn answer(
    process: &Process,
    ip: Ipv4Addr,
    request: u32,
    pointer: u64,
) -> Result<(), Errno> {
    let devices = netlink::devices(ip);
    let encode = |ip: Ipv4Addr| address::encode(Some((ip, 0).into()), false);
    let request = libc::c_ulong::from(request);
    if request == libc::SIOCGIFCONF {
        let [room, buffer] = process.read_words(pointer)?;
        let mut list: Vec<_> = devices.iter().map(|it| it.entry(&encode(it.ip))).collect();
        if buffer != 0 {
            list.truncate(room as u32 as usize / ENTRY_SIZE);
            process.write(buffer, list.as_flattened())?;
        }
        return process.write(pointer, &(list.as_flattened().len() as u32).to_le_bytes());
    }
    let mut given = [0; ENTRY_SIZE];
    process.read(pointer, &mut given)?;
    let device = devices.iter().find(|it| match request {
        libc::SIOCGIFNAME => given[NAME_SIZE..].starts_with(&it.index.to_le_bytes()),
        _ => given.split(|byte| *byte == 0).next() == Some(it.name.as_bytes()),
    });
    let device = device.ok_or(Errno::NODEV)?;
    let value = match request {
        libc::SIOCGIFNAME | libc::SIOCGIFINDEX => device.index.to_le_bytes().to_vec(),
        libc::SIOCGIFFLAGS => (device.flags as u16).to_le_bytes().to_vec(),
        libc::SIOCGIFMTU => device.mtu.to_le_bytes().to_vec(),
        libc::SIOCGIFADDR | libc::SIOCGIFDSTADDR => encode(device.ip),
        libc::SIOCGIFNETMASK => encode((u32::MAX << (32 - device.prefix)).into()),
        libc::SIOCGIFBRDADDR => encode(Ipv4Addr::UNSPECIFIED),
        libc::SIOCGIFHWADDR => [&device.hardware.0.to_le_bytes()[..], &device.hardware.1].concat(),
        _ => return Err(Errno::OPNOTSUPP),
    };
    process.write(pointer, &device.entry(&value))
}
