//! Replaces a user's file in one step, so that a full disk or a kill leaves its old content.
//!
//! The content goes into a draft beside the file, which then takes the file's name. A draft has no name until it is
//! complete, if the file system allows that. Symbolic links, the mode, the owner and extended attributes stay.
//!
//! A rename cannot replace a file that has further hard links, is a mount point, or is in a folder that is not
//! writable. Such a file grows to its new size before any old byte changes, which protects it from a full disk.
//!
//! `atomic-write-file` does not fit: it replaces links, drops extended attributes, and fails on a mount point.

use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, ErrorKind, Read, Seek, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use rustix::fs::{Access, AtFlags, CWD, OFlags, XattrFlags};
use tempfile::{NamedTempFile, TempPath};

/// The mode of a new file, before the umask.
const DEFAULT_MODE: u32 = 0o666;
/// `MAXSYMLINKS` of Linux.
const LINKS_MAX: usize = 40;
/// `XATTR_LIST_MAX` and `XATTR_SIZE_MAX` of Linux.
const ATTRIBUTE_BYTES_MAX: usize = 1 << 16;

/// Replaces the content of a file, or creates the file. A pipe or a device is written directly.
///
/// # Errors
/// The file cannot be written. It then has its old content.
pub fn replace_file(path: &Path, content: impl AsRef<[u8]>) -> io::Result<()> {
    let mut replacement = Replacement::new(path)?;
    replacement.write_all(content.as_ref())?;
    replacement.finish()
}

/// The future content of a file. The file stays unchanged unless [`Replacement::finish`] succeeds.
#[derive(Debug)]
pub struct Replacement {
    /// The file, after its symbolic links.
    target: PathBuf,
    /// The mode that the caller demands.
    mode: Option<u32>,
    content: Content,
}

#[derive(Debug)]
enum Content {
    /// A pipe, a device, or a descriptor such as `/dev/stdout`.
    Stream(File),
    Draft(Draft),
    /// For a file that a rename cannot replace.
    Memory(Vec<u8>),
}

impl Replacement {
    /// Begins to replace a file.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn new(path: &Path) -> io::Result<Self> {
        Replacement::begin(path, None)
    }

    /// Begins a file of this user with `mode`, less the umask. It takes nothing from the old file, which another
    /// user may have opened or linked.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn with_mode(path: &Path, mode: u32) -> io::Result<Self> {
        Replacement::begin(path, Some(mode))
    }

    /// Checks that a file can be written, and changes nothing.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn check(path: &Path) -> io::Result<()> {
        match fs::metadata(path) {
            // The reader of a pipe would take our close for the end of the content.
            Ok(old) if !old.is_file() && !old.is_dir() => {
                Ok(rustix::fs::access(path, Access::WRITE_OK)?)
            }
            _ => Replacement::new(path).map(drop),
        }
    }

    fn begin(path: &Path, mode: Option<u32>) -> io::Result<Self> {
        let old = match fs::metadata(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            found => Some(found?),
        };
        let is_stream = old.as_ref().is_some_and(|old| !old.is_file());
        let Some(target) = follow_links(path).filter(|_| !is_stream) else {
            // Behind `/dev/stdout`, there can be a log.
            let stream = File::options().append(true).open(path)?;
            if let Some(mode) = mode.filter(|_| !is_stream) {
                restrict(&stream, mode)?;
            }
            return Ok(Replacement { target: path.into(), mode, content: Content::Stream(stream) });
        };
        let draft = match (&old, mode) {
            (Some(old), None) => {
                // A rename would also replace a file that is protected from writes.
                File::options().write(true).open(&target)?;
                Draft::like(&target, old)
            }
            _ => Draft::new(&target, mode.unwrap_or(DEFAULT_MODE)),
        };
        let content = match draft {
            Err(error) if old.is_some() && is_fixed(&error) => Content::Memory(Vec::new()),
            draft => Content::Draft(draft?),
        };
        Ok(Replacement { target, mode, content })
    }

    /// Gives the file its new content.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn finish(self) -> io::Result<()> {
        let bytes = match self.content {
            Content::Stream(_) => return Ok(()),
            Content::Memory(bytes) => bytes,
            Content::Draft(mut draft) => match draft.rename(&self.target) {
                Err(error) if is_fixed(&error) && self.target.exists() => draft.into_bytes()?,
                result => return result,
            },
        };
        let file = File::options().write(true).open(&self.target)?;
        self.mode.map_or(Ok(()), |mode| restrict(&file, mode))?;
        overwrite(&file, &bytes)
    }
}

