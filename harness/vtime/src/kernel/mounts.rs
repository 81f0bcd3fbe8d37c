//! Builds the file system of a container, and the file system without a path from which it is made.
//!
//! The mounts are made in a [helper](super::helper).

use std::ffi::{CStr, CString};
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use rustix::fs::{AtFlags, FileType, Mode, OFlags, RawDir};
use rustix::io::Errno;

use super::spawn::{IdMaps, check, in_helper_within, reap, write};
use super::users::with_all_users;

/// The place of the store in its own mount namespace, from which those of containers are copied.
pub(crate) const STORE: &CStr = c"/run";
/// The file system of the disks, within the store.
const DISKS: &CStr = c"/run/disks";
/// From linux/mount.h.
const MOUNT_ATTR_RDONLY: u64 = 1;
/// The entries of /proc that Kubernetes makes read-only (`defaultReadonlyPaths`).
const SETTINGS: [&CStr; 5] = [c"bus", c"fs", c"irq", c"sys", c"sysrq-trigger"];
const PROC_FLAGS: libc::c_ulong = libc::MS_NOSUID | libc::MS_NODEV | libc::MS_NOEXEC;

/// A step that builds a file system.
pub(crate) struct Mount {
    pub kind: MountKind,
    pub source: CString,
    pub target: CString,
}

pub(crate) enum MountKind {
    Bind,
    /// The same, unless the target has disappeared.
    Cover,
    ReadOnly,
    /// The same, unless the source has disappeared.
    View,
    /// An overlay with these options.
    Overlay(CString),
    /// The same, or a read-only view if the file system of the source cannot be a layer. Nothing, if the source has
    /// disappeared.
    OverlayOrReadOnly(CString),
    /// Makes all mounts at and below the target read-only.
    Freeze,
    /// The processes of the namespace. A container that hides parts of /proc refuses that, and the source is shown.
    Processes,
    /// Pseudoterminals of its own, if the kernel has them.
    Terminals,
    /// Makes the target the root, and removes all else.
    Pivot,
}

impl Mount {
    pub(super) fn execute(&self) -> Result<(), Errno> {
        let Mount { kind, source, target } = self;
        let bind = || mount(source, target, c"", libc::MS_BIND | libc::MS_REC, c"");
        let read_only = || bind().and_then(|()| freeze(target));
        let overlay = |options| mount(c"overlay", target, c"overlay", 0, options);
        // Other programs remove files of the machine at any time.
        let unless_gone = |error| if error == Errno::NOENT { Ok(()) } else { Err(error) };
        match kind {
            MountKind::Bind => bind(),
            MountKind::Cover => bind().or_else(unless_gone),
            MountKind::ReadOnly => read_only(),
            MountKind::View => read_only().or_else(unless_gone),
            MountKind::Overlay(options) => overlay(options),
            MountKind::OverlayOrReadOnly(options) => {
                overlay(options).or_else(|_| read_only()).or_else(unless_gone)
            }
            MountKind::Freeze => freeze(target),
            MountKind::Processes => mount_processes(source, target),
            MountKind::Terminals => {
                let flags = libc::MS_NOSUID | libc::MS_NOEXEC;
                let _ = mount(c"devpts", target, c"devpts", flags, c"ptmxmode=0666,mode=0620");
                Ok(())
            }
            MountKind::Pivot => {
                rustix::process::chdir(target.as_c_str())?;
                rustix::process::pivot_root(c".", c".")?;
                // SAFETY: the string ends with a zero. The old root lies on top of the new one.
                check(unsafe { libc::umount2(c".".as_ptr(), libc::MNT_DETACH) })?;
                rustix::process::chdir(c"/")
            }
        }
    }
}

