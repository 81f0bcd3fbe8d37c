//! The users of a container that starts as root.
//!
//! The kernel gives it one user, and keeps treating every process as that. We remember whom each process has become,
//! and tell it that it owns all files. That is enough for an entry point that calls `chown` and then drops its rights.

use std::os::fd::AsFd;

use rustix::io::Errno;

use super::{CONTINUE, DONE, Effect};
use crate::calls::Call;
use crate::container::Credentials;
use crate::kernel::{self, Reply};
use crate::scheduler::Scheduler;

/// The argument that leaves a number as it is.
const KEEP: u32 = u32::MAX;
/// `NGROUPS_MAX`.
const GROUPS_MAX: u32 = 65_536;
const EFFECTIVE: usize = 1;

impl Scheduler {
    /// Returns `None` unless users are emulated.
    pub(super) fn credentials(&self, number: i32) -> Option<Credentials> {
        self.settings.shared.users.as_ref()?.lock().get(&number).cloned()
    }

    /// Returns the effective user and group of a thread's process, if they are emulated.
    pub(super) fn emulated_ids(&self, index: usize) -> Option<[u32; 2]> {
        self.credentials(self.process(index).number)
            .map(|it| [it.users[EFFECTIVE], it.groups[EFFECTIVE]])
    }

    /// Executes a call that [is about users](Call::is_about_users).
    pub(super) fn user(
        &self,
        index: usize,
        call: Call,
        arguments: [u64; 6],
    ) -> Result<Effect, Errno> {
        use Call::*;
        let process = self.process(index);
        let Some(mut own) = self.credentials(process.number) else { return Ok(CONTINUE) };
        let (is_root, [first, second, third, ..]) =
            (own.users[EFFECTIVE] == 0, arguments.map(|it| it as u32));
        let is_of_user =
            matches!(call, getuid | geteuid | getresuid | setuid | setreuid | setresuid | setfsuid);
        let ids = if is_of_user { &mut own.users } else { &mut own.groups };
        let answer = |id: u32| Ok(Effect::Reply(Reply::Return(id.into())));
        let wanted = match call {
            getuid | getgid => return answer(ids[0]),
            geteuid | getegid | setfsuid | setfsgid => return answer(ids[EFFECTIVE]),
            getresuid | getresgid => {
                let mut places = arguments.into_iter().zip(*ids);
                return places
                    .try_for_each(|(address, id)| process.write(address, &id.to_le_bytes()))
                    .map(|()| DONE);
            }
            setuid | setgid if is_root => [first; 3],
            setuid | setgid => [KEEP, first, KEEP],
            setreuid | setregid if first == KEEP && [KEEP, ids[0]].contains(&second) => {
                [KEEP, second, KEEP]
            }
            setreuid | setregid => {
                [first, second, if second == KEEP { ids[EFFECTIVE] } else { second }]
            }
            setresuid | setresgid => [first, second, third],
            _ => [KEEP; 3],
        };
        // `setpriv` keeps its capabilities to change its groups after its user, so only a change of the user is refused.
        if is_of_user && !is_root && wanted.iter().any(|id| *id != KEEP && !ids.contains(id)) {
            return Err(Errno::PERM);
        }
        *ids =
            [0, 1, 2].map(|place| if wanted[place] == KEEP { ids[place] } else { wanted[place] });
        if call == setgroups {
            let mut bytes =
                vec![0; 4 * (first <= GROUPS_MAX).then_some(first).ok_or(Errno::INVAL)? as usize];
            process.read(arguments[1], &mut bytes)?;
            own.members = bytes.as_chunks().0.iter().copied().map(u32::from_le_bytes).collect();
            own.members.sort_unstable();
        }
        self.settings
            .shared
            .users
            .iter()
            .for_each(|all| _ = all.lock().insert(process.number, own.clone()));
        Ok(DONE)
    }

    /// Executes `getsockopt` for `SO_PEERCRED`, unless the kernel's answer is right.
    pub(super) fn describe_peer(
        &self,
        index: usize,
        arguments: [u64; 6],
    ) -> Option<Result<Effect, Errno>> {
        let ([descriptor, _, _, address, length, _], process) = (arguments, self.process(index));
        self.settings.shared.users.as_ref()?;
        let pid = kernel::peer_process(process.descriptor(descriptor as i32).ok()?.as_fd())?;
        let number = self.settings.shared.limits.lock().get(&pid)?.0;
        let Credentials { users, groups, .. } = self.credentials(number)?;
        let bytes =
            [number as u32, users[EFFECTIVE], groups[EFFECTIVE]].map(u32::to_le_bytes).concat();
        let size = bytes.len().min(process.read_u32(length).ok()? as usize);
        let written = process.write(address, &bytes[..size]);
        Some(
            written
                .and_then(|()| process.write(length, &(size as u32).to_le_bytes()))
                .map(|()| DONE),
        )
    }
}
