//! The further path functions that C libraries use, and renames that bypass the C library.

use std::ffi::{CStr, c_char, c_int, c_long, c_uint, c_void};
use std::sync::Once;

use libc::{AT_FDCWD, AT_SYMLINK_NOFOLLOW, O_CREAT, O_TRUNC, O_WRONLY};

use super::files::{Name, absolute, alter, change, locate, locate_read, make_link};
use super::last_error;
use super::stamps::revise_stat;
use crate::posix::files::discards_change;
use crate::posix::{FileCall, FileRead, footprint, with_system};

overrides! {
    fn access(path: Name, mode: c_int) -> c_int {
        Some(access::real(locate_read(AT_FDCWD, path, FileRead::Status)?.as_ptr(), mode))
    }

    fn faccessat(directory: c_int, path: Name, mode: c_int, flags: c_int) -> c_int {
        let path = locate_read(directory, path, FileRead::Status)?;
        Some(faccessat::real(directory, path.as_ptr(), mode, flags))
    }

    fn readlinkat(directory: c_int, path: Name, to: *mut c_char, room: usize) -> isize {
        let path = locate_read(directory, path, FileRead::Content)?;
        Some(readlinkat::real(directory, path.as_ptr(), to, room))
    }

    fn statfs(path: Name, to: *mut libc::statfs) -> c_int {
        Some(statfs::real(locate(path)?.as_ptr(), to))
    }

    fn statfs64(path: Name, to: *mut libc::statfs64) -> c_int {
        Some(statfs64::real(locate(path)?.as_ptr(), to))
    }

    fn statvfs(path: Name, to: *mut libc::statvfs) -> c_int {
        Some(statvfs::real(locate(path)?.as_ptr(), to))
    }

    fn statvfs64(path: Name, to: *mut libc::statvfs64) -> c_int {
        Some(statvfs64::real(locate(path)?.as_ptr(), to))
    }
}

/// Before release 2.33, glibc has no symbols with these names, so they call the kernel.
macro_rules! stat_functions {
    ($($name:ident: $flags:expr,)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name(path: Name, to: *mut c_void) -> c_int {
            fstatat(AT_FDCWD, path, to, $flags)
        }
    )*};
}

stat_functions! {
    stat: 0,
    stat64: 0,
    lstat: AT_SYMLINK_NOFOLLOW,
    lstat64: AT_SYMLINK_NOFOLLOW,
}

#[unsafe(no_mangle)]
unsafe extern "C" fn fstatat(directory: c_int, path: Name, to: *mut c_void, flags: c_int) -> c_int {
    let located = locate_read(directory, path, FileRead::Status);
    let path = located.as_deref().map_or(path, CStr::as_ptr);
    let [directory, flags] = [directory, flags].map(c_long::from);
    let result = libc::syscall(libc::SYS_newfstatat, directory, path, to, flags) as c_int;
    if result == 0 && located.is_some() {
        revise_stat(&mut *to.cast());
    }
    result
}

#[unsafe(no_mangle)]
unsafe extern "C" fn fstatat64(
    directory: c_int,
    path: Name,
    to: *mut c_void,
    flags: c_int,
) -> c_int {
    fstatat(directory, path, to, flags)
}

overrides! {
    fn fopen(path: Name, mode: Name) -> *mut c_void {
        open_stream(path, mode)
    }

    fn fopen64(path: Name, mode: Name) -> *mut c_void {
        open_stream(path, mode)
    }

    fn remove(path: Name) -> c_int {
        alter(AT_FDCWD, path, |path| remove::real(path))
    }

    fn truncate(path: Name, length: i64) -> c_int {
        alter(AT_FDCWD, path, |path| truncate::real(path, length))
    }

    fn truncate64(path: Name, length: i64) -> c_int {
        alter(AT_FDCWD, path, |path| truncate::real(path, length))
    }

    fn utimensat(directory: c_int, path: Name, times: *const libc::timespec, flags: c_int) -> c_int {
        alter(directory, path, |path| utimensat::real(directory, path, times, flags))
    }

    fn link(from: Name, to: Name) -> c_int {
        let from = locate(from)?;
        make_link(AT_FDCWD, to, |to| link::real(from.as_ptr(), to))
    }

    fn renameat(source: c_int, from: Name, target: c_int, to: Name) -> c_int {
        Some(rename(source, from, target, to, 0))
    }

    fn fchmodat(directory: c_int, path: Name, mode: c_uint, flags: c_int) -> c_int {
        alter(directory, path, |path| fchmodat::real(directory, path, mode, flags))
    }

    fn chown(path: Name, user: c_uint, group: c_uint) -> c_int {
        alter(AT_FDCWD, path, |path| chown::real(path, user, group))
    }

    fn creat(path: Name, mode: c_uint) -> c_int {
        Some(libc::open(path, O_WRONLY | O_CREAT | O_TRUNC, mode))
    }

    fn creat64(path: Name, mode: c_uint) -> c_int {
        Some(creat(path, mode))
    }

    fn mkstemp(template: *mut c_char) -> c_int {
        fill_template(template, |template| mkstemp::real(template))
    }

    fn mkstemp64(template: *mut c_char) -> c_int {
        Some(mkstemp(template))
    }

    fn mkdtemp(template: *mut c_char) -> *mut c_char {
        let created = fill_template(template, |template| mkdtemp::real(template))?;
        Some(if created.is_null() { created } else { template })
    }
}