/// Creates an empty file system in new namespaces. Returns the user namespace, the mount namespace, the root folder
/// and `/dev/null`. Only these descriptors keep it, so it ends with this process at the latest.
///
/// The machine is read-only in these namespaces, and the kernel locks that in those of containers.
pub(crate) fn create_store() -> io::Result<[OwnedFd; 4]> {
    let (maps, mut store) = (IdMaps::new(None), Err(Errno::PERM));
    let users = with_all_users();
    let create = || {
        if users.is_empty() {
            maps.write()?;
        }
        // A kernel that cannot do this refuses the mounts of a container too. A new /proc needs a writable old one.
        if freeze(c"/").is_ok() {
            set_attributes(c"/proc", 0, [0, MOUNT_ATTR_RDONLY])?;
        }
        mount(c"tmpfs", STORE, c"tmpfs", 0, c"mode=755")?;
        rustix::fs::mkdir(DISKS, Mode::RWXU)?;
        mount(c"/dev/vdb", DISKS, c"tmpfs", 0, c"mode=755")?;
        let open = |path| rustix::fs::open(path, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty());
        Ok([
            open(c"/proc/self/ns/user")?,
            open(c"/proc/self/ns/mnt")?,
            open(STORE)?,
            open(c"/dev/null")?,
        ])
    };
    let flags = libc::CLONE_NEWNS | if users.is_empty() { libc::CLONE_NEWUSER } else { 0 };
    // SAFETY: `create` only makes system calls.
    let (_, helper) = unsafe { in_helper_within(users, flags, &mut || store = create()) }?;
    reap(helper.as_fd());
    Ok(store?)
}

/// Covers a container's `/proc` with that of a new PID namespace, whose next process follows `last_pid`. `entered` are
/// the user, mount and PID namespaces. An earlier cover is removed first.
pub(crate) fn renew_processes(
    entered: &[OwnedFd; 3],
    is_covered: bool,
    last_pid: i32,
) -> io::Result<()> {
    let last_pid = last_pid.to_string();
    let renew = || {
        if is_covered {
            // SAFETY: the string ends with a zero.
            check(unsafe { libc::umount2(c"/proc".as_ptr(), libc::MNT_DETACH) })?;
        }
        mount(c"proc", c"/proc", c"proc", PROC_FLAGS, c"")?;
        write(c"/proc/sys/kernel/ns_last_pid", last_pid.as_bytes())?;
        protect_settings(c"/proc")
    };
    // SAFETY: `renew` only makes system calls.
    unsafe { within(entered, &renew) }
}

/// Gives the user and the group of a process their old numbers in its new user namespace, whose parent is `parent`.
/// The process could do that itself only if its user is not root, or if it had kept its capabilities.
pub(crate) fn map_ids(parent: &OwnedFd, pid: i32, ids: [u64; 2]) -> io::Result<()> {
    let lines = ids.map(|id| format!("{id} {id} 1"));
    let [users, groups] =
        ["uid_map", "gid_map"].map(|name| CString::new(format!("/proc/{pid}/{name}")));
    let (users, groups) = (users?, groups?);
    let map =
        || write(&users, lines[0].as_bytes()).and_then(|()| write(&groups, lines[1].as_bytes()));
    // SAFETY: `map` only makes system calls.
    unsafe { within(std::slice::from_ref(parent), &map) }
}

/// Makes a mount forget the names that nothing uses. `entered` are its user and mount namespaces.
pub(crate) fn drop_cached_names(entered: &[OwnedFd; 2], point: &Path) -> io::Result<()> {
    let point = CString::new(point.as_os_str().as_bytes())?;
    // SAFETY: this only makes a system call. It changes no option, but `reconfigure_super` shrinks the cache.
    unsafe { within(entered, &|| mount(c"", &point, c"", libc::MS_REMOUNT, c"")) }
}

/// # Safety
/// As [`in_helper_within`].
unsafe fn within(entered: &[OwnedFd], work: &dyn Fn() -> Result<(), Errno>) -> io::Result<()> {
    let mut result = Err(Errno::PERM);
    // SAFETY: the caller's promise.
    let (_, helper) = unsafe { in_helper_within(entered, 0, &mut || result = work()) }?;
    reap(helper.as_fd());
    Ok(result?)
}

