//! The disk of a simulated machine: a folder of real files that outlives its programs.
//!
//! The kernel executes every call, so reads and mappings see the newest content. Before a call changes anything, we
//! record how to undo it. A sync drops these records when it ends, and a power loss applies those that are left.

mod content;
mod names;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::ops::Range;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use harness_env::disk::File;
use harness_env::{Env, Lock, Tasks};
use rustix::fs::{FileType, Stat};
use rustix::io::Errno;

use crate::files::FOLDER_MODE;
use crate::root::Root;
use crate::store::Store;
use content::Content;
pub(crate) use names::Change;
use names::Names;

/// The age at which Linux writes changes back without a sync (`vm.dirty_expire_centisecs`).
const WRITEBACK: Duration = Duration::from_secs(30);

/// A disk, which a container has at [`Disk::PATH`]. Clones are the same disk.
#[derive(Clone)]
pub struct Disk {
    store: Arc<Store>,
    /// Its files in the store.
    name: PathBuf,
    state: Arc<Lock<State>>,
}

struct State {
    device_number: u64,
    /// The files with changes that are not durable, by their inodes.
    contents: BTreeMap<u64, Content>,
    names: Names,
    now: Moment,
    /// The file whose writes and syncs decide the errors and the latency, and the tasks of the syncs.
    device: Option<(Arc<dyn File>, Tasks)>,
    unfollowed: BTreeSet<String>,
}

/// When a change was made.
#[derive(Clone, Copy, Default)]
struct Moment {
    /// The number of syncs that had begun.
    syncs: u64,
    time: Duration,
}

/// A file or a folder of a disk, as a program has opened it.
pub(crate) struct Opened {
    pub fd: OwnedFd,
    pub status: Stat,
    /// Its path on the disk.
    pub path: PathBuf,
}

/// The result of a sync, once it has ended.
pub(crate) type Synced = Arc<OnceLock<Result<(), Errno>>>;

/// What a power loss has undone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Loss {
    /// The files that have lost all their unsynced writes.
    pub lost: Vec<PathBuf>,
    /// The files that have kept a part of them.
    pub torn: Vec<PathBuf>,
    /// The number of creations, renames and removals.
    pub names: usize,
}

impl Disk {
    /// The path of the disk in a container.
    pub const PATH: &str = "/data";

    /// Creates an empty disk in the new folder `name` of a store.
    ///
    /// # Errors
    /// The store is full.
    pub fn new(store: Arc<Store>, name: impl AsRef<Path>) -> io::Result<Self> {
        let [name, kept] = ["files", "kept"].map(|it| name.as_ref().join(it));
        [&name, &kept].into_iter().try_for_each(|it| store.create_folder(it, FOLDER_MODE))?;
        let state = State {
            device_number: rustix::fs::stat(store.path(&name))?.st_dev,
            contents: BTreeMap::new(),
            names: Names::new(store.path(&name), store.path(kept)),
            now: Moment::default(),
            device: None,
            unfollowed: BTreeSet::new(),
        };
        Ok(Disk { store, name, state: Arc::new(Lock::new(state)) })
    }

    /// Returns the path at which this process reaches the files. Its own changes are durable at once.
    pub fn path(&self) -> PathBuf {
        self.store.path(&self.name)
    }

    /// Mounts the disk in a container, whose program also needs [`Launch::disk`](crate::Launch::disk).
    ///
    /// # Errors
    /// A file is in its way.
    pub fn mount(&self, root: &mut Root) -> io::Result<()> {
        root.mount(&self.name, Path::new(Self::PATH), false)
    }

    /// Lets each sync last as long as one of `device`, and fail with it. A call that needs space fails if a write to
    /// `device` does. The syncs are tasks of `env`. Without a device, they end at once.
    pub fn connect(&self, env: &Env, device: Arc<dyn File>) {
        let before = self.state.lock().device.replace((device, env.tasks()));
        drop(before);
    }

    /// Undoes changes that are not durable, as the seed decides. No program may have the disk.
    ///
    /// # Errors
    /// The store is full.
    pub fn lose_power(&self, seed: u64) -> io::Result<Loss> {
        let (mut state, mut random) = (self.state.lock(), fastrand::Rng::with_seed(seed));
        let mut loss = Loss::default();
        // Inodes are numbered by all users of the kernel, but in the order of their creation.
        for content in std::mem::take(&mut state.contents).into_values() {
            content.lose_power(&mut random, &mut loss)?;
        }
        loss.names = state.names.lose_power(&mut random)?;
        Ok(loss)
    }

    /// Returns a sentence for each way of writing that a program has used and that a power loss cannot undo.
    pub fn unfollowed(&self) -> Vec<String> {
        self.state.lock().unfollowed.iter().cloned().collect()
    }

    pub(crate) fn note_unfollowed(&self, sentence: String) {
        self.state.lock().unfollowed.insert(sentence);
    }