/// Before release 2.28, glibc has no symbol with this name.
#[unsafe(no_mangle)]
unsafe extern "C" fn renameat2(
    source: c_int,
    from: Name,
    target: c_int,
    to: Name,
    flags: c_uint,
) -> c_int {
    rename(source, from, target, to, flags)
}

/// Calls `create` with the real path behind a template, and copies the chosen name back.
unsafe fn fill_template<T>(
    template: *mut c_char,
    create: impl FnOnce(*mut c_char) -> T,
) -> Option<T> {
    const ENDING: &[u8] = b"XXXXXX\0";
    let own = CStr::from_ptr(template).to_bytes_with_nul();
    let own_start = own.strip_suffix(ENDING)?.len();
    let mut real = locate(template)?.to_bytes_with_nul().to_vec();
    let real_start = real.strip_suffix(ENDING)?.len();
    let result = create(real.as_mut_ptr().cast());
    footprint::note_creation(&absolute(AT_FDCWD, CStr::from_ptr(real.as_ptr().cast())));
    template.add(own_start).copy_from(real[real_start..].as_ptr().cast(), ENDING.len());
    Some(result)
}

unsafe fn open_stream(path: Name, mode: Name) -> Option<*mut c_void> {
    let has_any =
        |letters: &[u8]| CStr::from_ptr(mode).to_bytes().iter().any(|it| letters.contains(it));
    let path =
        if has_any(b"r") { locate_read(AT_FDCWD, path, FileRead::Content) } else { locate(path) }?;
    let is_discarded = has_any(b"wa+") && discards_change();
    if has_any(b"wa+") && !is_discarded {
        // The stream's own writes bypass our functions.
        let path = absolute(AT_FDCWD, &path);
        footprint::note_change(&path);
        with_system(|it| it.on_file_change(FileCall::Write, &path, false));
    }
    Some(fopen::real(if is_discarded { c"/dev/null" } else { &path }.as_ptr(), mode))
}

unsafe fn rename(source: c_int, from: Name, target: c_int, to: Name, flags: c_uint) -> c_int {
    let located = locate(from);
    let from = located.as_deref().map_or(from, CStr::as_ptr);
    if let Some((from, to)) = located.as_ref().zip(locate(to)).filter(|_| !discards_change()) {
        let [from, to] = [absolute(source, from), absolute(target, &to)];
        footprint::note_rename(&from, &to);
        with_system(|system| system.on_file_change(FileCall::Rename(&from), &to, false));
    }
    let [source, target] = [source, target].map(c_long::from);
    let real = |to: Name| {
        libc::syscall(libc::SYS_renameat2, source, from, target, to, c_long::from(flags)) as c_int
    };
    change(to, real).unwrap_or_else(|| real(to))
}

/// Handles the `SIGSYS` with which the [filter](super::seccomp) reports a raw rename, as rustix
/// makes for tempfile's `persist`.
pub(super) fn handle_raw_renames() {
    static INSTALL: Once = Once::new();
    // SAFETY: all zeros are a valid `sigaction`, and the handler has the signature for `SA_SIGINFO`.
    INSTALL.call_once(|| unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = on_raw_rename as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_NODEFER;
        libc::sigaction(libc::SIGSYS, &raw const action, std::ptr::null_mut());
    });
}

/// The thread itself has caused the signal, with a system call. So any code may run here.
unsafe extern "C" fn on_raw_rename(
    _: c_int,
    _: *mut libc::siginfo_t,
    context: *mut libc::ucontext_t,
) {
    let registers = &mut (*context).uc_mcontext;
    #[cfg(target_arch = "x86_64")]
    let ([number, source, from, target, to, flags], result) = {
        use libc::{REG_R8, REG_R10, REG_RAX, REG_RDI, REG_RDX, REG_RSI};
        let names = [REG_RAX, REG_RDI, REG_RSI, REG_RDX, REG_R10, REG_R8];
        (names.map(|name| registers.gregs[name as usize]), &mut registers.gregs[REG_RAX as usize])
    };
    #[cfg(target_arch = "aarch64")]
    let ([number, source, from, target, to, flags], result) =
        ([8, 0, 1, 2, 3, 4].map(|index| registers.regs[index] as i64), &mut registers.regs[0]);
    let flags = if number == libc::SYS_renameat2 { flags as c_uint } else { 0 };
    let status = rename(source as c_int, from as Name, target as c_int, to as Name, flags);
    *result = i64::from(if status == 0 { 0 } else { -last_error() }) as _;
}