/// Shows the processes of this namespace, or else those of `source`. Nothing of the machine can be written there.
///
/// The kernel judges a write to its settings by the user outside of the namespace, possibly root. That user can also
/// change the mode of any entry, for the whole machine.
fn mount_processes(source: &CStr, target: &CStr) -> Result<(), Errno> {
    match mount(c"proc", target, c"proc", PROC_FLAGS, c"") {
        Ok(()) => protect_settings(target),
        Err(_) => show_read_only(source, target),
    }
}

fn protect_settings(target: &CStr) -> Result<(), Errno> {
    let flags = libc::MS_REMOUNT | libc::MS_BIND | PROC_FLAGS;
    let remount = |more| mount(c"", target, c"", flags | more, c"");
    // A bind mount inherits this from its source.
    remount(libc::MS_RDONLY)?;
    let open = |path, flags| rustix::fs::open(path, flags | OFlags::CLOEXEC, Mode::empty());
    let (before, folder) = (open(c".", OFlags::PATH), open(target, OFlags::DIRECTORY)?);
    rustix::process::fchdir(&folder)?;
    let (user, mut buffer) = (rustix::process::geteuid().as_raw(), [MaybeUninit::uninit(); 4096]);
    let mut entries = RawDir::new(&folder, &mut buffer);
    while let Some(entry) = entries.next().transpose()? {
        let name = entry.file_name();
        let is_shared = entry.file_type() != FileType::Symlink
            && !matches!(name.to_bytes(), [b'.' | b'0'..=b'9', ..]);
        let is_ours = || {
            rustix::fs::statat(&folder, name, AtFlags::empty()).is_ok_and(|it| it.st_uid == user)
        };
        if is_shared && (SETTINGS.contains(&name) || is_ours()) {
            mount(name, name, c"", libc::MS_BIND, c"")?;
        }
    }
    remount(0)?;
    before.and_then(rustix::process::fchdir).or_else(|_| rustix::process::chdir(c"/"))
}

/// Shows a folder of the kernel with all mounts below it. Before Linux 5.12, it stays as it is.
fn show_read_only(source: &CStr, target: &CStr) -> Result<(), Errno> {
    mount(source, target, c"", libc::MS_BIND | libc::MS_REC, c"")?;
    freeze(target).or_else(|error| if error == Errno::NOSYS { Ok(()) } else { Err(error) })
}

fn mount(
    source: &CStr,
    target: &CStr,
    kind: &CStr,
    flags: libc::c_ulong,
    options: &CStr,
) -> Result<(), Errno> {
    let [source, target, kind, options] = [source, target, kind, options].map(CStr::as_ptr);
    // SAFETY: the strings end with a zero.
    check(unsafe { libc::mount(source, target, kind, flags, options.cast()) })
}

fn freeze(target: &CStr) -> Result<(), Errno> {
    set_attributes(target, libc::AT_RECURSIVE, [MOUNT_ATTR_RDONLY, 0])
}

fn set_attributes(target: &CStr, flags: libc::c_int, [set, clear]: [u64; 2]) -> Result<(), Errno> {
    // The fields of `struct mount_attr`: set, clear, propagation and user namespace.
    let attributes: [u64; 4] = [set, clear, 0, 0];
    let (call, size) = (libc::SYS_mount_setattr, size_of_val(&attributes));
    let (folder, flags) = (libc::c_long::from(libc::AT_FDCWD), libc::c_long::from(flags));
    // SAFETY: the kernel reads the string, and `size` bytes of the attributes.
    let result =
        unsafe { libc::syscall(call, folder, target.as_ptr(), flags, attributes.as_ptr(), size) };
    check(result as libc::c_int)
}
