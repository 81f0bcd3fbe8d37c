//! `getrlimit`, `setrlimit` and `prlimit`, answered from a process's [`Limits`].

use rustix::io::Errno;
use rustix::process::Resource;

use super::{CONTINUE, DONE, Effect};
use crate::calls::Call;
use crate::limits::Limits;
use crate::scheduler::Scheduler;

impl Scheduler {
    pub(super) fn prlimit(
        &self,
        index: usize,
        call: Call,
        [first, second, third, fourth, ..]: [u64; 6],
    ) -> Result<Effect, Errno> {
        let (target, resource, new, old) = match call {
            Call::prlimit64 => (first as i32, second, third, fourth),
            _ if second == 0 => return Err(Errno::FAULT),
            Call::setrlimit => (0, first, second, 0),
            _ => (0, first, 0, second),
        };
        let (process, resource) = (self.process(index), resource as u32 as usize);
        let exchange = |pid, limits: &mut Limits| {
            let before = limits.get(resource)?;
            if new != 0 {
                limits.set(pid, resource, process.read_words(new)?)?;
            }
            process.write_words(old, before).map(|()| DONE)
        };
        self.with_limits(index, target, exchange).unwrap_or(Ok(CONTINUE))
    }

    /// Calls `action` with the real ID and the limits of the process that a thread knows as `number`; 0 is its own.
    pub(super) fn with_limits<T>(
        &self,
        index: usize,
        number: i32,
        action: impl FnOnce(i32, &mut Limits) -> T,
    ) -> Option<T> {
        let thread = &self.threads[index];
        let is_own = [0, thread.number, self.process(index).number].contains(&number);
        let mut all = self.settings.shared.limits.lock();
        let (pid, (_, limits)) = all
            .iter_mut()
            .find(|(pid, (seen, _))| if is_own { **pid == thread.pid } else { *seen == number })?;
        Some(action(*pid, limits))
    }

    /// Marks the run as inexact if a process is about to exhaust our hard limit on open files.
    pub(super) fn check_file_limit(&mut self, index: usize) {
        // The kernel assigns the lowest free number, and `pipe` needs two.
        let last = self.hidden_cap(index, Resource::Nofile).map(|cap| cap as i32 - 2);
        if last.is_some_and(|it| self.process(index).descriptor(it).is_ok()) {
            self.doubt("has reached the caller's hard limit on open files (`ulimit -Hn`)");
        }
    }

    /// Marks the run as inexact if a signal announces one of our hard limits.
    pub(in crate::scheduler) fn check_limit_signal(&mut self, index: usize, signal: i32) {
        if signal == libc::SIGXFSZ && self.hidden_cap(index, Resource::Fsize).is_some() {
            self.doubt("has reached the caller's hard limit on file size (`ulimit -Hf`)");
        }
    }

    fn hidden_cap(&self, index: usize, resource: Resource) -> Option<u64> {
        self.with_limits(index, 0, |_, limits| limits.hidden_cap(resource))?
    }
}
