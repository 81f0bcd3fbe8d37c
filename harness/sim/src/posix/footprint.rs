//! Knows what a run leaves on the real disk.
//!
//! A run that starts from a snapshot skips the code that would give it fresh files, or new names for them. So it could
//! see the files of an earlier run where a run from the start would not.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::ffi::FileId;
use crate::thread::handoff::on_run_thread;
use crate::thread::role::is_inside;

const HELPERS: &str = "the test has started a command or a thread, which can change real files";

#[derive(Default)]
struct Footprint {
    /// The files and directories that the run has made, and not removed.
    created: BTreeSet<PathBuf>,
    /// The older ones that it may have changed.
    changed: BTreeSet<PathBuf>,
    /// The files that it has opened, whose paths it has therefore given.
    opened: BTreeSet<FileId>,
    /// Whether the test has started something whose calls we do not see.
    has_helpers: bool,
}

thread_local! {
    static FOOTPRINT: RefCell<Footprint> = RefCell::default();
}

fn update(f: impl FnOnce(&mut Footprint) + Send) {
    on_run_thread(|| FOOTPRINT.with_borrow_mut(f));
}

impl Footprint {
    fn change(&mut self, path: &Path) {
        if !path.ancestors().any(|it| self.created.contains(it)) {
            self.changed.insert(path.to_owned());
        }
    }

    fn remove(&mut self, path: &Path) {
        self.change(path);
        self.created.retain(|it| !it.starts_with(path));
    }
}

pub(super) fn note_creation(path: &Path) {
    update(|it| _ = it.created.insert(path.to_owned()));
}

pub(super) fn note_change(path: &Path) {
    update(|it| it.change(path));
}

pub(super) fn note_open(file: FileId) {
    update(|it| _ = it.opened.insert(file));
}

/// `path` is the kernel's name for the descriptor.
pub(super) fn note_write(file: FileId, path: &Path) {
    update(|it| {
        if !it.opened.contains(&file) {
            it.change(path);
        }
    });
}

pub(super) fn note_removal(path: &Path) {
    update(|it| it.remove(path));
}

pub(super) fn note_rename(from: &Path, to: &Path) {
    update(|it| {
        it.remove(from);
        it.change(to);
    });
}

/// Notes a new process or thread, unless it is one of a simulated process. That has to [join](super::joined) it.
pub(super) fn note_helper() {
    if is_inside() {
        update(|it| it.has_helpers |= crate::state::current::process().is_none());
    }
}

pub(super) fn created() -> Vec<PathBuf> {
    FOOTPRINT.with_borrow(|it| it.created.iter().cloned().collect())
}

/// Says what the current run may leave to a later one. `is_cleaned` selects the paths that its owner takes care of.
pub fn describe(is_cleaned: impl Fn(&Path) -> bool) -> Option<String> {
    FOOTPRINT.with_borrow(|Footprint { created, changed, has_helpers, .. }| {
        let is_device = |path: &Path| path.starts_with("/dev") && !path.starts_with("/dev/shm");
        let left = created.iter().chain(changed).find(|it| {
            it.is_absolute() && !is_device(it) && !is_cleaned(it) && !super::kept::contains(it)
        });
        let left =
            left.map(|path| format!("the test or a host changes the real file {}", path.display()));
        left.or(has_helpers.then(|| HELPERS.to_owned()))
    })
}

pub(super) fn forget() {
    FOOTPRINT.take();
}
