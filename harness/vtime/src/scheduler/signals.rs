//! Notes which threads may have got a signal.
//!
//! A signal ends a call that we have not received yet with `EINTR`, whatever the call. So signals arrive only while
//! every other thread waits: the sender stops after its call, and `SIGCHLD` follows our own look at an ended process.

use std::collections::VecDeque;
use std::time::Duration;

use rustix::process::Signal;

use crate::task::Status;

/// The signals that have no effect without a handler.
const HARMLESS: u64 = bit(libc::SIGCHLD) | bit(libc::SIGURG) | bit(libc::SIGWINCH);
/// The signals that ask a program to stop.
pub(super) const STOP_REQUESTS: [i32; 3] = [libc::SIGHUP, libc::SIGINT, libc::SIGTERM];
/// How soon an exit must follow a re-raised signal to count as its result. Go yields a few times in between.
const RERAISE_WINDOW: Duration = Duration::from_millis(100);

pub(super) const fn bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

/// Signals in flight.
#[derive(Default)]
pub(crate) struct Signals {
    /// Signals from outside that the first process has yet to get.
    pub queued: VecDeque<Signal>,
    /// Whether the program has ever created a `signalfd`.
    pub has_signalfd: bool,
    /// Whether a signal or a thread's exit may have ended any wait since the last census.
    is_disturbed: bool,
    /// The target of a thread-directed signal since the last census.
    addressee: Option<i32>,
    /// Whether a signal was sent at this moment.
    was_sent: bool,
    /// The stop requests that process 1 has handled.
    handled: u64,
    /// The last one that it has then sent to itself without a handler, and when.
    reraised: Option<(i32, Duration)>,
}

impl Signals {
    /// Records a signal that may reach any thread, including those of other programs in the container.
    pub fn note_sent(&mut self) {
        (self.is_disturbed, self.was_sent) = (true, true);
    }

    /// Records a signal that can reach only one thread.
    pub fn note_sent_to(&mut self, tid: i32) {
        self.addressee = Some(tid);
    }

    /// Records that process 1 is about to receive one of the [`STOP_REQUESTS`], or `SIGABRT`.
    pub fn note_stop_request(&mut self, signal: i32, status: Status, sender: i32, now: Duration) {
        self.handled |= status.caught & bit(signal);
        // An abort that follows a re-raised request is only its last resort.
        let abort = if self.reraised(now).is_none() { bit(libc::SIGABRT) } else { 0 };
        let fatal = self.handled & !bit(libc::SIGABRT) | abort;
        if sender == 1 && fatal & !(status.caught | status.ignored) & bit(signal) != 0 {
            self.reraised = Some((signal, now));
        }
    }

    /// Returns the signal that process 1 has just re-raised in order to die from it.
    pub fn reraised(&self, now: Duration) -> Option<i32> {
        self.reraised.filter(|(_, at)| now <= *at + RERAISE_WINDOW).map(|(signal, _)| signal)
    }

    /// Makes the next census check every thread.
    pub fn disturb(&mut self) {
        self.is_disturbed = true;
    }

    pub fn may_affect(&self, tid: i32) -> bool {
        self.is_disturbed || self.addressee == Some(tid)
    }

    pub fn may_affect_any(&self) -> bool {
        self.is_disturbed || self.addressee.is_some()
    }

    /// Records that all threads still wait. Returns whether the census had to check every thread.
    pub fn end_census(&mut self) -> bool {
        self.addressee = None;
        std::mem::take(&mut self.is_disturbed)
    }

    /// Returns whether a signal was sent since the last call.
    pub fn take_sent(&mut self) -> bool {
        std::mem::take(&mut self.was_sent)
    }
}

/// Returns whether Linux would have dropped a thread's pending signals. It keeps them for a traced thread.
pub(super) fn are_all_ignored(status: Status, is_init: bool) -> bool {
    let without_effect =
        if is_init { !(bit(libc::SIGKILL) | bit(libc::SIGSTOP)) } else { HARMLESS };
    let due = status.pending & !status.blocked;
    due != 0 && due & !(status.ignored | without_effect & !status.caught) == 0
}
