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
