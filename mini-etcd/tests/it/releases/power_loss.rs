//! A power loss before each disk operation of a migration.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicIsize, Ordering};

use anatomy_proto::raftpb::Entry;
use async_trait::async_trait;
use harness_env::disk::Open;
use harness_env::{Disk, Env, File, Lock};
use harness_sim::{Config, Exit, MachineSpec, World};
use mini_etcd::defects::Defects;
use mini_etcd::storage::{Error, Opened, Storage};

use super::{files, install};

/// A disk or a file whose calls fail after a number of calls.
struct Fused<T: ?Sized>(Arc<T>, Arc<AtomicIsize>);

impl<T: ?Sized> Fused<T> {
    fn next(&self) -> io::Result<&T> {
        let is_left = self.1.fetch_sub(1, Ordering::Relaxed) > 0;
        is_left.then_some(&*self.0).ok_or_else(|| io::Error::other("no power"))
    }
}

#[async_trait]
impl Disk for Fused<dyn Disk> {
    async fn open(&self, path: &Path, how: Open) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(Fused(self.next()?.open(path, how).await?, self.1.clone())))
    }
    async fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.next()?.create_dir_all(path).await
    }
    async fn list(&self, path: &Path) -> io::Result<Vec<PathBuf>> {
        self.next()?.list(path).await
    }
    async fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.next()?.rename(from, to).await
    }
    async fn remove(&self, path: &Path) -> io::Result<()> {
        self.next()?.remove(path).await
    }
    async fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.next()?.sync_dir(path).await
    }
}

#[async_trait]
impl File for Fused<dyn File> {
    async fn read_at(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        self.next()?.read_at(offset, len).await
    }
    async fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.next()?.write_at(offset, bytes).await
    }
    async fn set_len(&self, len: u64) -> io::Result<()> {
        self.next()?.set_len(len).await
    }
    async fn len(&self) -> io::Result<u64> {
        self.next()?.len().await
    }
    async fn sync(&self) -> io::Result<()> {
        self.next()?.sync().await
    }
}

/// Opens the directory and appends an entry, which migrates it. Returns what it had.
async fn migrate(disk: Arc<dyn Disk>) -> Result<Opened, Error> {
    let opened = Storage::open(disk, Path::new("m1"), Defects::default()).await?;
    let (mut storage, opened) = opened.expect("a log");
    let last = opened.entries.last().expect("entries after the snapshot");
    let entry = Entry { index: last.index + 1, term: last.term, ..Entry::default() };
    storage.wal.save(None, &[entry], true).await?;
    Ok(opened)
}

/// Migrates with power for so many disk operations.
async fn attempt(world: &World, operations: isize) -> Result<Opened, Error> {
    let result = Arc::new(Lock::new(None));
    let slot = result.clone();
    let process = world.start("etcd", "etcd", move |env: Env| async move {
        let migrated = migrate(Arc::new(Fused(env.disk(), Arc::new(operations.into())))).await;
        *slot.lock() = Some(migrated);
        Ok(())
    });
    assert_eq!(process.exited().await, Exit::Returned(Ok(())));
    world.power_off("etcd");
    world.power_on("etcd");
    result.lock().take().expect("it has returned")
}

/// Returns whether the first attempt ended, and what the next two starts found.
fn run(seed: u64, operations: isize) -> (bool, [Opened; 2]) {
    let files = files("761d643", "m1");
    let config = Config::new(seed).machine(MachineSpec::new("etcd"));
    let report = harness_sim::run(config, move |world| async move {
        let installing = world.start("etcd", "etcd", |env| async move {
            install(&*env.disk(), files).await;
            Ok(())
        });
        installing.exited().await;
        let is_done = attempt(&world, operations).await.is_ok();
        let second = attempt(&world, isize::MAX).await.unwrap();
        (is_done, [second, attempt(&world, isize::MAX).await.unwrap()])
    });
    report.result
}

#[test]
fn power_loss_at_any_disk_operation_of_the_migration_loses_nothing() {
    let (_, [old, _]) = run(0, 0);
    assert!(old.snapshot.is_some() && !old.entries.is_empty());
    for operations in 0.. {
        let mut is_done = false;
        // The seed decides which writes survive without a sync.
        for seed in 0..6 {
            let found;
            (is_done, found) = run(seed, operations);
            for (later, new) in found.iter().enumerate() {
                let place = format!("seed {seed}, {operations} operations");
                assert!(new.identity == old.identity && new.state == old.state, "{place}");
                assert!(new.snapshot == old.snapshot, "{place}");
                assert!(new.entries.starts_with(&old.entries), "{place}");
                let acknowledged = usize::from(is_done) + later;
                assert!(new.entries.len() >= old.entries.len() + acknowledged, "{place}");
            }
        }
        if is_done {
            return assert!(operations > 20, "only {operations} operations");
        }
    }
}
