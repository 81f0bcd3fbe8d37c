//! The file functions that `std::fs` uses. They apply a pod's mounts, and stop a dead process's changes.

use std::borrow::Cow;
use std::ffi::{CStr, CString, OsStr, c_char, c_int, c_uint, c_void};
use std::os::fd::RawFd;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use libc::{AT_FDCWD, O_ACCMODE, O_APPEND, O_CLOEXEC, O_CREAT, O_EXCL, O_TMPFILE, O_TRUNC};

use super::stamps::revise_statx;
use super::{count, status};
use crate::posix::files::{
    announce_change, announce_read, announce_write, discards_change, discards_removal,
    is_late_flush, path_of, path_of_regular, sync, track,
};
use crate::posix::joined::{self, Use};
use crate::posix::{FileCall, FileRead, file_times, footprint, with_system};
use crate::thread::chance;
use crate::thread::role::{is_inside, unsimulated};

pub(super) type Name = *const c_char;

overrides! {
    fn open(path: Name, flags: c_int; ... mode: c_uint where needs_mode(flags)) -> c_int {
        open_file(AT_FDCWD, path, flags, mode)
    }

    fn open64(path: Name, flags: c_int; ... mode: c_uint where needs_mode(flags)) -> c_int {
        open_file(AT_FDCWD, path, flags, mode)
    }

    fn openat(directory: c_int, path: Name, flags: c_int; ... mode: c_uint where needs_mode(flags)) -> c_int {
        open_file(directory, path, flags, mode)
    }

    fn openat64(directory: c_int, path: Name, flags: c_int; ... mode: c_uint where needs_mode(flags)) -> c_int {
        open_file(directory, path, flags, mode)
    }

    fn flock(fd: c_int, operation: c_int) -> c_int {
        // The descriptor can be a duplicate, or come from the test.
        (is_inside() && operation != libc::LOCK_UN).then(|| track(fd))?;
        discards_change().then_some(0)
    }

    fn pread64(fd: c_int, to: *mut c_void, room: usize, offset: i64) -> isize {
        announce_read(fd);
        None
    }

    fn pwrite64(fd: c_int, data: *const c_void, size: usize, offset: i64) -> isize {
        discard_write(fd, || size)
    }

    fn pwrite(fd: c_int, data: *const c_void, size: usize, offset: i64) -> isize {
        discard_write(fd, || size)
    }

    fn ftruncate64(fd: c_int, size: i64) -> c_int {
        is_inside().then(|| FileId::of(fd).map(file_times::note_change));
        discards_change().then_some(0)
    }

    fn fsync(fd: c_int) -> c_int {
        sync(fd).map(status)
    }

    fn fdatasync(fd: c_int) -> c_int {
        sync(fd).map(status)
    }

    fn mkdir(path: Name, mode: c_uint) -> c_int {
        make_directory(AT_FDCWD, path, mode)
    }

    fn mkdirat(directory: c_int, path: Name, mode: c_uint) -> c_int {
        make_directory(directory, path, mode)
    }

    fn chmod(path: Name, mode: c_uint) -> c_int {
        alter(AT_FDCWD, path, |path| chmod::real(path, mode))
    }

    fn rename(from: Name, to: Name) -> c_int {
        joined::note_rename(|| [from, to].map(|it| absolute(AT_FDCWD, CStr::from_ptr(it))));
        let from = locate(from)?;
        announce_rename([(AT_FDCWD, &from), (AT_FDCWD, &locate(to)?)]);
        change(to, |to| rename::real(from.as_ptr(), to))
    }

    fn linkat(source: c_int, from: Name, target: c_int, to: Name, flags: c_int) -> c_int {
        let from = locate(from)?;
        make_link(target, to, |to| linkat::real(source, from.as_ptr(), target, to, flags))
    }

    fn symlink(from: Name, to: Name) -> c_int {
        let from = locate(from)?;
        make_link(AT_FDCWD, to, |to| symlink::real(from.as_ptr(), to))
    }

    fn unlink(path: Name) -> c_int {
        remove(AT_FDCWD, path, 0)
    }

    fn rmdir(path: Name) -> c_int {
        remove(AT_FDCWD, path, libc::AT_REMOVEDIR)
    }

    fn unlinkat(directory: c_int, path: Name, flags: c_int) -> c_int {
        remove(directory, path, flags)
    }

    fn statx(directory: c_int, path: Name, flags: c_int, mask: c_uint, to: *mut c_void) -> c_int {
        let path = locate_read(directory, path, FileRead::Status)?;
        let result = statx::real(directory, path.as_ptr(), flags, mask, to);
        (result == 0).then(|| revise_statx(&mut *to.cast()));
        Some(result)
    }

    fn opendir(path: Name) -> *mut c_void {
        let path = locate(path)?;
        with_system(|system| system.on_file_read(&absolute(AT_FDCWD, &path), FileRead::Listing));
        Some(opendir::real(path.as_ptr()))
    }

    fn readlink(path: Name, to: *mut c_char, room: usize) -> isize {
        Some(readlink::real(locate_read(AT_FDCWD, path, FileRead::Content)?.as_ptr(), to, room))
    }

    fn realpath(path: Name, to: *mut c_char) -> *mut c_char {
        // `dlsym` can find an old version of `realpath`, which does not allocate its result.
        let located = locate(path);
        let path = located.as_ref().map_or(path, |it| it.as_ptr());
        Some(if to.is_null() { canonicalize_file_name(path) } else { realpath::real(path, to) })
    }
}

