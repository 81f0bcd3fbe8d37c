//! Reports how the threads that a process starts and joins use real files.
//!
//! Such a thread runs beside the run's own, so it only takes notes. They count when its process joins it.

use std::cell::{OnceCell, RefCell};
use std::path::PathBuf;
use std::sync::Arc;

use harness_env::Lock;

use super::{FileCall, FileRead, footprint, with_system};
use crate::thread::role::{Role, role};

#[derive(PartialEq, Eq)]
pub(super) enum Use {
    Read,
    Write,
    Sync,
    /// With the old name.
    Rename(PathBuf),
}

/// The notes of a thread's children and their descendants.
#[derive(Clone, Default)]
pub(super) struct Uses(Arc<Lock<Vec<(Use, PathBuf)>>>);

thread_local! {
    static OF_PARENT: OnceCell<Uses> = const { OnceCell::new() };
    static OF_CHILDREN: RefCell<Option<Uses>> = const { RefCell::new(None) };
}

/// Returns the notes that a new thread has to [`adopt`].
pub(super) fn of_new_thread() -> Uses {
    let inherited = OF_PARENT.with(|it| it.get().cloned());
    inherited
        .unwrap_or_else(|| OF_CHILDREN.with_borrow_mut(|it| it.get_or_insert_default().clone()))
}

pub(super) fn adopt(uses: Uses) {
    OF_PARENT.with(|it| _ = it.set(uses));
}

/// Does nothing in any other thread.
pub(super) fn note(how: Use, path: impl FnOnce() -> Option<PathBuf>) {
    if role() == Role::Joined
        && let Some(note) = path().map(|path| (how, path))
        && let Ok(Some(Uses(notes))) = OF_PARENT.try_with(|it| it.get().cloned())
    {
        let mut notes = notes.lock();
        if notes.last() != Some(&note) {
            notes.push(note);
        }
    }
}

pub(super) fn note_rename(names: impl FnOnce() -> [PathBuf; 2]) {
    if role() == Role::Joined {
        let [from, to] = names();
        note(Use::Rename(from), || Some(to));
    }
}

/// Passes the notes so far on, as calls of the current process.
pub(super) fn report() {
    let Some(uses) = OF_CHILDREN.with_borrow(Option::clone) else { return };
    let notes = std::mem::take(&mut *uses.0.lock());
    for (how, path) in notes {
        if matches!(how, Use::Write | Use::Rename(_)) {
            footprint::note_change(&path);
        }
        with_system(|system| match &how {
            Use::Read => system.on_file_read(&path, FileRead::Content),
            Use::Write => system.on_file_change(FileCall::Write, &path, false),
            Use::Sync => system.on_file_sync(&path),
            Use::Rename(from) => system.on_file_change(FileCall::Rename(from), &path, false),
        });
    }
}
