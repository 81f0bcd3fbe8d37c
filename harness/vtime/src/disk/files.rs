//! Finds and opens the files of a disk. We keep none of them open, because a program can have changed any number.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{SeekFrom, seek};

/// Finds files by their inodes, as long as no name changes.
pub(super) struct Finder<'a> {
    /// The disk, and the folder of its removed files.
    folders: &'a [PathBuf; 2],
    all: OnceCell<BTreeMap<u64, PathBuf>>,
}

impl<'a> Finder<'a> {
    pub fn new(folders: &'a [PathBuf; 2]) -> Self {
        Finder { folders, all: OnceCell::new() }
    }

    /// Returns the path of a file that has had the path `former`, or `None` if it is gone for good.
    pub fn find(&self, inode: u64, former: &Path) -> Option<PathBuf> {
        let former = self.folders[0].join(former);
        if former.symlink_metadata().is_ok_and(|it| it.ino() == inode) {
            return Some(former);
        }
        let all = self.all.get_or_init(|| {
            let mut all = BTreeMap::new();
            for folder in self.folders {
                walk(folder, &mut |path, found| drop(all.insert(found.ino(), path.to_owned())));
            }
            all
        });
        all.get(&inode).cloned()
    }
}

/// Opens a file for reading and writing. A program can write to one that it has created without that permission.
pub(super) fn open(path: &Path) -> io::Result<File> {
    let open = || File::options().read(true).write(true).open(path);
    open().or_else(|_| {
        let before = path.metadata()?.permissions();
        fs::set_permissions(path, Permissions::from_mode(0o600))?;
        let file = open();
        fs::set_permissions(path, before).and(file)
    })
}

/// Visits a path and all below it, each folder before its content.
pub(crate) fn walk(path: &Path, visit: &mut dyn FnMut(&Path, &Metadata)) {
    let Ok(found) = path.symlink_metadata() else { return };
    visit(path, &found);
    if found.is_dir() {
        let entries =
            Vec::from_iter(fs::read_dir(path).into_iter().flatten().flatten().map(|it| it.path()));
        entries.iter().for_each(|entry| walk(entry, visit));
    }
}

/// Returns the parts of a range that are no holes. It moves the position of the file.
pub(super) fn extents(file: &File, mut range: Range<u64>) -> impl Iterator<Item = Range<u64>> {
    std::iter::from_fn(move || {
        let data = seek(file, SeekFrom::Data(range.start)).ok().filter(|it| *it < range.end)?;
        range.start = seek(file, SeekFrom::Hole(data)).ok()?.min(range.end);
        Some(data..range.start)
    })
}
