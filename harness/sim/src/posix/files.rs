//! Tells the director how real files are used, and makes them behave as if a killed process were gone.
//!
//! Its destructors still run here, and tokio keeps its spawned tasks until the run ends. So its
//! changes to files are discarded, and its locks are released without closing its descriptors.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::os::fd::RawFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use super::ffi::{FileId, unlock};
use super::{FileCall, FileRead, Result, file_times, footprint, joined, kept, with_system};
use crate::fabric::kernels;
use crate::model::ids::ProcessId;
use crate::state::current;
use crate::state::io_events::{self, Edit, Operation};
use crate::thread::handoff::on_run_thread;
use crate::thread::role::{Role, is_inside, role, unsimulated};

/// How the `tempfile` crate names its files and directories.
pub(super) const TEMPORARY_PREFIX: &[u8] = b".tmp";

struct OpenFile {
    process: ProcessId,
    id: FileId,
    is_released: bool,
}

thread_local! {
    /// The file that was last opened under each descriptor. It may have been closed since.
    static OPENED: RefCell<BTreeMap<RawFd, OpenFile>> = const { RefCell::new(BTreeMap::new()) };
    /// The number of changes that async code has made in the current poll.
    static CHANGES_IN_POLL: Cell<u32> = const { Cell::new(0) };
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

/// Follows files that have been replaced under their descriptors.
pub(super) fn replace(replaced: &BTreeMap<FileId, FileId>) {
    OPENED.with_borrow_mut(|opened| {
        opened
            .values_mut()
            .for_each(|file| file.id = replaced.get(&file.id).copied().unwrap_or(file.id));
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

pub(super) fn end_poll() {
    CHANGES_IN_POLL.set(0);
}

/// Returns the present path of a descriptor.
pub(super) fn path_of(fd: RawFd) -> Option<PathBuf> {
    unsimulated(|| std::fs::read_link(format!("/proc/self/fd/{fd}")).ok())
}

pub(super) fn announce_write(fd: RawFd) {
    let Some(id) = FileId::of(fd) else { return };
    file_times::note_change(id);
    let is_known = |opened: &BTreeMap<_, OpenFile>| opened.get(&fd).is_some_and(|it| it.id == id);
    if on_run_thread(|| OPENED.with_borrow(is_known))
        && let Some(path) = path_of(fd)
    {
        announce_change(FileCall::Write, &path);
    } else if let Some(path) = path_of_regular(fd) {
        footprint::note_write(id, &path);
        // Pins do not count the writes through a descriptor that the test has opened.
        if !discards_change() {
            with_system(|system| system.on_file_change(FileCall::Write, &path, false));
        }
    }
}

/// Reports a read through a descriptor that the caller has not opened itself.
pub(super) fn announce_read(fd: RawFd) {
    let is_own = || {
        let owner = OPENED.with_borrow(|opened| opened.get(&fd).map(|it| it.process));
        owner.is_some() && owner == current::process()
    };
    if role() == Role::Joined {
        joined::note(joined::Use::Read, || path_of_regular(fd));
    } else if is_inside()
        && !on_run_thread(is_own)
        && let Some(path) = path_of_regular(fd)
    {
        with_system(|system| system.on_file_read(&path, FileRead::Content));
    }
}

pub(super) fn path_of_regular(fd: RawFd) -> Option<PathBuf> {
    FileId::is_regular(fd).then(|| path_of(fd))?
}

/// Lets the director inject a fault before a change.
pub(super) fn announce_change(call: FileCall<'_>, path: &Path) {
    let is_async = role() == Role::Run;
    let is_made = on_run_thread(|| {
        let Some(process) = current::process().filter(|_| !current::is_dead()) else {
            return false;
        };
        let edit = match call {
            FileCall::Write => Edit::Write,
            FileCall::Rename(_) => Edit::Rename,
            _ => Edit::Name,
        };
        io_events::report(process, Operation::FileChange(edit), || Some(path.to_owned()));
        !current::is_dead()
    });
    if is_made {
        let follows_another = is_async && CHANGES_IN_POLL.replace(CHANGES_IN_POLL.get() + 1) > 0;
        with_system(|system| system.on_file_change(call, path, follows_another));
    }
}

/// Returns whether a change must only seem to succeed, because its process is dead.
pub(super) fn discards_change() -> bool {
    is_inside() && on_run_thread(current::is_dead)
}

/// Like [`discards_change`], but still removes a temporary file after the run.
pub(super) fn discards_removal(path: &Path) -> bool {
    if kept::is_top(path) {
        return true;
    }
    let is_discarded = discards_change();
    let name = path.file_name().unwrap_or_default().as_bytes();
    if is_discarded && path.is_absolute() && name.starts_with(TEMPORARY_PREFIX) {
        on_run_thread(|| LEFT_BEHIND.with_borrow_mut(|paths| paths.push(path.to_owned())));
    }
    is_discarded
}

/// Replaces a process's `fsync`. No fault damages real files, so waiting for the disk gains nothing.
pub(super) fn sync(fd: RawFd) -> Option<Result<()>> {
    joined::note(joined::Use::Sync, || path_of(fd));
    let process = is_inside().then(|| on_run_thread(current::process))??;
    if !discards_change() {
        let path = path_of(fd);
        path.as_ref().inspect(|path| _ = with_system(|system| system.on_file_sync(path)));
        on_run_thread(|| io_events::report(process, Operation::Sync, || path));
    }
    Some(Ok(()))
}

pub(super) fn clean_up() {
    file_times::forget();
    footprint::forget();
    // An unfinished job never closes its files.
    OPENED.take().into_iter().for_each(|(fd, mut file)| file.release(fd));
    for path in LEFT_BEHIND.take() {
        _ = std::fs::remove_file(&path).or_else(|_| std::fs::remove_dir_all(&path));
    }
}
