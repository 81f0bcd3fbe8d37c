//! Bounds how long a runnable thread waits, whatever the other threads do.
//!
//! `waits` picks threads by priority and never interrupts one, so a busy thread could starve the rest. After each
//! [`QUANTUM`] of calls, the caller is preempted and every runnable thread gets a turn, longest wait first. With `n`
//! threads, none waits for more than `n` quanta. Only call counts decide this, so runs stay exact.

use std::collections::BTreeSet;
use std::time::Duration;

use super::Scheduler;
use super::thread::{Parked, State, Wait};
use super::waits::Cause;
use crate::calls::Call;

/// The number of calls between two preemptions. Most moments end sooner, and keep the order that the seed chose.
const QUANTUM: u64 = 2000;
/// The number of calls after which time advances for a thread that we put to sleep because it spins. On Linux that
/// thread is runnable. Waking it early instead would let several spinning threads stop the clock forever.
const CALLS_BEFORE_SLEEP: u64 = 10 * QUANTUM;

/// The scheduling state of one virtual moment.
#[derive(Default)]
pub(super) struct Fairness {
    calls: u64,
    /// The turns of the threads that were runnable when the last quantum ended.
    overdue: BTreeSet<u64>,
}

impl Scheduler {
    /// Counts a thread's new call. Returns whether the call may execute now.
    pub(super) fn admit_call(&mut self, index: usize) -> bool {
        let thread = &self.threads[index];
        let (State::Calling(call) | State::Entering(call)) = thread.state else { return true };
        // A followed call was counted on its first attempt, and enabling points must not change the schedule.
        if thread.followed.is_some() || call.number == Call::point as i32 {
            return true;
        }
        let ends_quantum = (self.fairness.calls + 1).is_multiple_of(QUANTUM);
        // Delivery can wake threads in the kernel, so the main loop takes a census and asks again.
        if ends_quantum && self.deliver_pending() {
            return false;
        }
        self.fairness.calls += 1;
        if ends_quantum {
            let ready = self.ready_descriptors();
            let runnable = self.parked().filter(|(n, it)| self.cause(*n, it, &ready).is_some());
            self.fairness.overdue = runnable.map(|(_, parked)| parked.turn).collect();
        }
        let deadline =
            (self.fairness.calls > CALLS_BEFORE_SLEEP).then(|| self.spinner_deadline()).flatten();
        if deadline.is_none() && (!ends_quantum || self.fairness.overdue.is_empty()) {
            return true;
        }
        // An endless loop must still reach the CPU time limit, although the clock now advances.
        self.watchdog.spins_until = self.watchdog.spins_until.max(deadline);
        self.observe_changes();
        match self.threads[index].state {
            State::Calling(_) => self.park(index, call, Wait::Preempted(call), deadline),
            _ => self.hold(index, Wait::Preempted(call), deadline),
        }
        false
    }

    /// Returns the next overdue thread that is still runnable.
    pub(super) fn take_overdue(&mut self) -> Option<(usize, Cause)> {
        loop {
            let turn = self.fairness.overdue.pop_first()?;
            if let Some((index, parked)) = self.parked().find(|(_, it)| it.turn == turn)
                && let Some(cause) = self.cause(index, parked, &self.ready_descriptors())
            {
                return Some((index, cause));
            }
        }
    }

    /// Returns when the first thread wakes that sleeps only because it spins.
    fn spinner_deadline(&self) -> Option<Duration> {
        let deadline = |(index, parked): (usize, &Parked)| {
            let end = parked.deadline.filter(|it| *it > self.clock.elapsed)?;
            let is_forced = matches!(parked.wait, Wait::Pause(_))
                || self.threads[index].strain.sleeps_until(end);
            is_forced.then_some(end)
        };
        self.parked().filter_map(deadline).min()
    }
}
