//! The files that containers have written to their root file system, outside of all mounts.

use std::fs;
use std::path::{Path, PathBuf};

use super::base::{TIME_ZONE, UTC};
use super::root::Root;
use crate::disk::walk;

/// The directories that a boot empties.
const VOLATILE: [&str; 3] = ["/dev/shm", "/run", "/tmp"];

impl Root {
    /// Empties the directories that do not survive a reboot.
    pub fn reboot(&self) {
        VOLATILE.iter().for_each(|directory| self.empty(Path::new(directory)));
    }

    /// Removes what containers have written to a directory.
    pub(super) fn empty(&self, directory: &Path) {
        let entries = self.own_place(directory).and_then(fs::read_dir);
        for entry in entries.into_iter().flatten().flatten() {
            _ = fs::remove_file(entry.path()).or_else(|_| fs::remove_dir_all(entry.path()));
        }
    }

    /// Returns the first path of a file that a container has written outside of its mounts.
    pub fn written_file(&self) -> Option<PathBuf> {
        let mut written = Vec::new();
        for (top, places) in &self.layers {
            let upper = &places[0];
            if upper.starts_with(self.store.path("")) {
                walk(upper, &mut |path, found| {
                    // Mount points are empty.
                    if found.is_file() && found.len() > 0 {
                        written.extend(path.strip_prefix(upper).map(|rest| top.join(rest)));
                    }
                });
            }
        }
        written.into_iter().filter(|path| !self.is_default_time_zone(path)).min()
    }

    /// The base puts this file into the upper layer, so it looks as if a container had written it.
    fn is_default_time_zone(&self, path: &Path) -> bool {
        path == Path::new(TIME_ZONE)
            && self.own_place(path).and_then(fs::read_to_string).is_ok_and(|text| text == UTC)
    }
}
