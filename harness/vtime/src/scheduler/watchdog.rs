//! Ends the run if a moment does not end. These limits change no run that completes.

use std::time::Duration;

use super::Scheduler;
use super::spins::LATENESS;
use crate::clock::real_time;
use crate::error::Error;
use crate::process::Process;

/// The real time between two looks at a busy program.
const INTERVAL: Duration = Duration::from_millis(500);
/// Time in the kernel counts for this much less. Most of it goes to passing calls to us, which Linux would not spend.
const KERNEL_DISCOUNT: u32 = 10;
/// The real time for which it may use no CPU time at all, as in a read from a dead disk.
const STUCK_LIMIT: Duration = Duration::from_secs(45);

/// The progress of one moment, or of all moments of a loop without calls.
pub(super) struct Watchdog {
    next_look: Duration,
    /// The moment until which a thread in such a loop sleeps.
    pub spins_until: Option<Duration>,
    /// The CPU time of the program at the first look, and at the last one.
    cpu_time: Option<[Duration; 2]>,
    /// The real time for which that has not changed.
    idle: Duration,
}

impl Watchdog {
    pub fn new() -> Self {
        Watchdog {
            next_look: real_time() + INTERVAL,
            spins_until: None,
            cpu_time: None,
            idle: Duration::ZERO,
        }
    }

    /// Begins to watch the moment `now`, unless that belongs to a loop.
    pub fn renew(&mut self, now: Duration) {
        if self.spins_until.is_none_or(|until| until + LATENESS < now) {
            *self = Watchdog::new();
        }
    }
}

impl Scheduler {
    pub(super) fn check_progress(&mut self) -> Result<(), Error> {
        let (now, watchdog) = (real_time(), &mut self.watchdog);
        if now < watchdog.next_look {
            return Ok(());
        }
        let _ = self.preview.as_ref().map(super::Preview::show);
        watchdog.next_look = now + INTERVAL;
        let times = self.processes.values().map(Process::cpu_time);
        let total: Duration = times.map(|[own, kernel]| own + kernel / KERNEL_DISCOUNT).sum();
        let [first, last] = watchdog.cpu_time.get_or_insert([total; 2]);
        watchdog.idle = if std::mem::replace(last, total) == total {
            watchdog.idle + INTERVAL
        } else {
            Duration::ZERO
        };
        let limit = self.settings.busy_limit;
        if total.saturating_sub(*first) >= limit {
            Err(Error::Busy { program: self.busy_program(), time: limit })
        } else if watchdog.idle >= STUCK_LIMIT {
            let seconds = STUCK_LIMIT.as_secs();
            Err(self.unfollowed(&format!("has waited in the kernel for {seconds} s of real time")))
        } else {
            Ok(())
        }
    }

    /// Returns the error for something that the running thread does.
    pub(super) fn unfollowed(&self, action: &str) -> Error {
        Error::Unfollowed { program: self.busy_program(), action: action.to_owned() }
    }

    fn busy_program(&self) -> String {
        let running = self.threads.iter().position(|thread| thread.is_running());
        let index = running.or_else(|| self.index(self.current));
        let process = index.map(|index| self.process(index)).or(self.processes.values().next());
        process.map_or_default(Process::name)
    }
}
