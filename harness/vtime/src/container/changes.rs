//! The files that containers have written to their root file system, outside of all mounts.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use harness_env::Lock;

use super::root::Root;

/// The directories that a boot empties.
const VOLATILE: [&str; 3] = ["/dev/shm", "/run", "/tmp"];
const VIRTUAL: [&str; 3] = ["/dev", "/proc", "/sys"];

/// Tells the paths of a root that are on no disk. Clones are the same.
#[derive(Clone, Default)]
pub(crate) struct Volatility {
    /// The directories that are on a disk although they are below a volatile one.
    kept: Arc<Lock<Vec<PathBuf>>>,
}

impl Volatility {
    pub fn covers(&self, path: &Path) -> bool {
        // An installed package has its bytecode already, so no fault could damage that.
        let is_bytecode = path.iter().any(|name| name == "__pycache__");
        let is_below = VOLATILE.iter().chain(&VIRTUAL).any(|top| path.starts_with(top));
        is_bytecode || (is_below && !self.kept.lock().iter().any(|kept| path.starts_with(kept)))
    }
}

impl Root {
    /// Lets a directory survive a reboot even if it is below `/tmp`, where a test may have its package.
    pub fn keep(&self, directory: &Path) {
        if self.volatility.covers(directory) && !VOLATILE.map(Path::new).contains(&directory) {
            self.volatility.kept.lock().push(directory.to_owned());
        }
    }

    /// Empties the directories that do not survive a reboot.
    pub fn reboot(&self) {
        VOLATILE.iter().for_each(|directory| self.empty(Path::new(directory)));
    }

    /// Empties a folder from [`Root::add_empty`].
    pub fn clear(&self, path: &Path) {
        self.empty(path);
    }

    /// Removes what containers have written to a directory, apart from what is [kept](Self::keep).
    pub(super) fn empty(&self, directory: &Path) {
        let kept = self.volatility.kept.lock().clone();
        let entries = self.own_place(directory).and_then(fs::read_dir);
        for entry in entries.into_iter().flatten().flatten() {
            let path = directory.join(entry.file_name());
            if !kept.iter().any(|kept| kept.starts_with(&path)) {
                _ = fs::remove_file(entry.path()).or_else(|_| fs::remove_dir_all(entry.path()));
            } else if !kept.contains(&path) {
                self.empty(&path);
            }
        }
    }

    /// Returns the paths that a container can write, each with the part of the root's folder that takes the writes.
    pub(crate) fn upper_layers(&self) -> Vec<(PathBuf, PathBuf)> {
        let folder = self.store.path(&self.name);
        let upper = |(top, places): &(PathBuf, Vec<PathBuf>)| {
            Some((top.clone(), places[0].strip_prefix(&folder).ok()?.to_owned()))
        };
        self.layers.iter().filter_map(upper).collect()
    }
}
