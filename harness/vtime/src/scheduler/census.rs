//! Waits for the running thread, and finds the changes that no event announces: a thread blocks in the kernel, wakes
//! there, or is chosen for a signal.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::Scheduler;
use super::thread::{Parked, State, Thread};
use crate::error::Error;
use crate::kernel::{Received, Tracee, await_stop, has_copies};

/// The real time after which we look why a running thread has had no event.
const PATIENCE: Duration = Duration::from_millis(10);
/// The same for a thread that is likely to stop or to block. It is doubled up to [`PATIENCE`].
pub(super) const PATIENCE_MIN: Duration = Duration::from_micros(80);
/// The same for a thread that has just been in an endless loop.
const PATIENCE_IN_LOOP: Duration = Duration::from_micros(600);

impl Scheduler {
    /// Waits a little for an event of a running thread.
    pub(super) fn wait_for_event(&mut self) -> Result<(), Error> {
        let Some(thread) = self.threads.iter().find(|it| it.is_running()) else { return Ok(()) };
        let longest = if thread.loops > 0 { PATIENCE_IN_LOOP } else { PATIENCE };
        let mut patience = if thread.haste > 0 { PATIENCE_MIN } else { longest };
        loop {
            match self.listener.receive(patience) {
                Received::Call(call) => return self.accept(call),
                Received::Stop if self.collect(Thread::is_running)? => return Ok(()),
                // The thread can wait for the end of others.
                Received::Stop => patience = PATIENCE_MIN,
                Received::Nothing if self.collect(|_| true)? || self.inspect()? => return Ok(()),
                Received::Nothing if patience < longest => patience *= 2,
                Received::Nothing => return self.check_slice(),
            }
        }
    }

    /// Handles the stops of some threads. Returns whether there were any.
    fn collect(&mut self, is_meant: impl Fn(&Thread) -> bool) -> Result<bool, Error> {
        let mut has_found = false;
        // The first thread of a process ends last.
        for index in (0..self.threads.len()).rev() {
            let thread = &self.threads[index];
            if let Some(stop) = is_meant(thread).then(|| thread.tracee().poll()).flatten() {
                self.handle(index, stop)?;
                has_found = true;
            }
        }
        Ok(has_found)
    }

    /// Looks at the running threads. Returns whether one of them does not run.
    fn inspect(&mut self) -> Result<bool, Error> {
        for index in 0..self.threads.len() {
            let thread = &self.threads[index];
            let Some(status) = thread.is_running().then(|| thread.task.status()).flatten() else {
                continue;
            };
            let (tid, pid) = (thread.task.tid, thread.pid);
            if (status.state, tid) == ('Z', pid) && self.replace_leader(pid) {
                self.threads[index].state = State::Zombie;
                self.note_end(self.threads[index].is_leaving);
                return Ok(true);
            } else if status.is_exiting {
                // The first process of a namespace waits here for the end of all others. Its state is `S` or `I`,
                // depending on the version of Linux.
                if status.state != 'R' && pid == self.first {
                    self.reap_guests();
                }
            } else if status.state == 'S'
                && self.is_traced
                && self.threads[index].task.has_slept_since(status)
            {
                // A thread whose call we have not received yet looks the same.
                match self.listener.receive_now() {
                    Some(call) => self.accept(call)?,
                    None => self.block(index, status)?,
                }
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Lets another thread stand in for the first one of a process. Returns whether there is one.
    pub(super) fn replace_leader(&mut self, pid: i32) -> bool {
        let other = self.threads.iter().find(|it| it.pid == pid && it.task.tid != pid);
        let process = self.processes.get_mut(&pid).expect("a thread has a process");
        other.inspect(|other| process.look_through(other.task.tid)).is_some()
    }

    /// Notes the end of a thread, which has either left alone or can have taken others with it.
    pub(super) fn note_end(&mut self, is_alone: bool) {
        match is_alone {
            true => self.wake_changed_futexes(),
            false => self.signals.note_sent(),
        }
    }

    /// Takes the ends of the commands that have run among the processes of this container, which is ending.
    pub(super) fn reap_guests(&self) {
        if !self.settings.is_guest {
            let has_ended = |tid| matches!(Tracee(tid).poll(), Some(crate::kernel::Stop::Ended(_)));
            self.settings.shared.guests.lock().retain(|tid| !has_ended(*tid));
        }
    }

    /// Returns whether a thread can have woken or got a signal since the last census.
    pub(super) fn needs_census(&self) -> bool {
        self.signals.may_affect_any()
            || has_copies()
            || self.threads.iter().any(Thread::sleeps_lightly)
    }

    /// Returns whether every thread still waits. Otherwise marks those that run.
    pub(super) fn take_census(&mut self) -> bool {
        let (mut is_quiet, mut is_changing) = (true, has_copies());
        for thread in &mut self.threads {
            let is_disturbed = self.signals.may_affect(thread.task.tid);
            if is_disturbed {
                thread.has_no_signal.store(false, Relaxed);
            }
            let has_woken = match &thread.state {
                State::Blocked(since) if is_disturbed || thread.sleeps_lightly() => {
                    !thread.task.has_slept_since(*since)
                }
                _ if !is_disturbed => false,
                State::Calling(call) | State::Parked(Parked { call: Some(call), .. }) => {
                    // The state comes first: a thread that has woken withdraws its call before it sleeps again.
                    let state = thread.task.state();
                    let is_waiting = self.listener.is_waiting(call.id);
                    // After a signal, it goes on waiting in a sleep that only `SIGKILL` ends.
                    thread.is_signalled |= state == Some('D');
                    is_changing |= is_waiting && !matches!(state, Some('S' | 'D'));
                    !is_waiting
                }
                State::Entering(_) | State::Parked(_) => thread.task.state() != Some('t'),
                State::Running | State::Blocked(_) | State::Zombie => false,
            };
            if has_woken {
                thread.interrupt(State::Running);
                thread.hasten();
                (is_quiet, self.has_run) = (false, true);
            }
        }
        if is_quiet && is_changing {
            await_stop(PATIENCE_MIN / 4);
        } else if is_quiet && self.signals.end_census() {
            self.wake_changed_futexes();
        }
        is_quiet && !is_changing
    }
}
