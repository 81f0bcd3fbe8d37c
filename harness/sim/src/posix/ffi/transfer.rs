//! Reads and writes.

use std::ffi::{c_int, c_uint, c_void};
use std::mem::MaybeUninit;

use libc::{MSG_DONTWAIT, MSG_PEEK, MSG_TRUNC, iovec, mmsghdr, msghdr};
use tokio::io::ReadBuf;

use super::files::discard_write;
use super::{Output, count, director, fail, last_error, slice, slice_mut};
use crate::posix::Result;
use crate::posix::socket_abi::address::{decode, encode};
use crate::posix::sockets::{DRIVER, Received, blocking_call, call, is_simulated};

/// The limit for copies of vectored data. It exceeds a socket's buffers, so it shortens no call.
const COPY_MAX: usize = crate::state::SEND_BUFFER + 64 * 1024;

type Byte = MaybeUninit<u8>;

overrides! {
    fn read(fd: c_int, to: *mut c_void, room: usize) -> isize {
        if !is_simulated(fd) {
            crate::posix::files::announce_read(fd);
            return None;
        }
        Some(count(receive(fd, slice_mut(to.cast(), room), 0, Output::NONE)))
    }

    fn recv(fd: c_int, to: *mut Byte, room: usize, flags: c_int) -> isize {
        is_simulated(fd).then(|| count(receive(fd, slice_mut(to, room), flags, Output::NONE)))
    }

    fn recvfrom(
        fd: c_int, to: *mut Byte, room: usize, flags: c_int, start: *mut u8, length: *mut u32
    ) -> isize {
        let sender = Output { start, length };
        is_simulated(fd).then(|| count(receive(fd, slice_mut(to, room), flags, sender)))
    }

    fn readv(fd: c_int, parts: *const iovec, length: c_int) -> isize {
        is_simulated(fd).then(|| count(scatter(fd, slice(parts, length as usize), 0, Output::NONE)))
    }

    fn recvmsg(fd: c_int, message: *mut msghdr, flags: c_int) -> isize {
        is_simulated(fd).then(|| count(receive_message(fd, &mut *message, flags)))
    }

    fn recvmmsg(
        fd: c_int, all: *mut mmsghdr, length: c_uint, flags: c_int, timeout: *mut libc::timespec
    ) -> c_int {
        is_simulated(fd).then(|| batch(fd, slice_mut(all, length as usize), flags, receive_message))
    }

    fn write(fd: c_int, data: *const c_void, size: usize) -> isize {
        match fd {
            // The driver never blocks, so it needs no wake-up.
            DRIVER => Some(size as isize),
            _ if is_simulated(fd) => Some(count(transmit(fd, slice(data.cast(), size), 0, &[]))),
            _ => discard_write(fd, || size),
        }
    }

    fn writev(fd: c_int, parts: *const iovec, length: c_int) -> isize {
        if !is_simulated(fd) {
            return discard_write(fd, || total(slice(parts, length as usize)));
        }
        Some(count(transmit(fd, &gather(slice(parts, length as usize)), 0, &[])))
    }

    fn send(fd: c_int, data: *const u8, size: usize, flags: c_int) -> isize {
        is_simulated(fd).then(|| count(transmit(fd, slice(data, size), flags, &[])))
    }

    fn sendto(
        fd: c_int, data: *const u8, size: usize, flags: c_int, to: *const u8, length: u32
    ) -> isize {
        let to = destination(to, length);
        (is_simulated(fd) || director::adopt_to_send(fd, to))
            .then(|| count(transmit(fd, slice(data, size), flags, to)))
    }

    fn sendfile(fd: c_int, file: c_int, offset: *mut i64, size: usize) -> isize {
        is_simulated(fd).then(|| count(send_file(fd, file, offset.as_mut(), size)))
    }

    fn sendfile64(fd: c_int, file: c_int, offset: *mut i64, size: usize) -> isize {
        is_simulated(fd).then(|| count(send_file(fd, file, offset.as_mut(), size)))
    }

    fn sendmsg(fd: c_int, message: *const msghdr, flags: c_int) -> isize {
        is_simulated(fd).then(|| count(send_message(fd, &*message, flags)))
    }

    fn sendmmsg(fd: c_int, all: *mut mmsghdr, length: c_uint, flags: c_int) -> c_int {
        let all = is_simulated(fd).then(|| slice_mut(all, length as usize))?;
        Some(batch(fd, all, flags, |fd, message, flags| send_message(fd, message, flags)))
    }
}

unsafe fn receive(fd: c_int, to: &mut [Byte], flags: c_int, from: Output) -> Result<usize> {
    let mut filled = receive_once(fd, to, flags, from)?;
    let waits_for_all = flags & (libc::MSG_WAITALL | MSG_PEEK) == libc::MSG_WAITALL
        && call(fd, |table, id| Ok(table[id].kind.is_udp)) == Ok(false);
    while waits_for_all
        && (1..to.len()).contains(&filled)
        && let Ok(size @ 1..) = receive_once(fd, &mut to[filled..], flags, from)
    {
        filled += size;
    }
    Ok(filled)
}

