//! Finds and opens the files of a disk. We keep none of them open, because a program can have changed any number.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use rustix::fs::{SeekFrom, seek};
use walkdir::WalkDir;

use crate::identity::inode_in;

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
        if former.symlink_metadata().is_ok_and(|it| inode_in(&it) == inode) {
            return Some(former);
        }
        let all = self.all.get_or_init(|| {
            let mut all = BTreeMap::new();
            for folder in self.folders {
                walk(folder, &mut |path, found| drop(all.insert(inode_in(found), path.to_owned())));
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

/// Visits a path and all below it, each folder before its content, in the order of the file system. It follows
/// no link, and leaves out what it cannot read.
pub(super) fn walk(path: &Path, visit: &mut dyn FnMut(&Path, &Metadata)) {
    // Without a limit, a deep tree would use up the descriptors.
    for entry in WalkDir::new(path).follow_root_links(false).max_open(10).into_iter().flatten() {
        if let Ok(found) = entry.path().symlink_metadata() {
            visit(entry.path(), &found);
        }
    }
}

/// Returns the parts of a range that are no holes. It moves the position of the file.
pub(crate) fn extents(file: &File, mut range: Range<u64>) -> impl Iterator<Item = Range<u64>> {
    std::iter::from_fn(move || {
        let data = seek(file, SeekFrom::Data(range.start)).ok().filter(|it| *it < range.end)?;
        range.start = seek(file, SeekFrom::Hole(data)).ok()?.min(range.end);
        Some(data..range.start)
    })
}

#[test]
fn walk_has_the_order_of_the_file_system_and_follows_no_link() -> io::Result<()> {
    let top = tempfile::tempdir()?;
    for name in ["b", "c", "a"] {
        fs::create_dir(top.path().join(name))?;
        std::os::unix::fs::symlink("..", top.path().join(name).join("link"))?;
    }
    let mut expected = vec![top.path().to_owned()];
    for entry in fs::read_dir(&top)? {
        let folder = entry?.path();
        expected.extend([folder.clone(), folder.join("link")]);
    }
    let visited = |start: &Path| {
        let mut paths = Vec::new();
        walk(start, &mut |path, _| paths.push(path.to_owned()));
        paths
    };
    assert_eq!(visited(top.path()), expected);
    assert_eq!(visited(&expected[2]), expected[2..3]);
    assert!(visited(&top.path().join("missing")).is_empty());
    Ok(())
}
