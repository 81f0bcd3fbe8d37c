//! The lock of a data directory. All access to a member's files begins here, so two members never
//! share a directory, whether they run in one process or in two.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use harness_env::Disk;
use harness_env::disk::PathLock;

use super::{Error, at};

/// The file that 761d643 locks instead of the directory.
const FORMER_LOCK: &str = "lock";

/// A data directory, locked until its last clone is dropped.
#[derive(Clone)]
pub(crate) struct Directory {
    pub disk: Arc<dyn Disk>,
    pub path: PathBuf,
    locks: Vec<Arc<PathLock>>,
}

impl Directory {
    /// Locks the directory itself, so that a directory that is refused later stays unchanged.
    pub async fn lock(disk: Arc<dyn Disk>, path: &Path) -> Result<Directory, Error> {
        let mut directory = Directory { disk, path: path.into(), locks: Vec::new() };
        directory.add_lock(path).await?;
        Ok(directory)
    }

    /// Also excludes a running member of 761d643.
    pub(super) async fn lock_as_format_1(&mut self) -> Result<(), Error> {
        if super::list(&*self.disk, &self.path).await?.contains(&FORMER_LOCK.into()) {
            self.add_lock(&self.path.join(FORMER_LOCK)).await?;
        }
        Ok(())
    }

    async fn add_lock(&mut self, path: &Path) -> Result<(), Error> {
        let lock = self.disk.lock(path).await.map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => Error::Locked { path: self.path.clone() },
            _ => at(path)(error),
        })?;
        self.locks.push(Arc::new(lock));
        Ok(())
    }
}