unsafe fn receive_once(fd: c_int, to: &mut [Byte], flags: c_int, from: Output) -> Result<usize> {
    blocking_call(fd, flags, libc::SO_RCVTIMEO, |table, id| {
        let socket = &mut table[id];
        let Received { size, sender } =
            socket.receive(&mut ReadBuf::uninit(to), flags & MSG_PEEK != 0)?;
        from.write(&sender.map_or_default(|it| encode(Some(it), socket.kind.is_v6)));
        Ok(if flags & MSG_TRUNC != 0 { size } else { size.min(to.len()) })
    })
}

unsafe fn scatter(fd: c_int, parts: &[iovec], flags: c_int, from: Output) -> Result<usize> {
    let mut buffer = Box::new_uninit_slice(total(parts).min(COPY_MAX));
    let size = receive(fd, &mut buffer, flags, from)?;
    let mut rest = &buffer[..size.min(buffer.len())];
    for part in parts {
        let (head, tail) = rest.split_at(part.iov_len.min(rest.len()));
        slice_mut(part.iov_base.cast(), head.len()).copy_from_slice(head);
        rest = tail;
    }
    Ok(size)
}

unsafe fn receive_message(fd: c_int, message: &mut msghdr, flags: c_int) -> Result<usize> {
    let parts = slice(message.msg_iov, message.msg_iovlen);
    let sender = Output { start: message.msg_name.cast(), length: &raw mut message.msg_namelen };
    let size = scatter(fd, parts, flags | MSG_TRUNC, sender)?;
    message.msg_controllen = 0;
    message.msg_flags = if size > total(parts) { MSG_TRUNC } else { 0 };
    Ok(if flags & MSG_TRUNC != 0 { size } else { size.min(total(parts)) })
}

fn transmit(fd: c_int, data: &[u8], flags: c_int, to: &[u8]) -> Result<usize> {
    blocking_call(fd, flags, libc::SO_SNDTIMEO, |table, id| {
        // An IPv6 socket also sends to plain IPv4 addresses.
        let to = match to {
            [] => None,
            _ => decode(to, false).or_else(|_| decode(to, table[id].kind.is_v6))?,
        };
        table.send(id, data, to)
    })
}

unsafe fn send_file(
    fd: c_int,
    file: c_int,
    offset: Option<&mut i64>,
    size: usize,
) -> Result<usize> {
    if is_simulated(file) {
        return Err(libc::EINVAL);
    }
    let start = offset.as_deref().copied().unwrap_or_else(|| libc::lseek(file, 0, libc::SEEK_CUR));
    let mut data = vec![0; size.min(COPY_MAX)];
    let length = libc::pread(file, data.as_mut_ptr().cast(), data.len(), start);
    data.truncate(usize::try_from(length).map_err(|_| last_error())?);
    let sent = if data.is_empty() { 0 } else { transmit(fd, &data, 0, &[])? };
    match offset {
        Some(offset) => *offset += sent as i64,
        None => _ = libc::lseek(file, sent as i64, libc::SEEK_CUR),
    }
    Ok(sent)
}

unsafe fn send_message(fd: c_int, message: &msghdr, flags: c_int) -> Result<usize> {
    let data = gather(slice(message.msg_iov, message.msg_iovlen));
    transmit(fd, &data, flags, destination(message.msg_name.cast(), message.msg_namelen))
}

unsafe fn destination<'a>(start: *const u8, length: u32) -> &'a [u8] {
    if start.is_null() { &[] } else { slice(start, length as usize) }
}

unsafe fn gather(parts: &[iovec]) -> Vec<u8> {
    let mut data = Vec::with_capacity(total(parts).min(COPY_MAX));
    for part in parts {
        data.extend_from_slice(slice(
            part.iov_base.cast(),
            part.iov_len.min(COPY_MAX - data.len()),
        ));
    }
    data
}

fn total(parts: &[iovec]) -> usize {
    parts.iter().map(|part| part.iov_len).sum()
}

/// Transfers messages until one fails. Only the first one can block.
unsafe fn batch(
    fd: c_int,
    messages: &mut [mmsghdr],
    mut flags: c_int,
    transfer: unsafe fn(c_int, &mut msghdr, c_int) -> Result<usize>,
) -> c_int {
    for (message, done) in messages.iter_mut().zip(0..) {
        match transfer(fd, &mut message.msg_hdr, flags) {
            Ok(size) => message.msg_len = size as c_uint,
            Err(error) if done == 0 => return fail(error),
            Err(_) => return done,
        }
        flags |= MSG_DONTWAIT;
    }
    messages.len() as c_int
}
