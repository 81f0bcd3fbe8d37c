//! The namespaces of a container, for its own program and for a command that runs beside it.

use std::fs::File;
use std::io;
use std::net::IpAddr;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::path::PathBuf;
use std::sync::Arc;

use super::root::Root;
use super::shared::Shared;
use crate::error::{Context, Error, Requirement};
use crate::kernel::{Container, NewContainer};

/// The namespaces of a running container, for [`Launch::inside`](crate::Launch::inside).
#[derive(Clone)]
pub struct Interior {
    namespaces: Arc<[OwnedFd]>,
    is_confined: bool,
    shared: Shared,
}

impl Interior {
    pub(crate) fn of(pid: i32, site: Option<&Site>, shared: Shared) -> io::Result<Self> {
        let open = |kind| File::open(format!("/proc/{pid}/ns/{kind}")).map(OwnedFd::from);
        // The first gives the right to enter the others.
        let namespaces = ["user", "net", "uts", "ipc", "pid", "mnt"].into_iter().map(open);
        let is_confined = site.is_some_and(Site::is_confined);
        Ok(Interior { namespaces: namespaces.collect::<io::Result<_>>()?, is_confined, shared })
    }
}

/// The container in which a program starts.
pub(crate) enum Site {
    /// A new one, with the numbers of its user and its group unless they are ours.
    New(Arc<Root>, Option<[u32; 2]>),
    Running(Interior),
}

impl Site {
    /// Returns the plan of the start, and the path of each of its mounts.
    pub fn plan(
        &self,
        hostname: &str,
        address: Option<IpAddr>,
        ports: Vec<u16>,
    ) -> Result<(Container<'_>, Vec<PathBuf>), Error> {
        let is_confined = self.is_confined();
        match self {
            Site::Running(Interior { namespaces: entered, .. }) => {
                Ok((Container { entered, new: None, is_confined }, Vec::new()))
            }
            Site::New(root, ids) => {
                let (mounts, paths) = root.steps().to("prepare the mounts")?.into_iter().unzip();
                let new = NewContainer {
                    hostname: hostname.to_owned(),
                    address,
                    ids: *ids,
                    mounts,
                    ports,
                };
                Ok((
                    Container { entered: root.store.namespaces(), new: Some(new), is_confined },
                    paths,
                ))
            }
        }
    }

    /// Returns `/dev/null` on a read-only mount, so that a `chmod /dev/stdin` does not reach that of the machine.
    pub fn empty_input(&self) -> Option<BorrowedFd<'_>> {
        match self {
            Site::New(root, _) => Some(root.store.null_device()),
            Site::Running(_) => None,
        }
    }

    /// Gives a new program what it shares with others.
    pub fn share(&self, shared: &mut Shared) {
        match self {
            Site::New(root, _) => {
                shared.dates = root.store.dates.clone();
                shared.mount_table = root.mount_table();
                shared.root = Some(Arc::downgrade(root));
            }
            Site::Running(interior) => *shared = interior.shared.clone(),
        }
    }

    fn is_confined(&self) -> bool {
        match self {
            Site::New(root, _) => root.is_confined,
            Site::Running(interior) => interior.is_confined,
        }
    }
}

/// Describes a mount that has failed.
pub(crate) fn mount_failure<T>(path: &std::path::Path, cause: io::Error) -> Result<T, Error> {
    let cause = io::Error::new(cause.kind(), format!("{}: {cause}", path.display()));
    Err(cause).needs(Requirement::MOUNTS)
}
