//! The system calls that no library wraps, behind safe functions. The crate has no other `unsafe` code.

mod copies;
mod description;
mod descriptors;
mod helper;
mod mapping;
mod mounts;
mod notification;
mod point_stub;
mod spawn;
mod stops;
mod stub;
mod terminal;
mod timer;
mod trace;
mod users;

use std::os::fd::{AsRawFd, BorrowedFd};

use rustix::process::Signal;

pub(crate) use copies::has_copies;
pub(crate) use description::{stat_words, statx_words};
pub(crate) use descriptors::{
    io_owner, io_signal, is_same_description, low_water, owner_of_namespace, peer_process,
    replace_descriptor, set_io_signal, set_low_water, set_next_watch, signal_descriptor,
    unix_socket, watch,
};
pub(crate) use mapping::Executed;
pub(crate) use mounts::{
    Mount, MountKind, STORE, create_store, drop_cached_names, map_ids, renew_processes,
};
pub(crate) use notification::{Listener, Notification, Received, Reply};
pub(crate) use point_stub::{PointEntry, point_stub};
pub(crate) use spawn::{Container, NewContainer};
pub(crate) use spawn::{Plan, Spawned, Stage, listen, reap, socket_beside, spawn, tcp};
use stops::forget_stops;
pub(crate) use stops::{await_stop, watch_stops};
pub(crate) use stub::{
    LIBRARY_ENTRIES, LIBRARY_ENTRY_SIZE, LOCKS_PER_CALL, STUB_ENTRIES, STUB_ENTRY_SIZE, TICK, stub,
};
pub use terminal::settle_terminal;
pub(crate) use terminal::{TerminalMode, resize_terminal, terminal_mode};
pub(crate) use timer::{send_timer_signal, set_ticks};
pub(crate) use trace::{Registers, Stop, Tracee};

/// Returns a standard signal, or one of those for real time that programs can use.
pub(crate) fn signal(number: i32) -> Option<Signal> {
    // SAFETY: the C library reserves none of these.
    let real_time =
        (34..=64).contains(&number).then(|| unsafe { Signal::from_raw_unchecked(number) });
    real_time.or(Signal::from_named_raw(number))
}

/// Returns the number of bytes that a TCP socket has accepted and not sent yet.
pub(crate) fn unsent_bytes(socket: BorrowedFd<'_>) -> i32 {
    /// From linux/sockios.h.
    const SIOCOUTQNSD: libc::Ioctl = 0x894B;
    count(socket, SIOCOUTQNSD)
}

/// Returns a number that is zero if the peer of a Unix socket has read all that it has sent.
pub(crate) fn unread_by_peer(socket: BorrowedFd<'_>) -> i32 {
    count(socket, libc::TIOCOUTQ)
}

fn count(socket: BorrowedFd<'_>, request: libc::Ioctl) -> i32 {
    let mut count: libc::c_int = 0;
    // SAFETY: each request above writes one `int`, or nothing if it fails.
    unsafe { libc::ioctl(socket.as_raw_fd(), request, &raw mut count) };
    count
}