impl Write for Replacement {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.content {
            Content::Stream(file) | Content::Draft(Draft { file, .. }) => file.write(bytes),
            Content::Memory(all) => all.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A file in the folder of the target, which is removed on drop.
#[derive(Debug)]
struct Draft {
    file: File,
    name: Option<TempPath>,
}

impl Draft {
    fn new(target: &Path, mode: u32) -> io::Result<Self> {
        if target.as_os_str().as_encoded_bytes().ends_with(b"/") {
            return Err(rustix::io::Errno::ISDIR.into());
        }
        let folder = target.parent().ok_or(rustix::io::Errno::NOENT)?.join(".");
        let mut options = File::options();
        options.read(true).write(true).mode(mode);
        let unnamed = options.clone().custom_flags(OFlags::TMPFILE.bits() as i32).open(folder);
        if let Some(file) = unnamed.ok().filter(|file| path_of_descriptor(file).exists()) {
            return Ok(Draft { file, name: None });
        }
        let (file, name) =
            create_beside(target, |name| options.create_new(true).open(name))?.into_parts();
        Ok(Draft { file, name: Some(name) })
    }

    /// Creates a draft that differs from the old file only in its content.
    fn like(target: &Path, old: &Metadata) -> io::Result<Self> {
        if old.nlink() > 1 {
            return Err(ErrorKind::ResourceBusy.into());
        }
        let draft = Draft::new(target, 0o600)?;
        let new = draft.file.metadata()?;
        if (new.uid(), new.gid()) != (old.uid(), old.gid()) {
            fchown(&draft.file, Some(old.uid()), Some(old.gid()))
                .map_err(|_| ErrorKind::PermissionDenied)?;
        }
        copy_attributes(target, &draft.file);
        if new.mode() != old.mode() {
            draft.file.set_permissions(old.permissions())?;
        }
        Ok(draft)
    }

    fn rename(&mut self, target: &Path) -> io::Result<()> {
        // Some file systems report a full disk only now, and a power loss must not leave an empty file.
        if target.exists() {
            self.file.sync_all()?;
        }
        let name = match self.name.take() {
            Some(name) => name,
            None => {
                let own = path_of_descriptor(&self.file);
                let link = |name: &Path| {
                    Ok(rustix::fs::linkat(CWD, &own, CWD, name, AtFlags::SYMLINK_FOLLOW)?)
                };
                create_beside(target, link)?.into_temp_path()
            }
        };
        Ok(name.persist(target)?)
    }

    fn into_bytes(mut self) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.file.rewind()?;
        self.file.read_to_end(&mut bytes).map(|_| bytes)
    }
}

fn path_of_descriptor(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

/// Calls `create` with a free name in the directory of `target`.
fn create_beside<T>(
    target: &Path,
    create: impl FnMut(&Path) -> io::Result<T>,
) -> io::Result<NamedTempFile<T>> {
    tempfile::Builder::new().prefix(".draft-").make_in(target.with_file_name("."), create)
}

/// Returns the name at the end of the symbolic links, which need not exist. A link in `/proc` leads to no name.
fn follow_links(path: &Path) -> Option<PathBuf> {
    let device = |path: &Path| fs::symlink_metadata(path).ok().map(|it| it.dev());
    let mut path = path.to_owned();
    for _ in 0..LINKS_MAX {
        let Ok(next) = fs::read_link(&path) else { break };
        if device(&path) == device(Path::new("/proc/self")) {
            return None;
        }
        path.pop();
        path.push(next);
    }
    Some(path)
}

/// Whether an error says that the file can only be changed in its place.
fn is_fixed(error: &io::Error) -> bool {
    use ErrorKind::{CrossesDevices, PermissionDenied, ReadOnlyFilesystem, ResourceBusy};
    matches!(error.kind(), PermissionDenied | ReadOnlyFilesystem | ResourceBusy | CrossesDevices)
}

/// Copies the extended attributes that this user may set. They include the access control list.
fn copy_attributes(from: &Path, to: &File) {
    let (mut names, mut value) = (vec![0u8; ATTRIBUTE_BYTES_MAX], vec![0u8; ATTRIBUTE_BYTES_MAX]);
    let length = rustix::fs::listxattr(from, &mut names[..]).unwrap_or(0);
    for name in names[..length].split(|byte| *byte == 0).filter(|name| !name.is_empty()) {
        if let Ok(length) = rustix::fs::getxattr(from, name, &mut value[..]) {
            let _ = rustix::fs::fsetxattr(to, name, &value[..length], XattrFlags::empty());
        }
    }
}

/// Sets the mode of a file, which must belong to this user.
fn restrict(file: &File, mode: u32) -> io::Result<()> {
    if file.metadata()?.uid() != rustix::process::geteuid().as_raw() {
        return Err(io::Error::other("it belongs to another user"));
    }
    file.set_permissions(Permissions::from_mode(mode))
}

/// Replaces the content of a file in its place, beginning with the part that needs more room.
fn overwrite(file: &File, bytes: &[u8]) -> io::Result<()> {
    let old_length = file.metadata()?.len();
    let (head, tail) = bytes.split_at(old_length.min(bytes.len() as u64) as usize);
    let grown = file.write_all_at(tail, old_length).and_then(|()| file.sync_data());
    grown.inspect_err(|_| drop(file.set_len(old_length)))?;
    file.write_all_at(head, 0)?;
    file.set_len(bytes.len() as u64)
}
