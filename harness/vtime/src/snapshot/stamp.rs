//! Tells whether a run has used a file.
//!
//! Every change sets a file's `ctime`, except a write through a shared mapping. But `mmap` sets the `atime`, as long as
//! that is older than the `ctime` (`relatime`). Restoring a file makes it so.

use std::ffi::OsStr;
use std::io;
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::time::Duration;

use rustix::fs::{AtFlags, CWD, Statx, StatxFlags, StatxTimestamp, Timespec, Timestamps, statx};
use rustix::time::{ClockId, clock_gettime};

use crate::identity::{self, Identity};

const FIELDS: StatxFlags = StatxFlags::BASIC_STATS.union(StatxFlags::BTIME);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Stamp {
    pub identity: Identity,
    pub mode: u32,
    pub links: u32,
    pub device: u64,
    accessed: Duration,
}

impl Stamp {
    pub fn of(path: &Path, flags: AtFlags) -> io::Result<Self> {
        Ok(Stamp::new(&statx(CWD, path, flags, FIELDS)?))
    }

    /// The same for an entry of an open directory. That is much faster than a path through /proc.
    pub fn within(directory: BorrowedFd<'_>, name: &OsStr) -> io::Result<Self> {
        Ok(Stamp::new(&statx(directory, name, AtFlags::SYMLINK_NOFOLLOW, FIELDS)?))
    }

    fn new(status: &Statx) -> Self {
        let time = |time: StatxTimestamp| Duration::new(time.tv_sec as u64, time.tv_nsec);
        let id = [rustix::fs::makedev(status.stx_dev_major, status.stx_dev_minor), status.stx_ino];
        let times = [status.stx_mtime, status.stx_ctime, status.stx_btime].map(time);
        Stamp {
            identity: Identity { id, times },
            mode: status.stx_mode.into(),
            links: status.stx_nlink,
            device: rustix::fs::makedev(status.stx_rdev_major, status.stx_rdev_minor),
            accessed: time(status.stx_atime),
        }
    }

    pub fn modified(&self) -> Duration {
        self.identity.times[0]
    }

    pub fn changed(&self) -> Duration {
        self.identity.times[1]
    }

    /// Returns whether any use of the file would change this.
    pub fn is_sensitive(&self) -> bool {
        self.accessed <= self.changed()
    }

    pub fn times(&self) -> Timestamps {
        let [last_access, last_modification] = [self.accessed, self.modified()]
            .map(|it| Timespec { tv_sec: it.as_secs() as i64, tv_nsec: it.subsec_nanos().into() });
        Timestamps { last_access, last_modification }
    }
}

/// Returns the identity of an open file, as the scheduler sees it.
pub(super) fn identity_of(file: BorrowedFd<'_>) -> io::Result<Identity> {
    let Stamp { identity, mode, .. } = Stamp::new(&statx(file, "", AtFlags::EMPTY_PATH, FIELDS)?);
    Ok(Identity { id: identity::lasting(file, identity.id, mode), ..identity })
}

pub(super) fn now() -> Duration {
    clock_gettime(ClockId::Realtime).try_into().unwrap_or_default()
}

/// Waits until the kernel gives files a later time than `time`. Its clock for them moves every few milliseconds.
pub(super) fn wait_until_after(time: Duration) {
    let coarse = || Duration::try_from(clock_gettime(ClockId::RealtimeCoarse)).unwrap_or_default();
    // The second condition ends the wait if someone sets the clock back.
    while coarse() <= time && time <= now() {
        crate::kernel::await_stop(Duration::from_millis(1));
    }
}
