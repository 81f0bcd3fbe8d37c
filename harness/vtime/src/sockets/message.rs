//! The arguments of a call that sends or receives, in the memory of a program.

use rustix::io::Errno;

use super::address;
use super::calls::Request;
use crate::calls::Call;
use crate::process::Process;

pub(super) const PARTS_MAX: u64 = 1024;
/// The offsets of `msg_namelen`, `msg_control`, `msg_controllen` and `msg_flags` in a `struct msghdr`, and its size.
const NAME_LENGTH: u64 = 8;
const CONTROL: u64 = 32;
const CONTROL_LENGTH: u64 = 40;
const FLAGS: u64 = 48;
pub(super) const HEADER_SIZE: u64 = 56;
/// The size of a `struct cmsghdr`.
const CONTROL_HEAD: usize = 16;

/// A control message: its level, its type and its data.
pub(super) type Control = (i32, i32, Vec<u8>);

pub(super) struct Message {
    /// The address and the length of each part of the payload.
    parts: Vec<[u64; 2]>,
    /// The address of the `sockaddr`. Then its length, or for receiving, the address of that.
    pub name: (u64, u64),
    flags: i32,
    /// The address of the `struct msghdr`, if the call has one.
    header: Option<u64>,
}

impl Message {
    /// Reads the arguments of `sendto`, `sendmsg`, `recvfrom` or `recvmsg`.
    pub fn of_call(call: Call, request: &Request<'_>) -> Result<Self, Errno> {
        let [_, pointer, third, flags, name, name_length] = request.arguments;
        if matches!(call, Call::sendmsg | Call::recvmsg) {
            return Message::of_header(
                request.process,
                pointer,
                call == Call::sendmsg,
                third as i32,
            );
        }
        Ok(Message {
            parts: vec![[pointer, third]],
            name: (name, name_length),
            flags: flags as i32,
            header: None,
        })
    }

    pub fn of_header(
        process: &Process,
        header: u64,
        is_sent: bool,
        flags: i32,
    ) -> Result<Self, Errno> {
        let [name, length, parts, count] = process.read_words(header)?;
        let parts = (0..Some(count).filter(|it| *it <= PARTS_MAX).ok_or(Errno::MSGSIZE)?)
            .map(|index| process.read_words(parts.wrapping_add(index * 16)));
        let name = match is_sent {
            true if length as u32 == 0 => (0, 0),
            true => (name, length),
            false => (name, header + NAME_LENGTH),
        };
        Ok(Message { parts: parts.collect::<Result<_, _>>()?, name, flags, header: Some(header) })
    }

    pub fn has(&self, flag: i32) -> bool {
        self.flags & flag != 0
    }

    pub fn has_name(&self) -> bool {
        self.name.0 != 0
    }

    /// Returns the payload, up to a length.
    pub fn gather(&self, process: &Process, length_max: u64) -> Result<Vec<u8>, Errno> {
        let mut bytes = Vec::new();
        for &[pointer, length] in &self.parts {
            let start = bytes.len();
            bytes.resize(length.saturating_add(start as u64).min(length_max) as usize, 0);
            process.read(pointer, &mut bytes[start..])?;
        }
        Ok(bytes)
    }

    /// Writes what a socket has received. Returns the result of the call.
    pub fn scatter(
        &self,
        process: &Process,
        bytes: &[u8],
        sender: &[u8],
        controls: &[Control],
    ) -> Result<usize, Errno> {
        let mut copied = 0;
        for &[pointer, room] in &self.parts {
            let part = (bytes.len() - copied).min(room as usize);
            process.write(pointer, &bytes[copied..copied + part])?;
            copied += part;
        }
        if self.has_name() {
            address::write(process, self.name, sender)?;
        }
        if let Some(header) = self.header {
            let mut flags = if copied < bytes.len() { libc::MSG_TRUNC } else { 0 };
            let ([pointer, room], mut all) = (process.read_words(header + CONTROL)?, Vec::new());
            for (level, kind, data) in controls {
                let length = CONTROL_HEAD + data.len();
                if pointer == 0 || (all.len() + length) as u64 > room {
                    flags |= libc::MSG_CTRUNC;
                    break;
                }
                all.extend(
                    [&length.to_le_bytes()[..], &level.to_le_bytes(), &kind.to_le_bytes(), data]
                        .concat(),
                );
                all.resize(all.len().next_multiple_of(8).min(room as usize), 0);
            }
            process.write(pointer, &all)?;
            process.write_words(header + CONTROL_LENGTH, [all.len() as u64])?;
            process.write(header + FLAGS, &flags.to_le_bytes())?;
        }
        Ok(if self.has(libc::MSG_TRUNC) { bytes.len() } else { copied })
    }
}
