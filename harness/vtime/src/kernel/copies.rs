//! Hides that the start of a program copies all descriptors of this process for a moment.
//!
//! Among them are the sockets and pipes of the programs of other threads. A `close` there has its effect only when the
//! copy is closed too, and by then the scheduler could have moved the clock.

use std::os::fd::{AsRawFd, BorrowedFd};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;

use rustix::io::Errno;

use super::spawn::last_error;

/// The number of helpers that may have copies.
static HELPERS: AtomicUsize = AtomicUsize::new(0);

/// Counts a helper during [`Copies::keep_only`]. If the helper fails or is killed there, its parent drops this.
#[derive(Default)]
pub(super) struct Copies {
    is_counted: bool,
}

impl Copies {
    /// Stops sharing descriptors with the parent, sets the standard streams, and closes all others.
    ///
    /// # Safety
    /// Only a helper may call this, and it must not use or drop an owned descriptor afterwards.
    pub unsafe fn keep_only(&mut self, streams: [BorrowedFd<'_>; 3]) -> Result<(), Errno> {
        HELPERS.fetch_add(1, SeqCst);
        self.is_counted = true;
        // SAFETY: by the caller's promise, only the helper's own copy of the table changes.
        unsafe {
            let set = |(target, fd): (_, BorrowedFd<'_>)| libc::dup2(fd.as_raw_fd(), target) >= 0;
            // Docker's default seccomp profile refuses `unshare`. Closing an unused range also copies the table.
            let is_private = libc::unshare(libc::CLONE_FILES) == 0
                || libc::syscall(
                    libc::SYS_close_range,
                    u32::MAX,
                    u32::MAX,
                    libc::CLOSE_RANGE_UNSHARE,
                ) == 0;
            if !is_private || !(0..).zip(streams).all(set) {
                return Err(last_error());
            }
            // Where a sandbox refuses this call, `execve` closes them a little later.
            libc::syscall(libc::SYS_close_range, streams.len(), u32::MAX, 0);
        }
        *self = Copies::default();
        Ok(())
    }
}

impl Drop for Copies {
    fn drop(&mut self) {
        HELPERS.fetch_sub(self.is_counted.into(), SeqCst);
    }
}

/// Returns whether a descriptor that was closed may still be open in a helper.
pub(crate) fn has_copies() -> bool {
    HELPERS.load(SeqCst) > 0
}