unsafe extern "C" {
    fn canonicalize_file_name(path: Name) -> *mut c_char;
}

/// Returns the real path behind the caller's path, or `None` outside a run.
pub(super) unsafe fn locate<'a>(path: Name) -> Option<Cow<'a, CStr>> {
    let path = (is_inside() && !path.is_null()).then(|| CStr::from_ptr(path))?;
    let mounted = as_path(path).is_absolute().then(|| with_system(|it| it.mounted(as_path(path)))?);
    let mounted =
        mounted.flatten().and_then(|it| CString::new(it.into_os_string().into_vec()).ok());
    Some(mounted.map_or(Cow::Borrowed(path), Cow::Owned))
}

/// Like [`locate`], for a call that reads the file or asks about it.
pub(super) unsafe fn locate_read<'a>(
    directory: c_int,
    path: Name,
    read: FileRead,
) -> Option<Cow<'a, CStr>> {
    let path = locate(path)?;
    if !path.is_empty() {
        with_system(|system| system.on_file_read(&absolute(directory, &path), read));
    }
    Some(path)
}

pub(super) fn absolute(directory: c_int, path: &CStr) -> PathBuf {
    let base = match directory {
        _ if as_path(path).is_absolute() => None,
        AT_FDCWD => std::env::current_dir().ok(),
        _ => path_of(directory),
    };
    base.unwrap_or_default().join(as_path(path)).components().collect()
}

pub(super) fn announce_rename(names: [(c_int, &CStr); 2]) {
    let [from, to] = names.map(|(directory, path)| absolute(directory, path));
    announce_change(FileCall::Rename(&from), &to);
    footprint::note_rename(&from, &to);
    [from, to].iter().for_each(|path| note_new_names(path));
}

/// Notes a change of the directory that has a path.
fn note_new_names(path: &Path) {
    path.parent().and_then(FileId::at).into_iter().for_each(file_times::note_change);
}

fn as_path(path: &CStr) -> &Path {
    OsStr::from_bytes(path.to_bytes()).as_ref()
}

/// `O_TMPFILE` includes the bit of `O_DIRECTORY`, which alone creates nothing.
pub(super) fn needs_mode(flags: c_int) -> bool {
    flags & O_CREAT != 0 || flags & O_TMPFILE == O_TMPFILE
}

unsafe fn open_file(directory: c_int, path: Name, flags: c_int, mode: c_uint) -> Option<c_int> {
    if !path.is_null() && CStr::from_ptr(path).to_bytes().ends_with(b"random") {
        chance::note();
    }
    let is_read = flags & O_ACCMODE != libc::O_WRONLY && flags & O_TRUNC == 0;
    let read = if flags & (O_CREAT | O_EXCL) == O_CREAT {
        FileRead::ContentIfAny
    } else {
        FileRead::Content
    };
    let path = if is_read { locate_read(directory, path, read) } else { locate(path) }?;
    let changed = (flags & (O_CREAT | O_TRUNC) != 0).then(|| absolute(directory, &path));
    let call = if flags & O_APPEND == 0 { FileCall::Create } else { FileCall::Append };
    changed.as_ref().inspect(|path| announce_change(call, path));
    let created = changed.filter(|path| FileId::at(path).is_none());
    if flags & (O_ACCMODE | O_CREAT | O_TRUNC) != 0 && discards_change() {
        let flags = flags & (O_ACCMODE | O_CLOEXEC);
        return Some(open::real(c"/dev/null".as_ptr(), flags, 0));
    }
    let fd = openat::real(directory, path.as_ptr(), flags, mode);
    if fd >= 0 {
        track(fd);
        // A mapping can change the file too. An unnamed file ends with its descriptor.
        if flags & O_ACCMODE != 0 && FileId::is_regular(fd) {
            FileId::of(fd).into_iter().for_each(footprint::note_open);
            if created.is_none() {
                footprint::note_change(&absolute(directory, &path));
            }
        }
        if let Some(path) = created {
            footprint::note_creation(&path);
            FileId::of(fd).into_iter().for_each(file_times::note_creation);
            note_new_names(&path);
        } else if flags & O_TRUNC != 0 {
            FileId::of(fd).into_iter().for_each(file_times::note_change);
        }
    }
    Some(fd)
}

