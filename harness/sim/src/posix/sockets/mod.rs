//! Simulated sockets, addressed by file descriptor.
//!
//! No method of the [`Table`] waits. It returns `EAGAIN`, and an [event](events) follows. The
//! functions here add blocking calls on top, and make the table available to jobs.

mod addresses;
pub(super) mod events;
mod socket;
mod table;
mod tcp;
mod udp;

use std::os::fd::RawFd;
use std::task::Poll;

use table::with_table;

use super::Result;
use super::jobs::Timeout;
use crate::posix::socket_abi::Kind;
use crate::process::refused_call::{self, Call};
use crate::state::{current, io_events};
use crate::thread::handoff::{self, on_run_thread};
use crate::thread::role::is_inside;

pub(crate) use addresses::route;
pub(super) use socket::{Received, Socket};
pub(super) use table::{DRIVER, Id, Table, close, close_all, is_simulated};

/// Creates a socket for the caller. It takes the place of the real descriptor `replaced`, if any.
pub(super) fn open(kind: Kind, is_nonblocking: bool, replaced: Option<RawFd>) -> Result<RawFd> {
    on_run_thread(|| {
        let process = super::caller().ok_or(libc::ENETDOWN)?;
        with_table(|table| {
            let id = table.create(process, kind)?;
            table[id].is_nonblocking = is_nonblocking;
            match replaced {
                Some(fd) => table.adopt(fd, id),
                None => Ok(table.add_descriptor(id)),
            }
        })
    })
}

/// Executes a call that never blocks.
pub(super) fn call<T>(fd: RawFd, f: impl FnOnce(&mut Table, Id) -> Result<T>) -> Result<T> {
    if !is_inside() {
        return Err(libc::EBADF);
    }
    on_run_thread(|| with_table(|table| f(table, table.id(fd)?)))
}

/// Executes a call that blocks unless the socket or `flags` say otherwise. `timeout_option` is
/// `SO_RCVTIMEO` or `SO_SNDTIMEO`.
pub(super) fn blocking_call<T>(
    fd: RawFd,
    flags: i32,
    timeout_option: i32,
    mut f: impl FnMut(&mut Table, Id) -> Result<T>,
) -> Result<T> {
    if !is_inside() {
        return Err(libc::EBADF);
    }
    let mut timeout = Timeout::default();
    let result = handoff::wait(|context| {
        let polled = with_table(|table| {
            let id = table.id(fd)?;
            let result = if table[id].may_run() { f(table, id) } else { Err(libc::EAGAIN) };
            let socket = &mut table[id];
            let is_blocking = !socket.is_nonblocking && flags & libc::MSG_DONTWAIT == 0;
            if !is_blocking || !matches!(result, Err(libc::EAGAIN)) || current::is_dead() {
                return Poll::Ready(result);
            }
            socket.watchers.wake_on_change(context.waker());
            timeout.poll(socket.options.timeout(timeout_option), context).map(|()| result)
        });
        io_events::deliver();
        polled
    });
    result.unwrap_or_else(|| Err(refused_call::deny(Call::BlockingSocket)))
}
