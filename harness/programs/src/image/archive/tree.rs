//! A folder to which tar files are applied, as `layer.md` of the OCI image specification says.
//!
//! No link and no `..` leads out of it. All files are readable and belong to our user, and devices are left out.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::{self, Seek};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Component, Path, PathBuf};

use rustix::fs::{AtFlags, CWD, Mode, OFlags, ResolveFlags, Timespec, Timestamps, XattrFlags};
use rustix::io::Errno;
use tar::EntryType;

use super::explain;

/// The beginning of the name that removes a file of lower layers, and the name that removes all of its folder.
const WHITEOUT: &[u8] = b".wh.";
const OPAQUE: &str = ".wh..wh..opq";
/// The mode of a folder that has no entry of its own.
const FOLDER_MODE: u32 = 0o755;
/// The number of links in a row whose targets are created.
const LINKS_MAX: usize = 8;

type Entry<'a> = tar::Entry<'a, &'a File>;

pub(super) struct Tree {
    top: OwnedFd,
    /// The mode and the time of each folder, by its inode. Later entries would change the one, or fail for the other.
    folders: BTreeMap<u64, (u32, Timespec)>,
}

impl Tree {
    pub fn create(path: &Path) -> io::Result<Self> {
        fs::create_dir(path)?;
        Ok(Tree { top: File::open(path)?.into(), folders: BTreeMap::new() })
    }

    pub fn read(&self, path: &Path) -> io::Result<File> {
        // Without the second flag, a FIFO would wait for a writer.
        Ok(self.open(path, OFlags::RDONLY | OFlags::NONBLOCK)?.into())
    }

    /// Adds the entries of a tar file.
    pub fn extract(&mut self, tar: &File) -> io::Result<()> {
        for_each_entry(tar, |path, entry| match path.iter().any(is_whiteout) {
            true => Ok(()),
            false => self.write(path, entry),
        })
    }

    /// Adds a layer. Its whiteouts hide only the files of lower layers, so they come first, wherever they stand.
    pub fn apply(&mut self, tar: &File) -> io::Result<()> {
        let mut removals = Vec::new();
        for_each_entry(tar, |path, entry| {
            if path.file_name().is_some_and(is_whiteout) || is_folder(entry) {
                removals.push(path.to_owned());
            }
            Ok(())
        })?;
        // A whiteout must not follow a link that this layer replaces by a folder.
        removals.sort_by_key(|path| path.iter().count());
        for path in removals {
            self.clear(&path).map_err(|error| explain(format_args!("{path:?}"), &error))?;
        }
        self.extract(tar)
    }

    /// Gives the folders their modes and times.
    pub fn finish(self) -> io::Result<()> {
        let mut open = vec![path_of(&self.top).join(".")];
        while let Some(folder) = open.pop() {
            for entry in fs::read_dir(&folder)? {
                let entry = entry?;
                open.extend(entry.file_type()?.is_dir().then(|| entry.path()));
            }
            let known = self.folders.get(&folder.metadata()?.ino()).copied();
            let (mode, time) = known.unwrap_or((FOLDER_MODE, Timespec::default()));
            set_attributes(&folder, Some(mode | 0o500), time)?;
        }
        Ok(())
    }

    /// Removes what a whiteout hides, or what is in the way of a folder.
    fn clear(&self, path: &Path) -> io::Result<()> {
        let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else { return Ok(()) };
        let hidden = name.as_bytes().strip_prefix(WHITEOUT);
        if matches!(hidden, Some(b"" | b"." | b"..")) {
            refuse!("this whiteout names no file");
        }
        let folder = match self.open(parent, OFlags::DIRECTORY) {
            Err(Errno::NOENT | Errno::NOTDIR) => return Ok(()),
            folder => folder?,
        };
        let place = path_of(&folder);
        match hidden {
            _ if name == OPAQUE => fs::read_dir(place)?.try_for_each(|old| remove(&old?.path())),
            Some(hidden) => remove(&place.join(OsStr::from_bytes(hidden))),
            None if place.join(name).symlink_metadata().is_ok_and(|it| it.is_dir()) => Ok(()),
            None => remove(&place.join(name)),
        }
    }

