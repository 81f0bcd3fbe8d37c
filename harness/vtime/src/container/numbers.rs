//! The device and inode numbers of files.
//!
//! The real ones depend on what else the machine has mounted or opened. Even a program that only stores them can then
//! differ between runs: Python allocates an integer only above 256. So we number files in the order of their first `stat`.

use std::collections::BTreeMap;
use std::sync::Arc;

use harness_env::Lock;

/// That of NVMe disks.
const MAJOR: u32 = 259;
const FIRST_INODE: u64 = 1000;

/// Clones share their numbers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Numbers(Arc<Lock<BTreeMap<u64, Device>>>);

#[derive(Debug)]
struct Device {
    position: u32,
    inodes: BTreeMap<u64, u64>,
}

impl Numbers {
    /// Replaces a device and an inode. The devices get the minor numbers from `first_minor` on.
    pub fn translate(&self, real: [u64; 2], first_minor: u32) -> [u64; 2] {
        let [device, inode] = crate::identity::original(real);
        let mut devices = self.0.lock();
        let new = Device { position: devices.len() as u32, inodes: BTreeMap::new() };
        let Device { position, inodes } = devices.entry(device).or_insert(new);
        let next = FIRST_INODE + inodes.len() as u64;
        [rustix::fs::makedev(MAJOR, first_minor + *position), *inodes.entry(inode).or_insert(next)]
    }
}
