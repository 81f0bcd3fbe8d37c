//! Unix sockets that listen at a path.
//!
//! The path leads to the socket that was bound to it, so a copy replaces the file. The first process that has the
//! socket does that, because the path can be relative to its directory.

use std::ffi::OsStr;
use std::fs::File;
use std::io::ErrorKind::NotFound;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use rustix::event::PollFlags;
use rustix::net::{self, AddressFamily, SocketAddrUnix, SocketType, sockopt};
use syscalls::x86_64::Sysno;

use super::descriptors::Holder;
use super::error::{Result, refuse};
use super::remote::Batch;
use super::sockets::events;
use crate::task::Task;

pub(super) struct Listener {
    kind: SocketType,
    path: PathBuf,
    mode: u32,
}

impl Listener {
    /// Returns `None` for any other socket.
    pub fn save(socket: BorrowedFd<'_>, holder: &Holder<'_>) -> Result<Option<Self>> {
        if sockopt::socket_domain(socket)? != AddressFamily::UNIX
            || !sockopt::socket_acceptconn(socket)?
        {
            return Ok(None);
        }
        let address = SocketAddrUnix::try_from(net::getsockname(socket)?)?;
        let Some(path) = address.path_bytes().map(|it| Path::new(OsStr::from_bytes(it))) else {
            let name = String::from_utf8_lossy(address.abstract_name().unwrap_or_default());
            return refuse(format!("listens on the abstract Unix socket @{name}"));
        };
        let find = |task: Task| task.look_up(&task.absolute(libc::AT_FDCWD, path)?);
        let file = Task::open(holder.pid).and_then(find).map(File::from);
        match file.ok_or(NotFound.into()).and_then(|file| file.metadata()) {
            Ok(_) if events(socket).contains(PollFlags::IN) => {
                refuse(format!("has not accepted a connection to {}", path.display()))
            }
            Ok(file) if file.file_type().is_socket() => Ok(Some(Listener {
                kind: sockopt::socket_type(socket)?,
                path: path.into(),
                mode: file.mode(),
            })),
            _ => refuse(format!("listens on {}, which has been moved or removed", path.display())),
        }
    }

    pub fn create(&self) -> Result<OwnedFd> {
        Ok(crate::kernel::unix_socket(self.kind.as_raw() as i32)?)
    }

    /// Lets a copy listen with its descriptor `number`.
    pub fn bind(&self, number: i32, batch: &mut Batch<'_>) {
        let address =
            [&(libc::AF_UNIX as u16).to_le_bytes(), self.path.as_os_str().as_bytes()].concat();
        let (path, length) = (batch.put_path(&self.path), address.len() as u64);
        let address = batch.put(&address);
        batch.call(Sysno::unlink, &[path]);
        batch.call(Sysno::bind, &[number as u64, address, length]);
        batch.call(Sysno::chmod, &[path, (self.mode & 0o7777).into()]);
        // No call tells the original's backlog.
        batch.call(Sysno::listen, &[number as u64, libc::SOMAXCONN as u64]);
    }
}
