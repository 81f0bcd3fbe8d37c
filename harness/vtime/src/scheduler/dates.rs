//! The times of files, and the free space of file systems.
//!
//! The kernel gives a file the real time of each change. We replace each such time, in the result of `stat`, by the
//! virtual time at which we have first seen it. Times from before this process began, and those that a program has
//! set, stay as they are.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use harness_env::Lock;
use rustix::fs::{AtFlags, Stat};
use rustix::io::Errno;
use rustix::time::{ClockId, clock_gettime};

use super::Scheduler;
use crate::calls::Call;
use crate::task::age_of_this_process;

/// The size of each file system that a program can write, and its free part, in bytes.
const DISK: u64 = 100 << 30;
const FREE_DISK: u64 = 80 << 30;
const INODES: u64 = 1 << 22;

/// The real time at which this process began, or a little earlier.
static BEGINNING: LazyLock<Duration> =
    LazyLock::new(|| real_date().saturating_sub(age_of_this_process()));

/// The times of a file. Reads change none of them, as with `noatime`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Modified,
    Changed,
    Created,
}

/// The device, the inode and one of its times.
type Key = ([u64; 2], Kind);

/// The virtual times of the files of a run, each with the real one that it replaces. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Dates(Arc<Lock<BTreeMap<Key, (Option<Duration>, Duration)>>>);

impl Dates {
    /// Returns the time that a program sees for a real one.
    fn translate(&self, key: Key, real: Duration, now: Duration) -> Duration {
        if real < *BEGINNING || real > real_date() {
            return real;
        }
        let mut dates = self.0.lock();
        let (known, date) = dates.entry(key).or_insert((None, now));
        if known.replace(real).is_some_and(|known| known != real) {
            *date = now;
        }
        *date
    }
}

fn real_date() -> Duration {
    clock_gettime(ClockId::Realtime).try_into().unwrap_or_default()
}

impl Scheduler {
    /// Notes that a file is about to be written.
    pub(super) fn note_write(&self, file: &Stat) {
        let (mut dates, inode, now) =
            (self.settings.shared.dates.0.lock(), [file.st_dev, file.st_ino], self.clock.wall);
        dates.extend([Kind::Modified, Kind::Changed].map(|kind| ((inode, kind), (None, now))));
        dates.entry((inode, Kind::Created)).or_insert((None, now));
    }

    /// Notes the files that a call is about to create, remove, rename or touch.
    pub(super) fn note_change(
        &mut self,
        index: usize,
        call: Call,
        [first, second, third, fourth, ..]: [u64; 6],
    ) {
        use Call::*;
        let (here, at) =
            (|path| Some((libc::AT_FDCWD, path)), |folder: u64, path| Some((folder as i32, path)));
        let changes = |flags: u64| flags as i32 & (libc::O_CREAT | libc::O_TRUNC) != 0;
        let names = match call {
            open if changes(second) => [here(first), None],
            openat if changes(third) => [at(first, second), None],
            utimensat if second == 0 => {
                let file = self.process(index).descriptor(first as i32).and_then(rustix::fs::fstat);
                return file.iter().for_each(|file| self.note_write(file));
            }
            creat | truncate | mkdir | unlink | rmdir => [here(first), None],
            mkdirat | unlinkat | utimensat => [at(first, second), None],
            rename | link => [here(first), here(second)],
            renameat | renameat2 | linkat => [at(first, second), at(third, fourth)],
            _ => return,
        };
        let task = &self.threads[index].task;
        let folder_and_name = |(folder, address)| {
            let path = task.absolute(folder, &self.process(index).read_path(address).ok()?)?;
            Some((task.look_up(path.parent()?)?, PathBuf::from(path.file_name()?)))
        };
        self.changes = names.into_iter().flatten().filter_map(folder_and_name).collect();
    }

    /// Looks at the files that the last call has changed, before the clock moves.
    pub(super) fn observe_changes(&mut self) {
        for (folder, name) in std::mem::take(&mut self.changes) {
            let files =
                [rustix::fs::fstat(&folder), rustix::fs::statat(&folder, name, AtFlags::empty())];
            for file in files.into_iter().flatten() {
                let times = [
                    (Kind::Modified, file.st_mtime, file.st_mtime_nsec),
                    (Kind::Changed, file.st_ctime, file.st_ctime_nsec),
                ];
                for (kind, seconds, nanos) in times {
                    let real = Duration::new(seconds as u64, nanos as u32);
                    self.settings.shared.dates.translate(
                        ([file.st_dev, file.st_ino], kind),
                        real,
                        self.clock.wall,
                    );
                }
            }
        }
    }

    /// Replaces the real inputs in the result of a call that [describes a file](Call::describes_file).
    pub(super) fn revise_description(
        &self,
        index: usize,
        call: Call,
        arguments: [u64; 6],
    ) -> Result<(), Errno> {
        let process = self.process(index);
        match call {
            Call::statfs | Call::fstatfs => {
                let mut words: [u64; 8] = process.read_words(arguments[1])?;
                // The type and the size of a block come first, and the identity last. /proc has no blocks.
                if let [_, block @ (1..), (1..), ..] = words {
                    words[2..7].copy_from_slice(&[
                        DISK / block,
                        FREE_DISK / block,
                        FREE_DISK / block,
                        INODES,
                        INODES / 2,
                    ]);
                }
                words[7] = 0;
                process.write_words(arguments[1], words)
            }
            Call::statx => {
                let mut words: [u64; 18] = process.read_words(arguments[4])?;
                let device = rustix::fs::makedev(words[17] as u32, (words[17] >> 32) as u32);
                let places = [(14, Kind::Modified), (12, Kind::Changed), (10, Kind::Created)];
                let has_changed = self.revise_times([device, words[4]], &mut words, &places, 8);
                if has_changed { process.write_words(arguments[4], words) } else { Ok(()) }
            }
            _ => {
                let address = arguments[if call == Call::newfstatat { 2 } else { 1 }];
                let mut words: [u64; 15] = process.read_words(address)?;
                let places = [(11, Kind::Modified), (13, Kind::Changed)];
                let has_changed = self.revise_times([words[0], words[1]], &mut words, &places, 9);
                if has_changed { process.write_words(address, words) } else { Ok(()) }
            }
        }
    }

    /// Replaces the times at some places of a structure, of which the first is that of the last modification, and the
    /// time of the last access. Returns whether any has changed.
    fn revise_times(
        &self,
        inode: [u64; 2],
        words: &mut [u64],
        places: &[(usize, Kind)],
        access: usize,
    ) -> bool {
        let (before, modified) = (words.to_vec(), places[0].0);
        let time = |place: usize| {
            Duration::new(
                before[place].min(u32::MAX.into()),
                before[place + 1] as u32 % 1_000_000_000,
            )
        };
        for &(place, kind) in places {
            let date =
                self.settings.shared.dates.translate((inode, kind), time(place), self.clock.wall);
            if date != time(place) {
                [words[place], words[place + 1]] = [date.as_secs(), date.subsec_nanos().into()];
            }
        }
        // Linux changes this time once a day, also for a file that is older than the run.
        let recently = BEGINNING.saturating_sub(Duration::from_secs(24 * 3600));
        if (recently..=real_date()).contains(&time(access)) {
            words.copy_within(modified..modified + 2, access);
        }
        before != words
    }
}
