//! A disk on which a sync does nothing, for `--unsafe-no-fsync`.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use harness_env::disk::{Disk, File, Open, PathLock};
use tonic::async_trait;

struct Unsynced<T>(T);

pub(crate) fn disk(disk: Arc<dyn Disk>) -> Arc<dyn Disk> {
    Arc::new(Unsynced(disk))
}

#[async_trait]
impl Disk for Unsynced<Arc<dyn Disk>> {
    async fn open(&self, path: &Path, how: Open) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(Unsynced(self.0.open(path, how).await?)))
    }

    async fn sync_dir(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    async fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.0.create_dir_all(path).await
    }

    async fn list(&self, path: &Path) -> io::Result<Vec<PathBuf>> {
        self.0.list(path).await
    }

    async fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.0.rename(from, to).await
    }

    async fn remove(&self, path: &Path) -> io::Result<()> {
        self.0.remove(path).await
    }

    async fn lock(&self, path: &Path) -> io::Result<PathLock> {
        self.0.lock(path).await
    }

    async fn make_private(
        &self,
        dir: &Path,
        is_own: for<'a> fn(&'a OsStr) -> bool,
    ) -> io::Result<bool> {
        self.0.make_private(dir, is_own).await
    }
}

#[async_trait]
impl File for Unsynced<Arc<dyn File>> {
    async fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    async fn read_at(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        self.0.read_at(offset, len).await
    }

    async fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_at(offset, bytes).await
    }

    async fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len).await
    }

    async fn len(&self) -> io::Result<u64> {
        self.0.len().await
    }
}