    /// Sets the time, and makes old changes durable.
    pub(crate) fn set_time(&self, time: Duration) {
        let mut state = self.state.lock();
        let before = std::mem::replace(&mut state.now.time, time);
        if before.as_secs() != time.as_secs() {
            let is_old = |it: Moment| it.time + WRITEBACK <= time;
            state.contents.retain(|_, content| content.commit(is_old));
            state.names.commit(is_old);
        }
    }

    /// Returns the path on the disk of a descriptor that a container has opened, or that lies in one.
    pub(crate) fn open(&self, fd: OwnedFd) -> Option<Opened> {
        let status = rustix::fs::fstat(&fd).ok()?;
        let kind = FileType::from_raw_mode(status.st_mode);
        let is_own = status.st_dev == self.state.lock().device_number;
        (is_own && matches!(kind, FileType::RegularFile | FileType::Directory)).then_some(())?;
        let path = fs::read_link(format!("/proc/self/fd/{}", fd.as_raw_fd())).ok()?;
        Some(Opened { path: path.strip_prefix(Self::PATH).ok()?.to_owned(), fd, status })
    }

    /// Returns the error of a call that needs space.
    pub(crate) fn reserve(&self) -> Result<(), Errno> {
        let Some(device) = self.device() else { return Ok(()) };
        match pin!(device.write_at(0, &[])).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(Err(error)) => Err(errno(&error)),
            _ => Ok(()),
        }
    }

    /// Records that a call is about to replace these bytes of a file. It can also make the file longer.
    pub(crate) fn overwrite(&self, file: &Opened, bytes: Range<u64>) -> io::Result<()> {
        self.change_content(file, |content, now| content.save(now, file.length(), bytes))
    }

    /// Records that a call is about to set the length of a file.
    pub(crate) fn truncate(&self, file: &Opened, length: u64) -> io::Result<()> {
        self.change_content(file, |content, now| content.truncate(now, file.length(), length))
    }

    /// Records that a call is about to change a name.
    pub(crate) fn change_name(&self, change: Change) -> io::Result<()> {
        let state = &mut *self.state.lock();
        state.names.record(state.now, change)
    }

    /// Begins the sync of a file, of a folder, or of everything. It calls `wake` at its end.
    pub(crate) fn sync(&self, of: Option<&Opened>, wake: impl FnOnce() + Send + 'static) -> Synced {
        let (synced, mut state) = (Synced::default(), self.state.lock());
        let began = state.now.syncs;
        state.now.syncs += 1;
        let is_covered = move |it: Moment| it.syncs <= began;
        let (inode, is_folder) = (of.map(|it| it.status.st_ino), of.is_some_and(Opened::is_folder));
        // As in the file systems with a journal, a sync of a new file includes its name and all earlier ones.
        let names = match of {
            Some(file) if !is_folder => state.names.creation_of(file.status.st_ino),
            _ => Some(state.names.count()),
        };
        let commit = move |state: &mut State| {
            let is_other = |it: &u64| inode.is_some_and(|inode| inode != *it);
            state.contents.retain(|it, content| is_other(it) || content.commit(is_covered));
            names.inspect(|count| state.names.commit_first(*count));
        };
        let Some((device, tasks)) = &state.device else {
            commit(&mut state);
            synced.get_or_init(|| Ok(()));
            return synced;
        };
        let (device, disk, result) = (device.clone(), Arc::downgrade(&self.state), synced.clone());
        tasks.spawn(async move {
            let ended = device.sync().await.map_err(|error| errno(&error));
            if let (Ok(()), Some(disk)) = (ended, disk.upgrade()) {
                commit(&mut disk.lock());
            }
            result.get_or_init(|| ended);
            wake();
        });
        synced
    }

    fn device(&self) -> Option<Arc<dyn File>> {
        self.state.lock().device.as_ref().map(|(device, _)| device.clone())
    }

    fn change_content(
        &self,
        file: &Opened,
        change: impl FnOnce(&mut Content, Moment) -> io::Result<()>,
    ) -> io::Result<()> {
        use std::collections::btree_map::Entry;
        // A file without a name cannot outlive its programs.
        if file.status.st_nlink == 0 || file.is_folder() {
            return Ok(());
        }
        let state = &mut *self.state.lock();
        let content = match state.contents.entry(file.status.st_ino) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(Content::new(file)?),
        };
        change(content, state.now)
    }
}

impl Opened {
    pub fn length(&self) -> u64 {
        self.status.st_size as u64
    }

    pub fn is_folder(&self) -> bool {
        FileType::from_raw_mode(self.status.st_mode) == FileType::Directory
    }
}

fn errno(error: &io::Error) -> Errno {
    if error.kind() == io::ErrorKind::StorageFull { Errno::NOSPC } else { Errno::IO }
}
