//! `kill` and its variants. The kernel delivers the signal, and we record which threads it may wake.

use crate::calls::Call;
use crate::scheduler::Scheduler;

impl Scheduler {
    /// Notes the end of a call that [sends a signal](Call::sends_signal).
    pub(in crate::scheduler) fn note_sent_signal(
        &mut self,
        index: usize,
        call: Call,
        arguments: [u64; 6],
    ) {
        let [process, number, signal, ..] = arguments.map(|argument| argument as i32);
        if call == Call::kill {
            self.note_kill(index, process, number);
        }
        // Go and the JVM often signal a thread of their own, which changes nothing for the others.
        let is_own = call == Call::tgkill
            && process == self.process(index).number
            && ![libc::SIGKILL, libc::SIGCONT].contains(&signal);
        let pid = self.threads[index].pid;
        match self.threads.iter().find(|it| is_own && (it.pid, it.number) == (pid, number)) {
            Some(addressee) => self.signals.note_sent_to(addressee.task.tid),
            None => self.signals.note_sent(),
        }
    }
}
