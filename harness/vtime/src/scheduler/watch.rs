//! Ends a moment that does not end by itself: computing takes no virtual time.

use std::time::Duration;

use super::Scheduler;
use crate::clock::real_time;
use crate::error::{Context, Error};
use crate::process::Process;

/// The real time between two looks at a busy program.
const INTERVAL: Duration = Duration::from_millis(500);
/// The readings of the clock, without any other call between them, that make a spin.
const READS_MAX: u32 = 100_000;
const READS_PER_TURN: u32 = 10_000;
/// A program that uses no CPU, as in a read from a dead disk, has this many times the limit in real time.
const REAL_TIME_FACTOR: u32 = 10;

/// The progress of one moment.
pub(super) struct Watch {
    began: Duration,
    next_look: Duration,
    /// The CPU time of the program at the first look.
    cpu_time: Option<Duration>,
    /// Whether each reading of the clock is a call, so that we can count them.
    pub is_traced: bool,
    /// The readings since the last other call.
    pub reads: u32,
}

impl Watch {
    pub fn new() -> Self {
        let began = real_time();
        Watch { began, next_look: began + INTERVAL, cpu_time: None, is_traced: false, reads: 0 }
    }

    /// Returns whether the other threads get a turn. V8's collector waits for them in such a loop.
    pub fn is_polling(&self) -> bool {
        self.reads > 0 && self.reads.is_multiple_of(READS_PER_TURN)
    }
}

impl Scheduler {
    pub(super) fn check_progress(&mut self) -> Result<(), Error> {
        if self.has_lost_thread {
            let cause = "its files in /proc cannot be opened; is the limit of open files too low?";
            return Err(std::io::Error::other(cause)).to("follow a thread of the program");
        }
        if self.watch.reads >= READS_MAX {
            return Err(Error::Spin { program: self.busy_program(), reads: READS_MAX });
        }
        let now = real_time();
        if now < self.watch.next_look {
            return Ok(());
        }
        // If this process was suspended, the time does not count.
        self.watch.began += (now - self.watch.next_look).saturating_sub(INTERVAL);
        self.watch.next_look = now + INTERVAL;
        self.watch.is_traced = true;
        self.store_clock();
        let total: Duration = self.processes.values().map(Process::cpu_time).sum();
        let used = total.saturating_sub(*self.watch.cpu_time.get_or_insert(total));
        let limit = self.settings.busy_limit;
        if used >= limit || now - self.watch.began >= limit.saturating_mul(REAL_TIME_FACTOR) {
            return Err(Error::Busy { program: self.busy_program(), time: limit });
        }
        Ok(())
    }

    fn busy_program(&self) -> String {
        let running = self.threads.iter().position(|thread| thread.is_running());
        let index = running.or_else(|| self.index(self.current));
        let process = index.map(|index| self.process(index)).or(self.processes.values().next());
        process.map(Process::name).unwrap_or_default()
    }
}
