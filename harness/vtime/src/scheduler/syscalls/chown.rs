//! Groups and `chown` in a container. The kernel gives it one user and one group, so we answer for the others.

use std::os::fd::{AsRawFd, OwnedFd};

use rustix::io::Errno;

use super::{CONTINUE, DONE, Effect};
use crate::kernel::Reply;
use crate::process::Process;
use crate::scheduler::Scheduler;

impl Scheduler {
    /// Executes `getgroups`.
    pub(super) fn list_groups(
        &self,
        index: usize,
        size: i32,
        address: u64,
    ) -> Result<Effect, Errno> {
        let own = self.credentials(self.process(index).number);
        let groups = own.as_ref().map_or(&self.settings.shared.groups.members, |it| &it.members);
        if size != 0 {
            usize::try_from(size).ok().filter(|it| *it >= groups.len()).ok_or(Errno::INVAL)?;
            let bytes = Vec::from_iter(groups.iter().flat_map(|it| it.to_le_bytes()));
            self.process(index).write(address, &bytes)?;
        }
        Ok(Effect::Reply(Reply::Return(groups.len() as i64)))
    }

    /// Returns the group that a file has because of its volume.
    pub(super) fn group_of_volume(&self, file: &OwnedFd) -> Option<u32> {
        let volumes = &self.settings.shared.groups.volumes;
        volumes.iter().find_map(|(_, group)| *group)?;
        let path = std::fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).ok()?;
        let around = volumes.iter().filter(|(place, _)| path.starts_with(place));
        around.max_by_key(|(place, _)| place.as_os_str().len())?.1
    }

    /// Lets a change to an owner that does not exist succeed without an effect, if Linux could allow it.
    pub(super) fn change_owner(&self, index: usize, [user, group]: [u64; 2]) -> Effect {
        let process = self.process(index);
        let is_possible =
            |map, id: u64| id as u32 == u32::MAX || is_mapped(process, map, id as u32);
        // The groups of a machine's user are not known.
        let members = &self.settings.shared.groups.members;
        match (is_possible("uid_map", user), is_possible("gid_map", group)) {
            (true, true) => CONTINUE,
            (true, false) if members.is_empty() || members.contains(&(group as u32)) => DONE,
            _ if is_mapped(process, "uid_map", 0) => DONE,
            _ => Effect::Reply(Reply::Fail(Errno::PERM)),
        }
    }
}

/// Returns whether a number exists in the user namespace of a process.
fn is_mapped(process: &Process, map: &'static str, id: u32) -> bool {
    let has = |[first, _, count]: [u32; 3]| id.checked_sub(first).is_some_and(|it| it < count);
    process.id_ranges(map).into_iter().any(has)
}
