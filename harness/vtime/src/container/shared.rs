//! State that a container's main program shares with the commands that run inside it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use harness_env::Lock;

use super::dates::Dates;
use super::mount_table::MountTable;
use super::numbers::Numbers;
use super::root::Root;
use crate::inputs::Recorder;
use crate::limits::Limits;

/// What a container shares with its commands.
#[derive(Clone, Default)]
pub(crate) struct Shared {
    pub hostname: String,
    pub dates: Dates,
    /// Those of the files that are on no disk. The kernel gives the devices of an ended container to another.
    pub numbers: Numbers,
    pub groups: Groups,
    pub mount_table: MountTable,
    /// `None` without namespaces.
    pub root: Option<Weak<Root>>,
    /// Each process's ID in the container and its resource limits, by its real ID.
    pub limits: Arc<Lock<BTreeMap<i32, (i32, Limits)>>>,
    /// The threads of the commands.
    pub guests: Arc<Lock<BTreeSet<i32>>>,
    pub recorder: Option<Recorder>,
    /// Both are set if the container starts as root. The first has each process by its ID in the container.
    pub users: Option<Arc<Lock<BTreeMap<i32, Credentials>>>>,
    pub first_credentials: Option<Credentials>,
}

/// Who a process believes it is.
#[derive(Clone)]
pub(crate) struct Credentials {
    /// The real, the effective and the saved one.
    pub users: [u32; 3],
    pub groups: [u32; 3],
    /// See [`Groups::members`].
    pub members: Vec<u32>,
}

/// The groups that a container sees besides its own.
#[derive(Clone, Debug, Default)]
pub struct Groups {
    /// The supplementary groups of its processes, in ascending order.
    pub members: Vec<u32>,
    /// The places of its volumes, each with the group that all of its files have, if there is one.
    pub volumes: Vec<(PathBuf, Option<u32>)>,
}
