//! Implements [`Disk`] with `turmoil-fs`.
//!
//! Writes go to the page cache, and `sync` makes them durable. A power loss keeps durable data and
//! can tear other writes. A failed sync [loses](super::unsynced) its data.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use harness_env::disk::{Disk, File, Open};
use turmoil_fs::shim::std::fs;

use crate::model::ids::MachineId;
use crate::model::unsynced::{Description, Unsynced};
use crate::state::current::{self, is_driving};
use crate::state::io_events::{self, Operation, stop_if_interrupted};
use crate::state::with_state;

/// The kinds of calls, which faults treat differently.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Call {
    Read,
    Grow,
    Sync,
}

pub(crate) struct SimDisk {
    machine: MachineId,
    root: PathBuf,
}

impl SimDisk {
    /// Returns the directory of `process` on the machine's disk.
    pub fn new(machine: MachineId, process: &str) -> Self {
        SimDisk { machine, root: Path::new("/").join(process) }
    }

    fn path(&self, path: &Path) -> PathBuf {
        self.root.join(path.trim_prefix("/"))
    }

    /// Calls `f` with the names that a rename or a removal has freed, but not yet durably.
    ///
    /// `turmoil-fs` 0.1.0 identifies files by name, and takes a new file with such a name for the
    /// old one. The rename or removal is therefore synced before the name is used again. A real
    /// disk may also sync at any time.
    fn freed_names<T: Default>(&self, f: impl FnOnce(&mut BTreeSet<PathBuf>) -> T) -> T {
        with_state(|state| f(&mut state.machines[self.machine].freed_names)).unwrap_or_default()
    }

    fn unsynced<T: Default>(&self, f: impl FnOnce(&mut BTreeMap<PathBuf, Unsynced>) -> T) -> T {
        with_state(|state| f(&mut state.machines[self.machine].unsynced)).unwrap_or_default()
    }

    fn sync(&self, dir: &Path) -> io::Result<()> {
        fs::sync_dir(dir)?;
        self.freed_names(|names| names.retain(|name| name.parent() != Some(dir)));
        Ok(())
    }
}

/// Records that a disk fault has failed a call of the current process.
pub fn note_disk_error() {
    with_state(|state| {
        let now = state.now();
        if let Some(process) = current::process().and_then(|it| state.process_mut(it)) {
            process.last_disk_error = Some(now);
        }
    });
}

/// Returns whether the disk is full, but `check` says that a call needs no more space on it.
fn fits_on_full_disk(machine: MachineId, check: impl FnOnce() -> bool) -> bool {
    let full_disk = with_state(|state| {
        let machine = &state.machines[machine];
        machine.disk_faults.full.map(|_| machine.fs.clone())
    });
    full_disk.flatten().is_some_and(|disk| {
        let _entered = disk.enter();
        check()
    })
}

/// Applies the faults and the latency of the disk, then calls `f` on its files.
async fn call<T>(
    machine: MachineId,
    kind: Call,
    f: impl FnOnce() -> io::Result<T>,
) -> io::Result<T> {
    stop_if_interrupted().await;
    let latency = with_state(|state| {
        state.machines[machine].last_disk_use = Some(state.now());
        let faults = state.machines[machine].disk_faults.clone();
        if let Some(fault) = faults.failing {
            state.count_effects(fault, 1);
            return Err(io::Error::from_raw_os_error(libc::EIO));
        }
        if let Some(fault) = faults.full
            && kind == Call::Grow
        {
            state.count_effects(fault, 1);
            return Err(io::Error::from(io::ErrorKind::StorageFull));
        }
        let mut latency =
            if kind == Call::Sync { state.machines[machine].fsync } else { Duration::ZERO };
        if let Some((fault, by)) = faults.slow
            && kind != Call::Grow
        {
            state.count_effects(fault, 1);
            latency += by;
        }
        Ok(latency)
    });
    if let Some(Err(_)) = latency {
        note_disk_error();
    }
    let latency = latency.unwrap_or_else(|| Err(io::Error::other("the run is over")))?;
    if !latency.is_zero() {
        tokio::time::sleep(latency).await;
    }
    let disk = with_state(|state| {
        let now = state.now();
        let disk = state.machines[machine].fs.clone();
        disk.set_now(now);
        disk
    });
    let disk = disk.ok_or_else(|| io::Error::other("the run is over"))?;
    let entered = disk.enter();
    let result = f();
    drop(entered);
    result
}

/// Executes a sync, and reports its start and its end.
async fn sync(
    machine: MachineId,
    name: &Path,
    f: impl FnOnce() -> io::Result<()>,
) -> io::Result<()> {
    // The driver of a real program reports a sync itself, once the real files are durable.
    let process = current::process().filter(|_| !is_driving());
    let report = |operation| {
        process.inspect(|process| io_events::report_sync(*process, operation, || name.to_owned()));
    };
    stop_if_interrupted().await;
    report(Operation::SyncStart);
    let result = call(machine, Call::Sync, || Ok(f())).await?;
    if process.is_some() {
        report(Operation::Sync);
        stop_if_interrupted().await;
    }
    result
}

