//! Makes real files behave as if a killed process were gone.
//!
//! Its destructors still run here, and tokio keeps its spawned tasks until the run ends. So its
//! changes to files are discarded, and its locks are released without closing its descriptors.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::os::fd::RawFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::Result;
use super::ffi::{FileId, unlock};
use crate::fabric::kernels;
use crate::model::ids::{MachineId, ProcessId};
use crate::state::{current, io_events, with_state};
use crate::thread::handoff::on_run_thread;
use crate::thread::role::{Role, is_inside, role};

/// How the `tempfile` crate names its files and directories.
const TEMPORARY_PREFIX: &[u8] = b".tmp";

/// The age at which Linux writes changes back without a sync.
const WRITEBACK: Duration = Duration::from_secs(30);

struct OpenFile {
    process: ProcessId,
    id: FileId,
    is_released: bool,
}

struct Change {
    process: ProcessId,
    at: Duration,
}

thread_local! {
    /// The file that was last opened under each descriptor. It may have been closed since.
    static OPENED: RefCell<BTreeMap<RawFd, OpenFile>> = const { RefCell::new(BTreeMap::new()) };
    /// The last unsynced change of each machine's files, and of its names (`None`).
    static UNSYNCED: RefCell<BTreeMap<(MachineId, Option<FileId>), Change>> = const { RefCell::new(BTreeMap::new()) };
    static LEFT_BEHIND: RefCell<Vec<PathBuf>> = const { RefCell::new(Vec::new()) };
}

/// Records that the caller owns a descriptor. Watching `flock` would not be enough, because crates
/// such as `fs4` lock through raw system calls.
pub(super) fn track(fd: RawFd) {
    on_run_thread(|| {
        OPENED.with_borrow_mut(|opened| match current::process().zip(FileId::of(fd)) {
            Some((process, id)) => opened.insert(fd, OpenFile { process, id, is_released: false }),
            None => opened.remove(&fd),
        })
    });
}

pub(super) fn release_locks(process: ProcessId) {
    OPENED.with_borrow_mut(|opened| {
        for (fd, file) in opened.iter_mut().filter(|(_, file)| file.process == process) {
            file.release(*fd);
        }
    });
}

impl OpenFile {
    fn release(&mut self, fd: RawFd) {
        if !std::mem::replace(&mut self.is_released, true) && self.is_open_as(fd) {
            unlock(fd);
        }
    }

    fn is_open_as(&self, fd: RawFd) -> bool {
        FileId::of(fd) == Some(self.id)
    }
}

/// Returns whether a dead process's spawned task is flushing a file, because the run has ended.
pub(super) fn is_late_flush(fd: RawFd) -> bool {
    let is_abandoned = |file: &OpenFile| file.is_released && file.is_open_as(fd);
    role() == Role::Run
        && !kernels::is_running()
        && OPENED.with_borrow(|opened| opened.get(&fd).is_some_and(is_abandoned))
}

/// Lets the director inject a fault before a change. `fd` is the descriptor that it goes through, if any.
pub(super) fn announce_change(fd: Option<RawFd>) {
    let is_file =
        |fd| OPENED.with_borrow(|opened| opened.get(&fd).is_some_and(|it| it.is_open_as(fd)));
    on_run_thread(|| {
        if let Some(process) = current::process().filter(|_| !current::is_dead())
            && fd.is_none_or(is_file)
        {
            io_events::report(process, io_events::Operation::FileChange);
            if let Some((machine, at)) = machine_and_time(process).filter(|_| !current::is_dead()) {
                let key = (machine, fd.and_then(FileId::of));
                UNSYNCED.with_borrow_mut(|changes| changes.insert(key, Change { process, at }));
            }
        }
    });
}

fn machine_and_time(process: ProcessId) -> Option<(MachineId, Duration)> {
    with_state(|state| (state.processes[process].machine, state.now()))
}

pub(crate) fn take_unsynced_writers(machine: MachineId, now: Duration) -> Vec<ProcessId> {
    let changes = UNSYNCED.with_borrow_mut(|changes| {
        let (own, others) =
            std::mem::take(changes).into_iter().partition(|((owner, _), _)| *owner == machine);
        *changes = others;
        own.into_values()
    });
    changes.filter(|change| change.at + WRITEBACK > now).map(|change| change.process).collect()
}

/// Returns whether a change must only seem to succeed, because its process is dead.
pub(super) fn discards_change() -> bool {
    is_inside() && on_run_thread(current::is_dead)
}

/// Like [`discards_change`], but still removes a temporary file after the run.
pub(super) fn discards_removal(path: &Path) -> bool {
    let is_discarded = discards_change();
    let name = path.file_name().unwrap_or_default().as_bytes();
    if is_discarded && path.is_absolute() && name.starts_with(TEMPORARY_PREFIX) {
        on_run_thread(|| LEFT_BEHIND.with_borrow_mut(|paths| paths.push(path.to_owned())));
    }
    is_discarded
}

/// Replaces a process's `fsync`. No fault damages real files, so waiting for the disk gains nothing.
pub(super) fn sync(fd: RawFd) -> Option<Result<()>> {
    let process = is_inside().then(|| on_run_thread(current::process))??;
    if !discards_change() {
        on_run_thread(|| {
            if let Some((machine, _)) = machine_and_time(process) {
                UNSYNCED.with_borrow_mut(|changes| {
                    changes.remove(&(machine, FileId::of(fd)));
                    changes.remove(&(machine, None));
                });
            }
            io_events::report(process, io_events::Operation::Sync);
        });
    }
    Some(Ok(()))
}

pub(super) fn clean_up() {
    // An unfinished job never closes its files.
    OPENED.take().into_iter().for_each(|(fd, mut file)| file.release(fd));
    for path in LEFT_BEHIND.take() {
        _ = std::fs::remove_file(&path).or_else(|_| std::fs::remove_dir_all(&path));
    }
}
