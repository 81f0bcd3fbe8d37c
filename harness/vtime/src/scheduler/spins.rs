//! Lets time pass for a thread that polls. Computing takes no virtual time, so its loop would never end.
//!
//! Each reading of a clock and each call without a result adds to the *strain* of its thread. Beyond a limit the other
//! threads get their turn, and then the thread sleeps. Only counts decide this, so the run stays exact.

use std::time::Duration;

use super::Scheduler;
use super::thread::Wait;
use crate::kernel::{LOCKS_PER_CALL, Reply, TICK};

// The strain of what a thread does, roughly by its real cost.
/// A reading of the clock without a call, or a `select` of Go. Each [`TICK`]th of them is a call.
pub(super) const READINGS: u32 = TICK;
/// So many locks of the C library are a call, and 32 of them count as a reading.
pub(super) const LOCKS: u32 = LOCKS_PER_CALL / 32;
/// A read that would not block.
pub(super) const PEEK: u32 = 1;
/// Any other call that a loop can repeat until its result changes.
pub(super) const ATTEMPT: u32 = 8;
/// A wait whose time is up before it begins.
pub(super) const EXPIRED: u32 = 200;
/// What a write takes away: a thread that has results does not only poll.
const RELIEF: u32 = 100;
/// The writes to pipes and sockets at one moment after which a thread can be in an endless exchange with another.
const WRITES_MAX: u32 = 20_000;

/// The strain at one moment from which a thread sleeps, and that which it may add between two sleeps.
const LIMIT: u32 = 100_000;
const BETWEEN_SLEEPS: u32 = 8192;
/// The same for a turn of the other threads. V8's collector waits for them in a loop that reads the clock.
const BETWEEN_TURNS: u32 = 10_000;
const SHORT_SLEEP: Duration = Duration::from_millis(1);
const SHORT_SLEEPS: u32 = 100;
pub(super) const LONG_SLEEP: Duration = Duration::from_millis(10);
/// How much later than its deadline a simulation can wake a program.
pub(super) const LATENESS: Duration = Duration::from_millis(2);

#[derive(Default)]
pub(super) struct Strain {
    /// The last moment that belongs to the present loop.
    until: Duration,
    amount: u32,
    sleeps: u32,
    writes: u32,
}

impl Strain {
    pub fn relieve(&mut self) {
        self.amount = self.amount.saturating_sub(RELIEF);
    }

    /// Counts a write to a pipe or a socket. Returns whether it is one of so many that it adds to the strain.
    pub fn is_flooding(&mut self, now: Duration) -> bool {
        self.renew(now);
        self.writes = self.writes.saturating_add(1);
        self.writes > WRITES_MAX
    }

    /// Returns whether the thread's last forced sleep ends at `end`.
    pub fn sleeps_until(&self, end: Duration) -> bool {
        self.sleeps > 0 && self.until == end + LATENESS
    }

    fn renew(&mut self, now: Duration) {
        if now > self.until {
            *self = Strain { until: now, ..Strain::default() };
        }
    }

    /// Returns `Some(None)` if the other threads get their turn, and `Some` with its end for a sleep.
    fn add(&mut self, amount: u32, now: Duration) -> Option<Option<Duration>> {
        self.renew(now);
        let before = self.amount;
        self.amount += amount;
        if self.amount < LIMIT {
            return (before / BETWEEN_TURNS != self.amount / BETWEEN_TURNS).then_some(None);
        }
        let end = now + if self.sleeps < SHORT_SLEEPS { SHORT_SLEEP } else { LONG_SLEEP };
        *self = Strain {
            until: end + LATENESS,
            amount: LIMIT - BETWEEN_SLEEPS,
            sleeps: self.sleeps.saturating_add(1),
            writes: self.writes,
        };
        Some(Some(end))
    }
}

impl Scheduler {
    /// Adds to the strain of a thread. Returns a wait, after which its call ends with `reply`.
    pub(super) fn strain(
        &mut self,
        index: usize,
        amount: u32,
        reply: Reply,
    ) -> Option<(Wait, Option<Duration>)> {
        let end = self.threads[index].strain.add(amount, self.clock.elapsed)?;
        Some((if end.is_some() { Wait::Pause(reply) } else { Wait::Yield(reply) }, end))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first_sleep(strain: &mut Strain, now: Duration) -> (usize, Duration) {
        (1..).find_map(|count| Some((count, strain.add(1, now)??))).unwrap()
    }

    #[test]
    fn loop_sleeps_late_at_first_and_then_often() {
        let (mut strain, now) = (Strain::default(), Duration::from_secs(5));
        assert_eq!(first_sleep(&mut strain, now), (100_000, now + SHORT_SLEEP));
        assert_eq!(first_sleep(&mut strain, now + SHORT_SLEEP).0, 8192);
        assert_eq!(first_sleep(&mut strain, now * 2).0, 100_000);
    }

    #[test]
    fn thread_that_writes_between_its_readings_never_waits() {
        let mut strain = Strain::default();
        for _ in 0..100_000 {
            assert_eq!(strain.add(50, Duration::ZERO), None);
            strain.relieve();
        }
    }
}
