//! Creates, connects, configures and closes sockets.

use std::ffi::{c_int, c_ulong};
use std::net::SocketAddr;

use libc::{AF_INET, AF_INET6, O_NONBLOCK, SOCK_CLOEXEC, SOCK_DGRAM, SOCK_NONBLOCK, SOCK_STREAM};

use super::director::{self, Bound};
use super::{Output, fail, slice, status};
use crate::posix::socket_abi::Kind;
use crate::posix::socket_abi::address::{decode, encode};
use crate::posix::sockets::{self, DRIVER, Socket, blocking_call, call, is_simulated};
use crate::posix::{Result, files, is_director};
use crate::process::refused_call::{Call, deny, refuse};
use crate::thread::chance;
use crate::thread::role::is_inside;

overrides! {
    fn socket(domain: c_int, flags: c_int, protocol: c_int) -> c_int {
        open(domain, flags, protocol).map(|result| result.unwrap_or_else(fail))
    }

    fn bind(fd: c_int, address: *const u8, length: u32) -> c_int {
        if !is_simulated(fd) {
            chance::note();
            if !is_director() {
                return None;
            }
            let real = || bind::real(fd, address, length);
            if let Bound::Real(result) = director::bind(fd, slice(address, length as usize), real) {
                return Some(status(result));
            }
        }
        let address = slice(address, length as usize);
        let result = call(fd, |table, id| {
            table.bind(id, decode(address, table[id].kind.is_v6)?.ok_or(libc::EAFNOSUPPORT)?)
        });
        let is_shared = result == Err(libc::EADDRINUSE)
            && call(fd, |table, id| Ok(table[id].wants_shared_port())) == Ok(true);
        Some(status(if is_shared { Err(deny(Call::SharedPort)) } else { result }))
    }

    fn listen(fd: c_int, backlog: c_int) -> c_int {
        if is_simulated(fd) {
            return Some(status(call(fd, |table, id| table.listen(id, backlog))));
        }
        is_director().then(|| status(director::listen(fd, || listen::real(fd, backlog))))
    }

    fn connect(fd: c_int, address: *const u8, length: u32) -> c_int {
        let address = slice(address, length as usize);
        (is_simulated(fd) || director::adopt_to_connect(fd, address))
            .then(|| status(connect_to(fd, address)))
    }

    fn accept(fd: c_int, start: *mut u8, length: *mut u32) -> c_int {
        is_simulated(fd).then(|| accept_next(fd, Output { start, length }, 0))
    }

    fn accept4(fd: c_int, start: *mut u8, length: *mut u32, flags: c_int) -> c_int {
        is_simulated(fd).then(|| accept_next(fd, Output { start, length }, flags))
    }

    fn shutdown(fd: c_int, how: c_int) -> c_int {
        is_simulated(fd).then(|| status(call(fd, |table, id| table[id].shutdown(how))))
    }

    fn close(fd: c_int) -> c_int {
        (is_simulated(fd) && !sockets::close(fd)).then_some(0)
    }

    fn dup(fd: c_int) -> c_int {
        is_simulated(fd).then(|| control(fd, libc::F_DUPFD, 0).unwrap_or_else(fail))
    }

    fn dup2(fd: c_int, to: c_int) -> c_int {
        (is_simulated(fd) && is_inside()).then(|| fail(deny(Call::OtherDescriptor)))
    }

    fn dup3(fd: c_int, to: c_int, flags: c_int) -> c_int {
        (is_simulated(fd) && is_inside()).then(|| fail(deny(Call::OtherDescriptor)))
    }

    fn getsockname(fd: c_int, start: *mut u8, length: *mut u32) -> c_int {
        if is_director() && !is_simulated(fd) {
            director::observe_name(fd);
        }
        is_simulated(fd).then(|| name(fd, Output { start, length }, |it| Ok(it.local)))
    }

    fn getpeername(fd: c_int, start: *mut u8, length: *mut u32) -> c_int {
        is_simulated(fd).then(|| name(fd, Output { start, length }, |it| it.peer().map(Some)))
    }

    fn setsockopt(fd: c_int, level: c_int, name: c_int, value: *const u8, length: u32) -> c_int {
        let value = is_simulated(fd).then(|| slice(value, length as usize))?;
        Some(status(call(fd, |table, id| table[id].set_option(level, name, value))))
    }

    fn getsockopt(fd: c_int, level: c_int, name: c_int, start: *mut u8, length: *mut u32) -> c_int {
        let value = is_simulated(fd).then(|| call(fd, |table, id| table[id].option(level, name)))?;
        let output = Output { start, length };
        Some(status(value.map(|it| output.write(&it[..it.len().min(*length as usize)]))))
    }

    fn fcntl(fd: c_int, command: c_int; ... value: usize) -> c_int {
        if is_simulated(fd) {
            return Some(control(fd, command, value as c_int).unwrap_or_else(fail));
        }
        // A duplicate keeps a file's lock after the original is closed.
        let is_duplicate = is_inside() && matches!(command, libc::F_DUPFD | libc::F_DUPFD_CLOEXEC);
        let duplicate = is_duplicate.then(|| fcntl::real(fd, command, value))?;
        if duplicate >= 0 {
            files::track(duplicate);
        }
        Some(duplicate)
    }

    fn ioctl(fd: c_int, request: c_ulong; ... value: *mut c_int) -> c_int {
        if !is_simulated(fd) {
            director::observe_ioctl(fd, request);
            return None;
        }
        Some(status(match request {
            libc::FIONBIO => set_nonblocking(fd, *value != 0),
            libc::FIOCLEX | libc::FIONCLEX => Ok(()),
            _ => Err(deny(Call::OtherDescriptor)),
        }))
    }
}