#[async_trait]
impl Disk for SimDisk {
    async fn open(&self, path: &Path, how: Open) -> io::Result<Arc<dyn File>> {
        let (name, path) = (path.to_owned(), self.path(path));
        let exists = how == Open::Existing
            || fits_on_full_disk(self.machine, || fs::metadata(&path).is_ok());
        let kind = if exists { Call::Read } else { Call::Grow };
        let file = call(self.machine, kind, || {
            if how != Open::Existing && self.freed_names(|names| names.contains(&path)) {
                self.sync(path.parent().unwrap_or(&self.root))?;
            }
            fs::OpenOptions::new()
                .read(true)
                .write(true)
                .create(how != Open::Existing)
                .truncate(how == Open::Truncate)
                .open(&path)
        })
        .await?;
        let unsynced = self.unsynced(|all| all.entry(path).or_default().clone()).open();
        if how == Open::Truncate {
            unsynced.truncate(0);
        }
        Ok(Arc::new(SimFile { machine: self.machine, name, file, unsynced }))
    }

    async fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        let path = self.path(path);
        let exists = fits_on_full_disk(self.machine, || fs::metadata(&path).is_ok());
        call(self.machine, if exists { Call::Read } else { Call::Grow }, || {
            fs::create_dir_all(&path)?;
            // Programs sync only the directory that they create. On a real machine its parents
            // already exist and are durable.
            for dir in path.ancestors() {
                self.sync(dir)?;
            }
            Ok(())
        })
        .await
    }

    async fn list(&self, path: &Path) -> io::Result<Vec<PathBuf>> {
        let path = self.path(path);
        call(self.machine, Call::Read, || {
            let mut names = Vec::new();
            for entry in fs::read_dir(&path)? {
                names.push(PathBuf::from(entry?.file_name()));
            }
            names.sort();
            Ok(names)
        })
        .await
    }

    async fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let (from, to) = (self.path(from), self.path(to));
        call(self.machine, Call::Grow, || {
            fs::rename(&from, &to)?;
            self.unsynced(|all| {
                let moved = all.remove(&from).unwrap_or_default();
                all.insert(to, moved)
            });
            self.freed_names(|names| names.insert(from));
            Ok(())
        })
        .await
    }

    async fn remove(&self, path: &Path) -> io::Result<()> {
        let path = self.path(path);
        call(self.machine, Call::Read, || {
            fs::remove_file(&path)?;
            self.unsynced(|all| all.remove(&path));
            self.freed_names(|names| names.insert(path));
            Ok(())
        })
        .await
    }

    async fn sync_dir(&self, path: &Path) -> io::Result<()> {
        sync(self.machine, path, || self.sync(&self.path(path))).await
    }
}

struct SimFile {
    machine: MachineId,
    /// The path at which it was opened.
    name: PathBuf,
    file: fs::File,
    unsynced: Description,
}

#[async_trait]
impl File for SimFile {
    async fn read_at(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        call(self.machine, Call::Read, || {
            let size = self.file.metadata()?.len();
            let mut bytes = vec![0; len.min(size.saturating_sub(offset) as usize)];
            let n = self.file.read_at(&mut bytes, offset)?;
            bytes.truncate(n);
            Ok(bytes)
        })
        .await
    }

    async fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        // The driver of a real program asks with an empty write whether there is space.
        let end = offset.saturating_add(bytes.len() as u64);
        let overwrites = fits_on_full_disk(self.machine, || {
            !bytes.is_empty() && self.file.metadata().is_ok_and(|file| end <= file.len())
        });
        let kind = if overwrites { Call::Read } else { Call::Grow };
        call(self.machine, kind, || {
            self.unsynced.save(&self.file, offset..end)?;
            self.file.write_all_at(bytes, offset)
        })
        .await
    }

    async fn set_len(&self, len: u64) -> io::Result<()> {
        let shrinks = fits_on_full_disk(self.machine, || {
            self.file.metadata().is_ok_and(|file| len <= file.len())
        });
        call(self.machine, if shrinks { Call::Read } else { Call::Grow }, || {
            self.unsynced.truncate(len);
            self.file.set_len(len)
        })
        .await
    }

    async fn len(&self) -> io::Result<u64> {
        call(self.machine, Call::Read, || Ok(self.file.metadata()?.len())).await
    }

    async fn sync(&self) -> io::Result<()> {
        let complete = || self.file.sync_all().map(|()| self.unsynced.commit());
        let result = sync(self.machine, &self.name, complete).await;
        if let (Err(_), Some(disk)) =
            (&result, with_state(|it| it.machines[self.machine].fs.clone()))
        {
            let _entered = disk.enter();
            self.unsynced.lose(&self.file)?;
        }
        if self.unsynced.take_error() && result.is_ok() {
            note_disk_error();
            return Err(io::Error::from_raw_os_error(libc::EIO));
        }
        result
    }
}
