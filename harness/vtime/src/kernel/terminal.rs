//! Pseudoterminals.

use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use rustix::termios::{LocalModes, SpecialCodeIndex, Winsize, tcgetattr, tcsetwinsize};

use super::spawn::check;

/// Returns our end of a new terminal, which does not block, and the end for a program. Call it in a
/// [helper](super::helper) that leads a session: the terminal is one of its container, and controls it.
pub(super) fn open_controlling() -> Result<[OwnedFd; 2], Errno> {
    let ends = open()?;
    rustix::process::ioctl_tiocsctty(&ends[1]).map(|()| ends)
}

/// Sets the columns and rows of a terminal. Its programs get `SIGWINCH` if they change.
pub(crate) fn resize_terminal(terminal: BorrowedFd<'_>, [ws_col, ws_row]: [u16; 2]) {
    let _ = tcsetwinsize(terminal, Winsize { ws_row, ws_col, ws_xpixel: 0, ws_ypixel: 0 });
}

/// Waits until the kernel's worker thread has delivered pending data to this end of a terminal.
///
/// If earlier data is still unread, this can return before the worker has started.
pub fn settle_terminal(terminal: BorrowedFd<'_>) {
    // `n_tty_poll` waits for the worker if there is nothing to read.
    let _ = poll(&mut [PollFd::new(&terminal, PollFlags::IN)], Some(&Timespec::default()));
    // The worker publishes data before it wakes readers. `FIONREAD` takes the lock that it holds for both.
    let _ = rustix::io::ioctl_fionread(terminal);
}

/// How one end of a terminal answers reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TerminalMode {
    Master,
    /// A master that starts each read with a status byte.
    Packets,
    /// A slave that returns as soon as it has one byte.
    Raw,
    /// A slave that reads by line, or has another `VMIN`.
    Buffered,
}

/// Fails with `EIO` after a hangup, and with another error if this is not a terminal.
pub(crate) fn terminal_mode(terminal: BorrowedFd<'_>) -> Result<TerminalMode, Errno> {
    const TIOCGPKT: libc::Ioctl = libc::_IOR::<libc::c_int>(b'T' as u32, 0x38);
    let settings = tcgetattr(terminal)?;
    let mut packets: libc::c_int = 0;
    // SAFETY: the request writes one `int`.
    if unsafe { libc::ioctl(terminal.as_raw_fd(), TIOCGPKT, &raw mut packets) } == 0 {
        return Ok(if packets == 0 { TerminalMode::Master } else { TerminalMode::Packets });
    }
    let is_raw = !settings.local_modes.contains(LocalModes::ICANON)
        && settings.special_codes[SpecialCodeIndex::VMIN] == 1;
    Ok(if is_raw { TerminalMode::Raw } else { TerminalMode::Buffered })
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
