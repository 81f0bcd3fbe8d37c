//! Identifies files in the same way before and after a [snapshot](crate::Snapshot).
//!
//! A copy of a run has new sockets and pipes, and files that were restored. All tables of the run still have the
//! inodes and times of the originals, so whoever looks a file up there translates its numbers first.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::os::fd::{AsFd, AsRawFd};
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use rustix::fs::{FsWord, Stat};

/// From linux/magic.h.
const OVERLAYFS_SUPER_MAGIC: FsWord = 0x794c_7630;

/// Set only in a copy.
static ORIGINALS: OnceLock<Originals> = OnceLock::new();

/// A device and an inode.
pub(crate) type FileId = [u64; 2];

/// What the kernel says about a file, and no call can set back.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Identity {
    pub id: FileId,
    /// In the order of [`Kind`](crate::container::dates::Kind).
    pub times: [Duration; 3],
}

#[derive(Default)]
pub(crate) struct Originals {
    /// The times of each replacement, and its original.
    files: BTreeMap<FileId, ([Duration; 3], Identity)>,
    /// The same for file systems that were mounted again.
    pub devices: BTreeMap<u64, u64>,
}

impl Originals {
    pub fn insert(&mut self, replacement: Identity, original: Identity) {
        self.files.insert(replacement.id, (replacement.times, original));
    }

    pub fn remove(&mut self, replacement: Identity) {
        self.files.remove(&replacement.id);
    }

    /// Applies them for the rest of this process.
    pub fn install(self) {
        assert!(ORIGINALS.set(self).is_ok(), "a process resumes only one snapshot");
    }
}

pub(crate) fn original([device, inode]: FileId) -> FileId {
    let Some(Originals { files, devices }) = ORIGINALS.get() else { return [device, inode] };
    let unchanged = [devices.get(&device).copied().unwrap_or(device), inode];
    files.get(&[device, inode]).map_or(unchanged, |(_, original)| original.id)
}

pub(crate) fn inode(status: &Stat) -> u64 {
    original([status.st_dev, status.st_ino])[1]
}

pub(crate) fn inode_in(metadata: &std::fs::Metadata) -> u64 {
    use std::os::unix::fs::MetadataExt;
    original([metadata.dev(), metadata.ino()])[1]
}

/// Returns one of the [`Identity::times`] of the original, unless it has changed since the snapshot.
pub(crate) fn original_time(file: FileId, index: usize, time: Duration) -> Duration {
    match ORIGINALS.get().and_then(|originals| originals.files.get(&file)) {
        Some((times, original)) if times[index] == time => original.times[index],
        _ => time,
    }
}

/// Replaces the inode of a directory of an overlay by a hash of its path. The kernel gives such a directory a new
/// number whenever it has dropped it from its cache.
pub(crate) fn lasting(file: impl AsFd, [device, inode]: FileId, mode: u32) -> FileId {
    if mode & libc::S_IFMT == libc::S_IFDIR
        && let Some(path) = path_in_overlay(file)
    {
        return [device, BuildHasherDefault::<DefaultHasher>::default().hash_one(path)];
    }
    [device, inode]
}

/// Returns the path of an open file in its container, if it is on an overlay.
pub(crate) fn path_in_overlay(file: impl AsFd) -> Option<PathBuf> {
    rustix::fs::fstatfs(&file).ok().filter(|system| system.f_type == OVERLAYFS_SUPER_MAGIC)?;
    std::fs::read_link(format!("/proc/self/fd/{}", file.as_fd().as_raw_fd())).ok()
}
