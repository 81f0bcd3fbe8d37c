//! Tracks a run's temporary files, so that a snapshot can restore them after each warm run.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use super::ffi::FileId;
use super::files::TEMPORARY_PREFIX;
use super::{file_times, files, footprint};
use crate::thread::handoff::on_run_thread;

thread_local! {
    /// Set in a copy.
    static TOPS: RefCell<Vec<PathBuf>> = const { RefCell::new(Vec::new()) };
}

/// Files and directories with all that is in them.
pub struct Kept {
    tops: Vec<PathBuf>,
    /// As they were in the original.
    files: Vec<(PathBuf, FileId)>,
}

/// Returns the files and directories with a random name that the current run has made, without those within them.
pub fn temporary_files() -> Vec<PathBuf> {
    let is_temporary = |path: &Path| {
        path.file_name().is_some_and(|it| it.as_bytes().starts_with(TEMPORARY_PREFIX))
    };
    let mut tops = footprint::created();
    tops.retain(|path| {
        is_temporary(path) && !path.ancestors().skip(1).any(is_temporary) && path.exists()
    });
    tops
}

impl Kept {
    /// Lists the present files.
    pub fn new(tops: Vec<PathBuf>) -> Self {
        let (mut paths, mut files) = (tops.clone(), Vec::new());
        while let Some(path) = paths.pop() {
            let entries =
                (!path.is_symlink()).then(|| path.read_dir()).into_iter().flatten().flatten();
            paths.extend(entries.flatten().map(|entry| entry.path()));
            files.extend(FileId::at(&path).map(|id| (path, id)));
        }
        Kept { tops, files }
    }

    /// In a copy: lets the run take the restored files for the original ones.
    pub fn adopt(self) {
        let replaced = self.files.iter().filter_map(|(path, old)| Some((*old, FileId::at(path)?)));
        let replaced = BTreeMap::from_iter(replaced);
        file_times::replace(&replaced);
        files::replace(&replaced);
        TOPS.set(self.tops);
    }
}

/// Returns whether a copy must only seem to remove a path. A run beside it could take the free name.
pub(super) fn is_top(path: &Path) -> bool {
    on_run_thread(|| TOPS.with_borrow(|tops| tops.iter().any(|top| top == path)))
}

pub(super) fn contains(path: &Path) -> bool {
    TOPS.with_borrow(|tops| tops.iter().any(|top| path.starts_with(top)))
}