/// Returns the kind of a socket, if it can be simulated.
pub(super) fn kind(domain: c_int, socket_type: c_int, protocol: c_int) -> Option<Kind> {
    let is_udp = match (domain, socket_type, protocol) {
        (AF_INET | AF_INET6, SOCK_STREAM, 0 | libc::IPPROTO_TCP) => false,
        (AF_INET | AF_INET6, SOCK_DGRAM, 0 | libc::IPPROTO_UDP) => true,
        _ => return None,
    };
    Some(Kind { is_v6: domain == AF_INET6, is_udp })
}

fn open(domain: c_int, flags: c_int, protocol: c_int) -> Option<Result<c_int>> {
    if !is_inside() {
        return refuse(Call::Socket).then_some(Err(libc::EPERM));
    }
    let is_nonblocking = flags & SOCK_NONBLOCK != 0;
    match kind(domain, flags & !(SOCK_NONBLOCK | SOCK_CLOEXEC), protocol) {
        Some(kind) if is_nonblocking || !is_director() => {
            Some(sockets::open(kind, is_nonblocking, None))
        }
        _ if is_director() => {
            director::observe_new_socket();
            None
        }
        _ => Some(Err(deny(Call::OtherDescriptor))),
    }
}

fn connect_to(fd: c_int, address: &[u8]) -> Result<()> {
    call(fd, |table, id| table.connect(id, decode(address, table[id].kind.is_v6)?))?;
    blocking_call(fd, 0, libc::SO_SNDTIMEO, |table, id| table[id].connect_result())
}

unsafe fn accept_next(fd: c_int, output: Output, flags: c_int) -> c_int {
    let accepted = blocking_call(fd, 0, libc::SO_RCVTIMEO, |table, listener| {
        let (id, peer) = table.accept(listener)?;
        table[id].is_nonblocking = flags & SOCK_NONBLOCK != 0;
        output.write(&encode(Some(peer), table[id].kind.is_v6));
        Ok(table.add_descriptor(id))
    });
    accepted.unwrap_or_else(fail)
}

unsafe fn name(
    fd: c_int,
    output: Output,
    select: fn(&Socket) -> Result<Option<SocketAddr>>,
) -> c_int {
    let name = call(fd, |table, id| Ok(encode(select(&table[id])?, table[id].kind.is_v6)));
    status(name.map(|name| output.write(&name)))
}

fn set_nonblocking(fd: c_int, is_nonblocking: bool) -> Result<()> {
    call(fd, |table, id| {
        table[id].is_nonblocking = is_nonblocking;
        Ok(())
    })
}

fn control(fd: c_int, command: c_int, value: c_int) -> Result<c_int> {
    match command {
        // With debug assertions, std aborts if this fails before a `close`, even after the run.
        libc::F_GETFD => Ok(libc::FD_CLOEXEC),
        libc::F_SETFD => Ok(0),
        libc::F_GETFL => call(fd, |table, id| {
            Ok(libc::O_RDWR | if table[id].is_nonblocking { O_NONBLOCK } else { 0 })
        }),
        libc::F_SETFL => set_nonblocking(fd, value & O_NONBLOCK != 0).map(|()| 0),
        libc::F_DUPFD | libc::F_DUPFD_CLOEXEC if fd == DRIVER => Ok(DRIVER),
        libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => call(fd, |table, id| Ok(table.add_descriptor(id))),
        _ => Err(deny(Call::OtherDescriptor)),
    }
}
