//! Creates the files that a container will see. Their modes do not depend on the umask of this process.

use std::ffi::OsString;
use std::fs::{self, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::Path;

use rustix::fs::{AtFlags, CWD, FileType, Mode, Timespec, Timestamps};

/// The mode of a folder for which nothing gives one.
pub(crate) const FOLDER_MODE: u32 = 0o755;

/// Creates a folder and its parents. One that exists keeps its mode.
pub(crate) fn create_folder(path: &Path, mode: u32) -> io::Result<()> {
    match fs::create_dir(path) {
        Ok(()) => set_mode(path, mode),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            create_folder(path.parent().ok_or(error)?, FOLDER_MODE)?;
            fs::create_dir(path).and_then(|()| set_mode(path, mode))
        }
        Err(_) if path.is_dir() => Ok(()),
        Err(error) => Err(error),
    }
}

pub(crate) fn write(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    path.parent().map_or(Ok(()), |parent| create_folder(parent, FOLDER_MODE))?;
    fs::write(path, content).and_then(|()| set_mode(path, mode))
}

pub(crate) fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, Permissions::from_mode(mode & 0o7777))
}

/// Copies a file or a folder with its modes and times, over what exists. It follows no link.
pub(crate) fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let found = from.symlink_metadata()?;
    let kind = FileType::from_raw_mode(found.mode());
    if kind != FileType::Directory || !to.symlink_metadata().is_ok_and(|it| it.is_dir()) {
        let _ = fs::remove_file(to).or_else(|_| fs::remove_dir_all(to));
    }
    match kind {
        FileType::Directory => {
            create_folder(to, FOLDER_MODE)?;
            for entry in fs::read_dir(from)? {
                let name = entry?.file_name();
                copy(&from.join(&name), &to.join(&name))?;
            }
        }
        FileType::RegularFile => _ = fs::copy(from, to)?,
        FileType::Symlink => symlink(from.read_link()?, to)?,
        FileType::Fifo => rustix::fs::mkfifoat(CWD, to, Mode::empty())?,
        _ => return Ok(()),
    }
    if kind != FileType::Symlink {
        set_mode(to, found.mode())?;
    }
    copy_time(&found, to)
}

pub(super) fn copy_time(from: &Metadata, to: &Path) -> io::Result<()> {
    let time = Timespec { tv_sec: from.mtime(), tv_nsec: from.mtime_nsec() };
    let times = Timestamps { last_access: time, last_modification: time };
    Ok(rustix::fs::utimensat(CWD, to, &times, AtFlags::SYMLINK_NOFOLLOW)?)
}

/// Returns the names in a directory, in the order in which a program reads them.
pub(crate) fn names(directory: &Path) -> io::Result<Vec<OsString>> {
    fs::read_dir(directory)?.map(|entry| Ok(entry?.file_name())).collect()
}

/// Puts the entries of a directory into an order. Returns whether any had to move.
///
/// A tmpfs lists them by the time at which they got their names: the newest first or last, depending on the kernel.
pub(crate) fn arrange(directory: &Path, order: &[OsString]) -> io::Result<bool> {
    if names(directory)? == order {
        return Ok(false);
    }
    let aside = directory.join(".anatomy-aside");
    let renew = |name: &OsString| {
        let path = directory.join(name);
        fs::rename(&path, &aside).and_then(|()| fs::rename(&aside, &path))
    };
    order.iter().rev().try_for_each(renew)?;
    if names(directory)? != order {
        order.iter().try_for_each(renew)?;
    }
    match names(directory)? == order {
        true => Ok(true),
        false => Err(io::Error::other("the order of a directory cannot be restored")),
    }
}

/// Copies the content of a directory of this machine to a folder of a store, which need not exist.
///
/// # Errors
/// A file cannot be read, or the store is full.
pub fn copy_files(directory: &Path, folder: &Path) -> io::Result<()> {
    create_folder(folder, FOLDER_MODE).and_then(|()| copy(directory, folder))
}