    fn open(&self, path: &Path, flags: OFlags) -> Result<OwnedFd, Errno> {
        let (inner, flags) = (Path::new(".").join(path), flags | OFlags::CLOEXEC);
        loop {
            match rustix::fs::openat2(
                &self.top,
                &inner,
                flags,
                Mode::empty(),
                ResolveFlags::IN_ROOT,
            ) {
                // Any mount or rename on the machine at the same time causes this.
                Err(Errno::AGAIN) => {}
                result => return result,
            }
        }
    }

    /// Creates the folder of a path. Returns it, and the path in it that is valid while it is open.
    /// `links` counts those that have led to the path.
    fn place(&self, path: &Path, links: usize) -> io::Result<(OwnedFd, PathBuf)> {
        let parent = path.parent().unwrap_or(path);
        let folder = match self.open(parent, OFlags::DIRECTORY) {
            Err(Errno::NOENT) if parent != path => {
                let (_folder, place) = self.place(parent, links)?;
                match place.read_link() {
                    Ok(_) if links == LINKS_MAX => return Err(Errno::LOOP.into()),
                    // As in containerd, the target of a link that leads nowhere is created.
                    Ok(target) => {
                        let inner = plain(&parent.with_file_name(target)).join("file");
                        self.place(&inner, links + 1)?;
                    }
                    Err(_) => fs::create_dir(&place)?,
                }
                self.open(parent, OFlags::DIRECTORY)?
            }
            folder => folder?,
        };
        let place = path_of(&folder).join(path.file_name().unwrap_or_default());
        Ok((folder, place))
    }

    fn write(&mut self, path: &Path, entry: &mut Entry<'_>) -> io::Result<()> {
        let (kind, mode) = (entry.header().entry_type(), entry.header().mode()? & 0o7777);
        let target = entry.link_name()?.unwrap_or_default().into_owned();
        if path.file_name().is_none() || kind.is_hard_link() && plain(&target) == path {
            return Ok(());
        }
        let Extensions { time, attributes } = Extensions::of(entry)?;
        let (_folder, place) = self.place(path, 0)?;
        if !(is_folder(entry) && place.symlink_metadata().is_ok_and(|it| it.is_dir())) {
            remove(&place)?;
        }
        match kind {
            _ if is_folder(entry) => fs::create_dir_all(&place)?,
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                io::copy(entry, &mut File::create_new(&place)?)?;
            }
            EntryType::Symlink => symlink(target, &place)?,
            EntryType::Fifo => rustix::fs::mkfifoat(CWD, &place, Mode::empty())?,
            EntryType::Link => {
                let (_folder, original) = self.place(&plain(&target), 0)?;
                let linked = fs::hard_link(original, &place);
                return linked
                    .map_err(|error| explain(format_args!("its target {target:?}"), &error));
            }
            EntryType::Char | EntryType::Block => return Ok(()),
            other => {
                refuse!("unknown entry type {}", other.as_byte());
            }
        }
        for (name, value) in attributes {
            // A file system in memory has these only from Linux 6.6 on.
            let _ = rustix::fs::lsetxattr(&place, name, &value, XattrFlags::empty());
        }
        if is_folder(entry) {
            self.folders.insert(place.metadata()?.ino(), (mode, time));
            return Ok(());
        }
        set_attributes(&place, (!kind.is_symlink()).then_some(mode | 0o400), time)
    }
}

/// What the records of the format pax add to an entry.
struct Extensions {
    time: Timespec,
    /// The extended attributes that an ordinary user may set.
    attributes: Vec<(String, Vec<u8>)>,
}

