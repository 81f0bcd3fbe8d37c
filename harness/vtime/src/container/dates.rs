//! The times of files.
//!
//! The kernel gives a file the real time of each change. We replace each such time, in the result of `stat`, by the
//! virtual time at which we have first seen it. Times from before this process began, and those that a program has
//! set, stay as they are, and the kernel answers for a file that has no other.

use std::collections::BTreeMap;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use harness_env::Lock;
use rustix::time::{ClockId, clock_gettime};

use crate::identity::{original, original_time};
use crate::task::age_of_this_process;

/// The real time at which this process began, or a little earlier.
static BEGINNING: LazyLock<Duration> =
    LazyLock::new(|| real_date().saturating_sub(age_of_this_process()));

/// The times of a file. Reads change none of them, as with `noatime`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Modified,
    Changed,
    Created,
}

/// The device, the inode and one of its times.
type Key = ([u64; 2], Kind);

/// The real time, once we have seen it, and the virtual one that replaces it.
type Date = (Option<Duration>, Duration);

/// The times of the files of a run. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct Dates(Arc<Lock<BTreeMap<Key, Date>>>);

impl Default for Dates {
    fn default() -> Self {
        // A later fork of this process would find its own age.
        LazyLock::force(&BEGINNING);
        Dates(Arc::default())
    }
}

impl Dates {
    /// Records a write at virtual time `now`, before the kernel stamps the file.
    pub fn note_write(&self, inode: [u64; 2], now: Duration) {
        let (mut dates, inode) = (self.0.lock(), original(inode));
        dates.extend([Kind::Modified, Kind::Changed].map(|kind| ((inode, kind), (None, now))));
        dates.entry((inode, Kind::Created)).or_insert((None, now));
    }

    /// Records the times of a file that no program has looked at yet.
    pub fn note_found(&self, file: &Metadata, now: Duration) {
        let real = |seconds: i64, nanos: i64| Some(Duration::new(seconds as u64, nanos as u32));
        let mut dates = self.0.lock();
        for (kind, real) in [
            (Kind::Modified, real(file.mtime(), file.mtime_nsec())),
            (Kind::Changed, real(file.ctime(), file.ctime_nsec())),
            (Kind::Created, None),
        ] {
            let inode = [file.dev(), file.ino()];
            let real = real.map(|real| original_time(inode, kind as usize, real));
            dates.entry((original(inode), kind)).or_insert((real, now));
        }
    }

    /// Returns the last virtual time that was recorded.
    pub fn known(&self, (inode, kind): Key) -> Option<Duration> {
        self.0.lock().get(&(original(inode), kind)).map(|(_, date)| *date)
    }

    /// Hides that we have changed a file, as a fault of its medium changes no time.
    pub fn conceal_change(&self, inode: [u64; 2]) {
        let mut dates = self.0.lock();
        for kind in [Kind::Modified, Kind::Changed] {
            dates.entry((original(inode), kind)).and_modify(|(real, _)| *real = None);
        }
    }

    /// Gives a file the times of the one that we have replaced by it.
    pub fn transfer(&self, old: [u64; 2], new: [u64; 2]) {
        let mut dates = self.0.lock();
        for kind in [Kind::Modified, Kind::Changed, Kind::Created] {
            if let Some((_, date)) = dates.remove(&(original(old), kind)) {
                dates.insert((original(new), kind), (None, date));
            }
        }
    }

    /// Returns the time that a program sees for a real one.
    pub fn translate(&self, (inode, kind): Key, real: Duration, now: Duration) -> Duration {
        let real = original_time(inode, kind as usize, real);
        if !is_recent(real) {
            return real;
        }
        let mut dates = self.0.lock();
        let (known, date) = dates.entry((original(inode), kind)).or_insert((None, now));
        if known.replace(real).is_some_and(|known| known != real) {
            *date = now;
        }
        *date
    }
}

/// Returns whether a real timestamp falls within the lifetime of this process.
pub(crate) fn is_recent(real: Duration) -> bool {
    (*BEGINNING..=real_date()).contains(&real)
}

fn real_date() -> Duration {
    clock_gettime(ClockId::Realtime).try_into().unwrap_or_default()
}
