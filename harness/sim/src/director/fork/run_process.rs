//! Gives a whole run its own process, so that it can neither leak state nor end the test.

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::{Command, ExitStatus};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::{copy, exit, wait_for};
use crate::thread::os::IS_RUN_PROCESS;

/// A copy of this process. Dropping it kills the copy and the programs that it has started.
pub struct RunProcess {
    id: libc::pid_t,
    has_ended: bool,
}

impl RunProcess {
    /// Calls `run` in a copy whose standard output and error go to `output`. The caller has to make
    /// sure that no other thread holds a lock that `run` needs.
    pub fn start(output: &File, run: impl FnOnce()) -> io::Result<Self> {
        if let Some(id) = copy(usize::MAX)? {
            return Ok(RunProcess { id, has_ended: false });
        }
        IS_RUN_PROCESS.store(true, Relaxed);
        // SAFETY: the only pointer is valid for its call.
        unsafe {
            libc::setpgid(0, 0);
            libc::setrlimit(libc::RLIMIT_CORE, &libc::rlimit { rlim_cur: 0, rlim_max: 0 });
            libc::dup2(output.as_raw_fd(), libc::STDOUT_FILENO);
            libc::dup2(output.as_raw_fd(), libc::STDERR_FILENO);
        }
        let status = catch_unwind(AssertUnwindSafe(run)).is_err().into();
        // LLVM's coverage runtime sets this variable, and writes its counters in an `atexit` handler.
        if std::env::var_os("__LLVM_PROFILE_RT_INIT_ONCE").is_some() {
            std::process::exit(status);
        }
        exit(status)
    }

    /// Returns the ID of the copy and of its process group.
    pub fn id(&self) -> i32 {
        self.id
    }

    /// Returns a descriptor that becomes readable when the copy has ended.
    pub fn ending(&self) -> io::Result<OwnedFd> {
        // SAFETY: the call takes no pointer, and returns a new descriptor.
        unsafe {
            match libc::syscall(libc::SYS_pidfd_open, self.id, 0) {
                -1 => Err(io::Error::last_os_error()),
                fd => Ok(OwnedFd::from_raw_fd(fd as i32)),
            }
        }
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
            // SAFETY: the call takes no pointer, and the ID is our child's until we have waited for it.
            unsafe { libc::kill(self.id, libc::SIGKILL) };
            _ = wait_for(self.id);
        }
        // SAFETY: the call takes no pointer. Linux does not reuse a group's ID while it has members.
        unsafe { libc::killpg(self.id, libc::SIGKILL) };
    }
}

/// Waits until a descriptor is readable, and returns its index. Returns `None` after `limit` of real time.
pub fn first_readable(
    fds: &[BorrowedFd<'_>],
    limit: Option<Duration>,
) -> io::Result<Option<usize>> {
    let entry =
        |fd: &BorrowedFd| libc::pollfd { fd: fd.as_raw_fd(), events: libc::POLLIN, revents: 0 };
    let mut entries = Vec::from_iter(fds.iter().map(entry));
    let millis = limit.map_or(-1, |limit| limit.as_millis().try_into().unwrap_or(i32::MAX));
    // SAFETY: the pointer is valid for that many elements.
    while unsafe { libc::poll(entries.as_mut_ptr(), entries.len() as libc::nfds_t, millis) } < 0 {
        let error = io::Error::last_os_error();
        if error.kind() != io::ErrorKind::Interrupted {
            return Err(error);
        }
    }
    Ok(entries.iter().position(|entry| entry.revents != 0))
}

/// Makes the kernel kill a command's process when the thread that spawns it ends.
pub fn kill_with_parent(command: &mut Command) -> &mut Command {
    // SAFETY: `prctl` is async-signal-safe.
    unsafe {
        command.pre_exec(|| {
            libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as libc::c_ulong);
            Ok(())
        })
    }
}
