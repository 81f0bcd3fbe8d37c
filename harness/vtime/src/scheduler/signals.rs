//! Notes which threads may have got a signal.
//!
//! A signal ends a call that we have not received yet with `EINTR`, whatever the call. So signals arrive only while
//! every other thread waits: the sender stops after its call, and `SIGCHLD` follows our own look at an ended process.

use super::Scheduler;
use crate::calls::Call;

/// The signals that have no effect without a handler.
const HARMLESS: u64 = bit(libc::SIGCHLD) | bit(libc::SIGURG) | bit(libc::SIGWINCH);

pub(super) const fn bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

impl Scheduler {
    /// Notes the end of a call that [sends a signal](Call::sends_signal).
    pub(super) fn note_sent_signal(&mut self, index: usize, call: Call, arguments: [u64; 6]) {
        let [process, number, signal, ..] = arguments.map(|argument| argument as i32);
        // Go and the JVM often signal a thread of their own, which changes nothing for the others.
        let is_own = call == Call::tgkill
            && process == self.process(index).number
            && ![libc::SIGKILL, libc::SIGCONT].contains(&signal);
        let pid = self.threads[index].pid;
        match self.threads.iter().find(|it| is_own && (it.pid, it.number) == (pid, number)) {
            Some(addressee) => self.addressee = Some(addressee.task.tid),
            None => self.note_signal(),
        }
    }

    /// Notes that any thread may get a signal.
    pub fn note_signal(&mut self) {
        (self.is_disturbed, self.has_signalled) = (true, true);
    }

    /// Returns whether Linux would have dropped the pending signals of a thread. It keeps them for a traced one.
    pub(super) fn has_only_ignored_signals(&self, index: usize) -> bool {
        let Some(status) = self.threads[index].task.status() else { return false };
        let without_effect = match self.process(index).number {
            1 => !(bit(libc::SIGKILL) | bit(libc::SIGSTOP)),
            _ => HARMLESS,
        };
        let due = status.pending & !status.blocked;
        due != 0 && due & !(status.ignored | without_effect & !status.caught) == 0
    }
}
