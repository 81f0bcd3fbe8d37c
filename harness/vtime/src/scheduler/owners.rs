//! `chown` in a container. It has one user and one group, so the kernel could give a file to no other.

use rustix::io::Errno;

use super::Scheduler;
use super::dispatch::{CONTINUE, DONE, Effect};
use crate::kernel::Reply;
use crate::process::Process;

impl Scheduler {
    /// Lets a change to an owner that does not exist succeed without an effect, if Linux could allow it.
    pub(super) fn change_owner(&self, index: usize, [user, group]: [u64; 2]) -> Effect {
        let process = self.process(index);
        let is_possible =
            |map, id: u64| id as u32 == u32::MAX || is_mapped(process, map, id as u32);
        match (is_possible("uid_map", user), is_possible("gid_map", group)) {
            (true, true) => CONTINUE,
            (true, false) => DONE,
            (false, _) if is_mapped(process, "uid_map", 0) => DONE,
            (false, _) => Effect::Reply(Reply::Fail(Errno::PERM)),
        }
    }
}

/// Returns whether a number exists in the user namespace of a process.
fn is_mapped(process: &Process, map: &str, id: u32) -> bool {
    let has = |[first, _, count]: [u32; 3]| id.checked_sub(first).is_some_and(|it| it < count);
    process.id_ranges(map).into_iter().any(has)
}