/// Makes a call that changes a file that exists.
pub(super) unsafe fn alter(
    directory: c_int,
    path: Name,
    real: impl FnOnce(Name) -> c_int,
) -> Option<c_int> {
    change(path, |path| {
        footprint::note_change(&absolute(directory, CStr::from_ptr(path)));
        real(path)
    })
}

pub(super) unsafe fn change(path: Name, real: impl FnOnce(Name) -> c_int) -> Option<c_int> {
    let path = locate(path)?;
    Some(if discards_change() { 0 } else { real(path.as_ptr()) })
}

unsafe fn make_directory(directory: c_int, path: Name, mode: c_uint) -> Option<c_int> {
    change(path, |path| {
        let whole = absolute(directory, CStr::from_ptr(path));
        let result = mkdirat::real(directory, path, mode);
        let (is_new, error) = (result == 0, *libc::__errno_location());
        if is_new {
            footprint::note_creation(&whole);
            FileId::at(&whole).into_iter().for_each(file_times::note_creation);
            note_new_names(&whole);
        }
        with_system(|it| it.on_file_change(FileCall::MakeDirectory { is_new }, &whole, false));
        *libc::__errno_location() = error;
        result
    })
}

pub(super) unsafe fn make_link(
    directory: c_int,
    path: Name,
    real: impl FnOnce(Name) -> c_int,
) -> Option<c_int> {
    change(path, |path| {
        let result = real(path);
        if result == 0 {
            let whole = absolute(directory, CStr::from_ptr(path));
            footprint::note_creation(&whole);
            with_system(|system| system.on_file_change(FileCall::Create, &whole, false));
        }
        result
    })
}

unsafe fn remove(directory: c_int, path: Name, flags: c_int) -> Option<c_int> {
    let path = locate(path)?;
    let whole = absolute(directory, &path);
    announce_change(FileCall::Remove, &whole);
    note_new_names(&whole);
    let is_discarded = discards_removal(as_path(&path));
    let result = if is_discarded { 0 } else { unlinkat::real(directory, path.as_ptr(), flags) };
    if result == 0 && !is_discarded {
        footprint::note_removal(&whole);
    }
    Some(result)
}

#[inline(always)]
pub(super) fn discard_write(fd: RawFd, size: impl FnOnce() -> usize) -> Option<isize> {
    if fd <= libc::STDERR_FILENO {
        return None;
    } else if !is_inside() {
        joined::note(Use::Write, || path_of_regular(fd));
        return None;
    }
    announce_write(fd);
    (is_late_flush(fd) || discards_change()).then(|| count(Ok(size())))
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FileId {
    pub device: u64,
    pub inode: u64,
}

impl FileId {
    pub fn at(path: &Path) -> Option<Self> {
        let found = unsimulated(|| path.metadata()).ok()?;
        Some(FileId { device: found.dev(), inode: found.ino() })
    }

    pub fn of(fd: RawFd) -> Option<Self> {
        status_of(fd).map(|it| FileId { device: it.st_dev, inode: it.st_ino })
    }

    /// Returns whether a descriptor is that of a regular file with a name.
    pub fn is_regular(fd: RawFd) -> bool {
        status_of(fd)
            .is_some_and(|it| it.st_mode & libc::S_IFMT == libc::S_IFREG && it.st_nlink > 0)
    }
}

fn status_of(fd: RawFd) -> Option<libc::stat> {
    // SAFETY: all zeros are a valid `stat`, and the call writes only to it.
    unsafe {
        let mut stat: libc::stat = std::mem::zeroed();
        (libc::fstat(fd, &raw mut stat) == 0).then_some(stat)
    }
}

/// Releases a descriptor's `flock` and open file description locks. POSIX record locks belong to
/// the whole test process, so they never block a host.
pub(crate) fn unlock(fd: RawFd) {
    // SAFETY: all zeros are a valid `flock` that covers the whole file.
    unsafe {
        flock::real(fd, libc::LOCK_UN);
        let range = libc::flock { l_type: libc::F_UNLCK as i16, ..std::mem::zeroed() };
        libc::fcntl(fd, libc::F_OFD_SETLK, &raw const range);
    }
}
