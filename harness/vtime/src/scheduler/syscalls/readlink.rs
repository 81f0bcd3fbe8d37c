//! `readlink` of `/proc/PID/fd/N`. It shows a simulated socket under the inode that `/proc/net` lists, so that `ss`,
//! `netstat` and `lsof` find the owner.

use std::os::fd::OwnedFd;
use std::path::Path;

use rustix::fs::{Mode, OFlags, fstat, fstatfs, openat};
use rustix::io::Errno;

use super::{CONTINUE, Effect};
use crate::calls::Call;
use crate::identity;
use crate::kernel::Reply;
use crate::scheduler::Scheduler;

/// From linux/magic.h.
const SOCKFS_MAGIC: rustix::fs::FsWord = 0x534f_434b;

impl Scheduler {
    pub(super) fn readlink(
        &self,
        index: usize,
        call: Call,
        [first, second, third, fourth, ..]: [u64; 6],
    ) -> Result<Effect, Errno> {
        let (directory, path, buffer, size) = match call {
            Call::readlink => (libc::AT_FDCWD, first, second, third as i32),
            _ => (first as i32, second, third, fourth as i32),
        };
        let process = self.process(index);
        let path = process
            .read_path(path)
            .ok()
            .and_then(|it| self.threads[index].task.absolute(directory, &it));
        let inode = path.and_then(|it| self.listed_inode(&self.open_fd_link(index, &it)?));
        let (Some(inode), 1..) = (inode, size) else { return Ok(CONTINUE) };
        let mut target = format!("socket:[{inode}]");
        target.truncate(size as usize);
        process.write(buffer, target.as_bytes())?;
        Ok(Effect::Reply(Reply::Return(target.len() as i64)))
    }

    /// Opens the target of a path such as `/proc/7/fd/3`. Returns `None` for other paths.
    pub(super) fn open_fd_link(&self, index: usize, path: &Path) -> Option<OwnedFd> {
        let (directory, name) = (path.parent()?, path.file_name()?.to_str()?);
        if ["/proc/self/fd", "/proc/thread-self/fd", "/dev/fd"].map(Path::new).contains(&directory)
        {
            self.process(index).descriptor(name.parse().ok()?).ok()
        } else if directory.starts_with("/proc") && directory.ends_with("fd") {
            let directory = self.threads[index].task.look_up(directory)?;
            openat(directory, name, OFlags::PATH | OFlags::CLOEXEC, Mode::empty()).ok()
        } else {
            None
        }
    }

    /// Returns a file's inode in `/proc/net`, if it is a simulated socket.
    pub(super) fn listed_inode(&self, file: &OwnedFd) -> Option<u64> {
        let listed = self.member.as_ref()?.listed_inode(identity::inode(&fstat(file).ok()?))?;
        (fstatfs(file).ok()?.f_type == SOCKFS_MAGIC).then_some(listed)
    }
}