impl Extensions {
    fn of(entry: &mut Entry<'_>) -> io::Result<Self> {
        let seconds = entry.header().mtime().ok().and_then(|it| it.try_into().ok());
        let mut time = Timespec { tv_sec: seconds.unwrap_or(0), tv_nsec: 0 };
        let mut attributes = Vec::new();
        // The library cannot read a record with a line feed, as a binary attribute can have.
        for record in entry.pax_extensions()?.into_iter().flatten().flatten() {
            let key = record.key().unwrap_or_default();
            let name = key.strip_prefix("SCHILY.xattr.").unwrap_or_default();
            if key == "mtime" {
                time = record.value().ok().and_then(parse_time).unwrap_or(time);
            } else if key.starts_with("GNU.sparse.") {
                refuse!("sparse files in pax format are not supported");
            } else if name.starts_with("user.") && !name.starts_with("user.overlay.") {
                attributes.push((name.to_owned(), record.value_bytes().to_vec()));
            }
        }
        Ok(Extensions { time, attributes })
    }
}

/// Reads seconds with a fraction. As in containerd, a time before 1970 becomes 0.
fn parse_time(text: &str) -> Option<Timespec> {
    if text.starts_with('-') {
        return Some(Timespec::default());
    }
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    let nanos: u32 = format!("{fraction:0<9.9}").parse().ok()?;
    Some(Timespec { tv_sec: seconds.parse().ok()?, tv_nsec: nanos.into() })
}

/// Passes each entry with its plain path. The end may lack its padding, as that of `umoci insert` does.
fn for_each_entry(
    mut tar: &File,
    mut visit: impl FnMut(&Path, &mut Entry<'_>) -> io::Result<()>,
) -> io::Result<()> {
    tar.rewind()?;
    let (length, mut archive) = (tar.metadata()?.len(), tar::Archive::new(tar));
    let mut previous = None;
    for entry in archive.entries_with_seek()? {
        let mut entry = entry.map_err(|_| match &previous {
            Some(path) => io::Error::other(format!("it is damaged or truncated after {path:?}")),
            None => io::Error::other("not a tar archive (plain, gzip, zstd or xz)"),
        })?;
        let (path, kind) = (plain(&entry.path()?), entry.header().entry_type());
        let size = if kind.is_gnu_sparse() { entry.header().entry_size()? } else { entry.size() };
        if entry.raw_file_position().saturating_add(size) > length {
            refuse!("it is truncated in {path:?}");
        }
        if !kind.is_pax_global_extensions() {
            visit(&path, &mut entry).map_err(|error| explain(format_args!("{path:?}"), &error))?;
        }
        previous = Some(path);
    }
    Ok(())
}

/// The oldest format marks a folder only by the slash at the end of its name.
fn is_folder(entry: &Entry<'_>) -> bool {
    let kind = entry.header().entry_type();
    kind.is_dir() || kind.is_file() && entry.path_bytes().ends_with(b"/")
}

fn is_whiteout(name: &OsStr) -> bool {
    name.as_bytes().starts_with(WHITEOUT)
}

fn path_of(folder: &OwnedFd) -> PathBuf {
    Path::new("/proc/self/fd").join(folder.as_raw_fd().to_string())
}

/// Returns a path without its root, and without `.` and `..`.
fn plain(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    for step in path.components() {
        match step {
            Component::Normal(name) => plain.push(name),
            Component::ParentDir => _ = plain.pop(),
            _ => {}
        }
    }
    plain
}

/// A link has no mode.
fn set_attributes(place: &Path, mode: Option<u32>, time: Timespec) -> io::Result<()> {
    mode.map_or(Ok(()), |mode| fs::set_permissions(place, Permissions::from_mode(mode)))?;
    let times = Timestamps { last_access: time, last_modification: time };
    Ok(rustix::fs::utimensat(CWD, place, &times, AtFlags::SYMLINK_NOFOLLOW)?)
}

fn remove(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(found) if found.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}
