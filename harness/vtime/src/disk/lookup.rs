//! Finds the disk and the path of a file that a container has opened.

use std::fs;
use std::io;
use std::ops::Range;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};

use rustix::fs::{FileType, OFlags, Stat};

use super::{Disk, Scope, WHOLE, files, mapping};
use crate::identity;

/// A file or a folder of a disk, as a program has opened it.
pub(crate) struct Opened<'a> {
    pub disk: &'a Disk,
    pub fd: OwnedFd,
    pub status: Stat,
    /// Its path on the disk.
    pub path: PathBuf,
}

impl Disk {
    /// Finds a descriptor of a container on this disk, or on one that is [attached](Self::attach).
    pub(crate) fn open(&self, fd: OwnedFd) -> Option<Opened<'_>> {
        let mut status = rustix::fs::fstat(&fd).ok()?;
        let kind = FileType::from_raw_mode(status.st_mode);
        let is_in_root = !self.has_device(status.st_dev);
        let mut disks = self.all().filter(|disk| disk.is_root() == is_in_root).peekable();
        disks.peek().filter(|_| matches!(kind, FileType::RegularFile | FileType::Directory))?;
        let shown = fs::read_link(link_to(&fd)).ok()?;
        let found = disks.filter_map(|disk| Some((disk, disk.locate(&shown)?)));
        let (disk, (_, path)) = found.max_by_key(|(_, (depth, _))| *depth)?;
        // A file that was created without a name is only in the upper layer, and shows the inode that it has there.
        if is_in_root && kind == FileType::RegularFile && !is_linkable(&fd) {
            let upper = disk.path().join(&path);
            if !upper.exists() {
                // The overlay copies a file of the machine to its upper layer when that is opened for writing.
                fs::File::options().write(true).open(link_to(&fd)).ok()?;
            }
            status = rustix::fs::stat(upper).ok()?;
        }
        status.st_ino = identity::inode(&status);
        Some(Opened { disk, path, fd, status })
    }

    /// Returns whether this is the device of the disks, as opposed to that of a container's other files.
    pub(crate) fn has_device(&self, number: u64) -> bool {
        number == self.device_number
    }

    pub(crate) fn is_root(&self) -> bool {
        self.volatility.is_some()
    }

    /// Returns the depth of the mount that has a path of the container, and the path on the disk.
    fn locate(&self, shown: &Path) -> Option<(usize, PathBuf)> {
        if self.volatility.as_ref().is_some_and(|it| it.covers(shown)) {
            return None;
        }
        self.mounts.iter().rev().find_map(|(top, part)| {
            Some((top.iter().count(), part.iter().chain(shown.strip_prefix(top).ok()?).collect()))
        })
    }

    /// Returns the name of a file for users. It is relative to [`Disk::PATH`] if the file is there.
    pub(crate) fn shown(&self, path: &Path) -> PathBuf {
        let found = self.mounts.iter().find_map(|(top, part)| {
            Some(PathBuf::from_iter(top.iter().chain(path.strip_prefix(part).ok()?)))
        });
        let shown = found.unwrap_or(path.to_owned());
        match shown.strip_prefix(Self::PATH) {
            Ok(rest) if rest.as_os_str().is_empty() => ".".into(),
            Ok(rest) => rest.to_owned(),
            Err(_) => shown,
        }
    }

    /// Returns the path on the disk of a file that a program has mapped for writing.
    pub(crate) fn path_of_mapped(&self, inode: u64) -> Option<PathBuf> {
        let state = &mut *self.state.lock();
        // A search, even of no bytes, follows a rename.
        state.search(&[(inode, 0..0)]).ok()?;
        Some(state.mappings.get(&inode)?.path.clone())
    }

    /// Returns the parts of its files that a process with these `maps` has at some addresses.
    pub(crate) fn mapped_at(&self, maps: &str, addresses: &Range<u64>) -> Vec<(u64, Range<u64>)> {
        let state = self.state.lock();
        let part = |line: &str| {
            let (device, inode, bytes) = mapping::shared_part(line, addresses)?;
            let [_, mut inode] = identity::original([device, inode]);
            (self.has_device(device) != self.is_root()).then_some(())?;
            if self.is_root() {
                let (_, path) = self.locate(Path::new(&line[line.find('/')?..]))?;
                inode = identity::inode_in(&self.path().join(path).metadata().ok()?);
            }
            let is_own = state.mappings.contains_key(&inode) || state.contents.contains_key(&inode);
            (is_own || self.others.is_empty()).then_some((inode, bytes))
        };
        maps.lines().filter_map(part).collect()
    }
}

impl Opened<'_> {
    pub fn length(&self) -> u64 {
        self.status.st_size as u64
    }

    /// Returns what its sync makes durable.
    pub fn scope(&self) -> Scope {
        if self.is_folder() {
            Scope::Names
        } else {
            Scope::Files(vec![(self.status.st_ino, WHOLE)])
        }
    }

    /// A file without a name cannot outlive its programs, unless it can still get one.
    pub fn has_content(&self) -> bool {
        !self.is_folder() && (self.status.st_nlink > 0 || is_linkable(&self.fd))
    }

    /// The program's descriptor may not allow reading, and its position must stay.
    pub(super) fn reopen(&self) -> io::Result<fs::File> {
        files::open(&link_to(&self.fd))
    }

    fn is_folder(&self) -> bool {
        FileType::from_raw_mode(self.status.st_mode) == FileType::Directory
    }
}

fn is_linkable(fd: &OwnedFd) -> bool {
    rustix::fs::fcntl_getfl(fd).is_ok_and(|it| it.contains(OFlags::TMPFILE))
}

fn link_to(fd: &OwnedFd) -> PathBuf {
    format!("/proc/self/fd/{}", fd.as_raw_fd()).into()
}
