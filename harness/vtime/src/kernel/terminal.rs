//! Pseudoterminals.

use std::io;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd};

use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;

use super::spawn::check;

/// Returns our end of a new terminal, which does not block, and the end for a program.
///
/// # Errors
/// The machine has no terminal left, or no `/dev/ptmx`.
pub fn open_terminal() -> io::Result<(OwnedFd, OwnedFd)> {
    Ok(open()?.into())
}

/// The same in a [helper](super::helper) that leads a session. The terminal is one of its container, and controls it.
pub(super) fn open_controlling() -> Result<[OwnedFd; 2], Errno> {
    let ends = open()?;
    rustix::process::ioctl_tiocsctty(&ends[1]).map(|()| ends)
}

/// Sets the columns and rows of a terminal. Its programs get `SIGWINCH` if they change.
pub(crate) fn resize_terminal(terminal: BorrowedFd<'_>, [ws_col, ws_row]: [u16; 2]) {
    let size = libc::winsize { ws_row, ws_col, ws_xpixel: 0, ws_ypixel: 0 };
    // SAFETY: the request reads one `winsize`.
    unsafe { libc::ioctl(terminal.as_raw_fd(), libc::TIOCSWINSZ, &raw const size) };
}

fn open() -> Result<[OwnedFd; 2], Errno> {
    let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let ours = rustix::fs::open(c"/dev/ptmx", flags, Mode::empty())?;
    // SAFETY: the argument is a number.
    check(unsafe { libc::unlockpt(ours.as_raw_fd()) })?;
    let flags = libc::O_RDWR | libc::O_NOCTTY | libc::O_CLOEXEC;
    // SAFETY: the arguments are numbers.
    let other = unsafe { libc::ioctl(ours.as_raw_fd(), libc::TIOCGPTPEER, flags) };
    check(other)?;
    // SAFETY: the descriptor is new.
    Ok([ours, unsafe { OwnedFd::from_raw_fd(other) }])
}
