//! Lets the stop of a traced thread end a wait for a descriptor.
//!
//! No descriptor shows such a stop. The kernel sends `SIGCHLD`, and prefers the tracing thread for it. Two signals can
//! merge into one, so a caller also looks for stops after its time limit.

use std::cell::Cell;
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::sync::OnceLock;
use std::time::Duration;

thread_local! {
    static HAS_STOP: Cell<bool> = const { Cell::new(false) };
    /// The time limit of this thread's wait. The handler clears it, in case the call has not begun yet.
    static LIMIT: Cell<[i64; 2]> = const { Cell::new([0; 2]) };
}

/// What has ended a wait.
#[derive(PartialEq, Eq)]
pub(super) enum Woken {
    Readable,
    Stop,
    Limit,
}

/// Adds our handler of `SIGCHLD` to those of this process, once.
pub(crate) fn watch_stops() -> io::Result<()> {
    static RESULT: OnceLock<Result<(), io::ErrorKind>> = OnceLock::new();
    let handler = || {
        HAS_STOP.set(true);
        LIMIT.set([0; 2]);
    };
    // SAFETY: the handler only stores to variables of its thread, which need neither a constructor nor a destructor.
    let register = || unsafe { signal_hook_registry::register(libc::SIGCHLD, handler) };
    Ok((*RESULT.get_or_init(|| register().map(drop).map_err(|error| error.kind())))?)
}

pub(super) fn forget_stops() {
    HAS_STOP.set(false);
}

/// Waits in real time until a descriptor is readable, or until a thread may have stopped.
pub(super) fn wait(fd: Option<BorrowedFd<'_>>, limit: Duration) -> Woken {
    let mut entry =
        libc::pollfd { fd: fd.map_or(-1, |it| it.as_raw_fd()), events: libc::POLLIN, revents: 0 };
    LIMIT.set([limit.as_secs() as i64, limit.subsec_nanos().into()]);
    std::sync::atomic::compiler_fence(std::sync::atomic::Ordering::SeqCst);
    if !HAS_STOP.get() {
        // SAFETY: the call reads and writes one entry and one `timespec`.
        LIMIT.with(|limit| unsafe {
            libc::syscall(
                libc::SYS_ppoll,
                &raw mut entry,
                1_usize,
                limit.as_ptr(),
                0_usize,
                0_usize,
            )
        });
    }
    match entry.revents {
        0 if HAS_STOP.replace(false) => Woken::Stop,
        0 => Woken::Limit,
        events if events & libc::POLLIN != 0 => Woken::Readable,
        // All threads of the filter are ending.
        _ => wait(None, limit),
    }
}

/// Sleeps in real time, at most until a thread may have stopped.
pub(crate) fn await_stop(limit: Duration) {
    wait(None, limit);
}
