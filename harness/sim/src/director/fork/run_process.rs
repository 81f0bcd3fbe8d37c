//! Gives a whole run its own process, so that it can neither leak state nor end the test.

use std::fs::File;
use std::io;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::{Command, ExitStatus};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{self, Pid, PidfdFlags, Resource, Rlimit, Signal};

use super::{Quiet, copy, exit, wait_for};
use crate::thread::os::IS_RUN_PROCESS;

/// A copy of this process. Dropping it kills the copy and the programs that it has started.
pub struct RunProcess {
    id: Pid,
    has_ended: bool,
}

impl RunProcess {
    /// Calls `run` in a copy whose standard output and error go to `output`.
    pub fn start(quiet: Quiet, output: &File, run: impl FnOnce()) -> io::Result<Self> {
        if let Some(id) = copy(quiet)? {
            return Ok(RunProcess { id, has_ended: false });
        }
        IS_RUN_PROCESS.store(true, Relaxed);
        _ = process::setpgid(None, None);
        _ = process::setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) });
        _ = rustix::stdio::dup2_stdout(output);
        _ = rustix::stdio::dup2_stderr(output);
        let status = catch_unwind(AssertUnwindSafe(run)).is_err().into();
        // LLVM's coverage runtime sets this variable, and writes its counters in an `atexit` handler.
        if std::env::var_os("__LLVM_PROFILE_RT_INIT_ONCE").is_some() {
            std::process::exit(status);
        }
        exit(status)
    }

    /// Returns the ID of the copy and of its process group.
    pub fn id(&self) -> i32 {
        self.id.as_raw_pid()
    }

    /// Returns a descriptor that becomes readable when the copy has ended.
    pub fn ending(&self) -> io::Result<OwnedFd> {
        Ok(process::pidfd_open(self.id, PidfdFlags::empty())?)
    }

    /// Waits until the copy has ended.
    pub fn wait(mut self) -> io::Result<ExitStatus> {
        self.has_ended = true;
        wait_for(self.id)
    }
}

impl Drop for RunProcess {
    fn drop(&mut self) {
        if !self.has_ended {
            _ = process::kill_process(self.id, Signal::KILL);
            _ = wait_for(self.id);
        }
        // Linux does not reuse a group's ID while it has members.
        _ = process::kill_process_group(self.id, Signal::KILL);
    }
}

/// Waits until a descriptor is readable, and returns its index. Returns `None` after `limit` of real time.
pub fn first_readable(
    fds: &[BorrowedFd<'_>],
    limit: Option<Duration>,
) -> io::Result<Option<usize>> {
    let mut entries = Vec::from_iter(fds.iter().map(|fd| PollFd::new(fd, PollFlags::IN)));
    let limit = limit.and_then(|limit| Timespec::try_from(limit).ok());
    rustix::io::retry_on_intr(|| poll(&mut entries, limit.as_ref()))?;
    Ok(entries.iter().position(|entry| !entry.revents().is_empty()))
}

/// Makes the kernel kill a command's process when the thread that spawns it ends.
pub fn kill_with_parent(command: &mut Command) -> &mut Command {
    // SAFETY: `prctl` is async-signal-safe.
    unsafe {
        command.pre_exec(|| Ok(process::set_parent_process_death_signal(Some(Signal::KILL))?))
    }
}
