//! Random bytes from a process's [stream](crate::random): `getrandom`, `/dev/urandom` and `/dev/random`.
//!
//! A device becomes a socket that we keep filled. A file could not replace it: each `open` has to give other bytes.

use std::os::fd::OwnedFd;

use rustix::io::Errno;
use rustix::net::{self, AddressFamily, SendFlags, SocketFlags, SocketType, sockopt};

use super::Effect;
use crate::kernel::Reply;
use crate::scheduler::Scheduler;

/// The most bytes that one `getrandom` returns.
const RANDOM_MAX: u64 = 1 << 20;
const CHUNK_SIZE: usize = 16 * 1024;
/// The kernel doubles this size of a socket's buffer.
const BUFFER_SIZE: usize = 32 * 1024;

/// An open device.
pub(in crate::scheduler) struct Device {
    ours: OwnedFd,
    random: fastrand::Rng,
    /// The bytes that come next.
    chunk: Vec<u8>,
}

impl Device {
    /// Returns whether it has added bytes, or `None` if the program has closed the device.
    fn fill(&mut self) -> Option<bool> {
        let mut has_added = false;
        loop {
            if self.chunk.is_empty() {
                self.chunk.resize(CHUNK_SIZE, 0);
                self.random.fill(&mut self.chunk);
            }
            match net::send(&self.ours, &self.chunk, SendFlags::DONTWAIT | SendFlags::NOSIGNAL) {
                Ok(length) => drop(self.chunk.drain(..length)),
                Err(error) => return (error == Errno::AGAIN).then_some(has_added),
            }
            has_added = true;
        }
    }
}

impl Scheduler {
    pub(super) fn getrandom(
        &mut self,
        index: usize,
        [address, length, flags, ..]: [u64; 6],
    ) -> Result<Effect, Errno> {
        const EXCLUSIVE: u32 = libc::GRND_RANDOM | libc::GRND_INSECURE;
        if flags as u32 & !(EXCLUSIVE | libc::GRND_NONBLOCK) != 0
            || flags as u32 & EXCLUSIVE == EXCLUSIVE
        {
            return Err(Errno::INVAL);
        }
        let length = length.min(RANDOM_MAX);
        self.write_random(index, address, length as usize)?;
        Ok(Effect::Reply(Reply::Return(length as i64)))
    }

    pub(in crate::scheduler) fn write_random(
        &mut self,
        index: usize,
        address: u64,
        length: usize,
    ) -> Result<(), Errno> {
        let mut bytes = vec![0; length];
        self.random(index).fill(&mut bytes);
        self.process(index).write(address, &bytes)
    }

    /// Returns a descriptor that stands for one of the devices.
    pub(super) fn open_device(&mut self, index: usize) -> Result<OwnedFd, Errno> {
        let (ours, fd) =
            net::socketpair(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
        sockopt::set_socket_send_buffer_size(&ours, BUFFER_SIZE)?;
        let mut device = Device { ours, random: self.random(index).fork(), chunk: Vec::new() };
        device.fill();
        self.devices.push(device);
        Ok(fd)
    }

    /// Replaces the bytes that the program has read. Returns whether that can have woken it.
    pub(in crate::scheduler) fn fill_devices(&mut self) -> bool {
        let mut has_added = false;
        self.devices.retain_mut(|device| {
            let result = device.fill();
            // A reader that the first bytes have woken can close the device before the last ones.
            has_added |= result != Some(false);
            result.is_some()
        });
        has_added
    }
}
