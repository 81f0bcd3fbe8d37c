//! The namespaces of a container, for its own program and for a command that runs beside it.

use std::fs::{self, File};
use std::io;
use std::net::IpAddr;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use super::root::Root;
use super::shared::{Credentials, Groups, Shared};
use crate::error::{Context, Error, Requirement};
use crate::kernel::{self, Container, NewContainer};

/// The namespaces of a running container, for [`Launch::inside`](crate::Launch::inside).
#[derive(Clone)]
pub struct Interior {
    /// The first process's pidfd. A [snapshot](crate::Snapshot) points it at the copied process.
    first: Arc<OwnedFd>,
    /// They are opened for one command.
    namespaces: OnceLock<Arc<[OwnedFd]>>,
    is_confined: bool,
    shared: Shared,
}

impl Interior {
    pub(crate) fn of(first: Arc<OwnedFd>, site: Option<&Site>, shared: Shared) -> Self {
        Interior {
            first,
            namespaces: OnceLock::new(),
            is_confined: site.is_some_and(Site::is_confined),
            shared,
        }
    }

    fn namespaces(&self) -> io::Result<&[OwnedFd]> {
        let details = fs::read_to_string(format!("/proc/self/fdinfo/{}", self.first.as_raw_fd()))?;
        let pid =
            details.lines().find_map(|line| line.strip_prefix("Pid:")).unwrap_or_default().trim();
        let open = |kind| File::open(format!("/proc/{pid}/ns/{kind}")).map(OwnedFd::from);
        let mut all = ["net", "uts", "ipc", "pid", "mnt"]
            .into_iter()
            .map(open)
            .collect::<io::Result<Vec<_>>>()?;
        // This gives the right to enter the others. A copy is itself in a user namespace below it.
        all.insert(0, kernel::owner_of_namespace(all[0].as_fd())?);
        Ok(self.namespaces.get_or_init(|| all.into()))
    }
}

/// The container in which a program starts.
pub(crate) enum Site {
    /// A new one, with the numbers of its user and its group unless they are ours.
    New(Arc<Root>, Option<[u32; 2]>),
    Running(Box<Interior>),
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
            Site::Running(interior) => {
                let entered = interior.namespaces().to("enter the container")?;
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
                shared.first_credentials = self.first_credentials(&shared.groups);
                shared.users = shared.first_credentials.is_some().then(Arc::default);
            }
            Site::Running(interior) => *shared = interior.shared.clone(),
        }
    }

    /// Returns those with which a program starts, if users are emulated.
    pub fn first_credentials(&self, groups: &Groups) -> Option<Credentials> {
        match self {
            Site::New(_, Some([0, group])) => Some(Credentials {
                users: [0; 3],
                groups: [*group; 3],
                members: groups.members.clone(),
            }),
            Site::New(..) => None,
            Site::Running(interior) => interior.shared.first_credentials.clone(),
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
