//! The calls on descriptors that rustix lacks.

use std::ffi::c_long;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};

use rustix::io::Errno;

use super::spawn::{check, last_error};

/// From linux/kcmp.h.
const KCMP_FILE: c_long = 0;

/// Returns whether two of our descriptors refer to the same open file description.
pub(crate) fn is_same_description(one: RawFd, other: RawFd) -> Result<bool, Errno> {
    let [pid, one, other] = [rustix::process::getpid().as_raw_pid(), one, other].map(c_long::from);
    // SAFETY: the arguments are numbers.
    match unsafe { libc::syscall(libc::SYS_kcmp, pid, pid, KCMP_FILE, one, other) } {
        ..0 => Err(last_error()),
        order => Ok(order == 0),
    }
}

/// Lets an open descriptor of this process refer to another file. Its owner must expect that.
pub(crate) fn replace_descriptor(number: RawFd, file: BorrowedFd<'_>) -> Result<(), Errno> {
    // SAFETY: the number stays open, so its owner still closes it exactly once.
    check(unsafe { libc::dup3(file.as_raw_fd(), number, libc::O_CLOEXEC) })
}

/// From asm-generic/fcntl.h.
const F_SETSIG: i32 = 10;
const F_GETSIG: i32 = 11;

/// Returns the signal with which `O_ASYNC` announces input, or 0 for the default.
pub(crate) fn io_signal(file: BorrowedFd<'_>) -> Result<i32, Errno> {
    // SAFETY: the arguments are numbers.
    let signal = unsafe { libc::fcntl(file.as_raw_fd(), F_GETSIG) };
    check(signal).map(|()| signal)
}

pub(crate) fn set_io_signal(file: BorrowedFd<'_>, signal: i32) -> Result<(), Errno> {
    // SAFETY: the arguments are numbers.
    check(unsafe { libc::fcntl(file.as_raw_fd(), F_SETSIG, signal) })
}

/// Returns the process that gets that signal, a negative number for a group, or 0.
pub(crate) fn io_owner(file: BorrowedFd<'_>) -> i32 {
    // SAFETY: the arguments are numbers. Only a descriptor with `O_PATH` fails, and has no owner.
    Some(unsafe { libc::fcntl(file.as_raw_fd(), libc::F_GETOWN) })
        .filter(|it| *it != -1)
        .unwrap_or(0)
}

/// Returns a new Unix socket. The filter of a run denies that to rustix, which bypasses the C library.
pub(crate) fn unix_socket(kind: i32) -> Result<OwnedFd, Errno> {
    // SAFETY: the arguments are numbers, and the result is a new descriptor.
    unsafe {
        let socket = libc::socket(libc::AF_UNIX, kind | libc::SOCK_CLOEXEC, 0);
        check(socket).map(|()| OwnedFd::from_raw_fd(socket))
    }
}

/// Returns the process that has made the other end of a Unix socket.
pub(crate) fn peer_process(socket: BorrowedFd<'_>) -> Option<i32> {
    let (mut value, mut size) = ([0_i32; 3], 12);
    let (level, name) = (libc::SOL_SOCKET, libc::SO_PEERCRED);
    // SAFETY: the call writes at most `size` bytes. rustix's type cannot hold the 0 of a socket without a peer.
    let result = unsafe {
        libc::getsockopt(socket.as_raw_fd(), level, name, value.as_mut_ptr().cast(), &raw mut size)
    };
    (result == 0).then_some(value[0])
}

/// Returns the user namespace that owns another namespace.
pub(crate) fn owner_of_namespace(namespace: BorrowedFd<'_>) -> Result<OwnedFd, Errno> {
    // SAFETY: the request has no argument, and returns a new descriptor.
    unsafe {
        let owner = libc::ioctl(namespace.as_raw_fd(), libc::NS_GET_USERNS);
        check(owner).map(|()| OwnedFd::from_raw_fd(owner))
    }
}

/// Returns `SO_RCVLOWAT`.
pub(crate) fn low_water(socket: BorrowedFd<'_>) -> Result<i32, Errno> {
    let (mut value, mut size) = (0_i32, 4);
    let (level, name) = (libc::SOL_SOCKET, libc::SO_RCVLOWAT);
    // SAFETY: the call writes at most `size` bytes.
    check(unsafe {
        libc::getsockopt(socket.as_raw_fd(), level, name, (&raw mut value).cast(), &raw mut size)
    })?;
    Ok(value)
}

pub(crate) fn set_low_water(socket: BorrowedFd<'_>, value: i32) -> Result<(), Errno> {
    let (level, name) = (libc::SOL_SOCKET, libc::SO_RCVLOWAT);
    // SAFETY: the call reads four bytes.
    check(unsafe {
        libc::setsockopt(socket.as_raw_fd(), level, name, (&raw const value).cast(), 4)
    })
}

/// Sets the number of the next watch of an inotify instance.
pub(crate) fn set_next_watch(file: BorrowedFd<'_>, number: i32) -> Result<(), Errno> {
    /// `INOTIFY_IOC_SETNEXTWD`, from linux/inotify.h.
    const REQUEST: libc::Ioctl = 0x4004_4900;
    // SAFETY: the arguments are numbers.
    check(unsafe { libc::ioctl(file.as_raw_fd(), REQUEST, c_long::from(number)) })
}

/// Returns a `signalfd` for a set of signals.
pub(crate) fn signal_descriptor(signals: u64) -> Result<OwnedFd, Errno> {
    let [new, flags] = [-1, libc::SFD_CLOEXEC].map(c_long::from);
    // SAFETY: the call reads as many bytes as it is told, and returns a new descriptor.
    unsafe {
        match libc::syscall(libc::SYS_signalfd4, new, &raw const signals, size_of::<u64>(), flags) {
            ..0 => Err(last_error()),
            fd => Ok(OwnedFd::from_raw_fd(fd as RawFd)),
        }
    }
}

/// Adds one of our descriptors to an `epoll`.
pub(crate) fn watch(epoll: RawFd, member: RawFd, events: u32, data: u64) -> Result<(), Errno> {
    let mut event = libc::epoll_event { events, u64: data };
    // SAFETY: the call reads one event.
    check(unsafe { libc::epoll_ctl(epoll, libc::EPOLL_CTL_ADD, member, &raw mut event) })
}
