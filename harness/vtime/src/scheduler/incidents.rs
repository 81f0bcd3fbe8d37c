//! Notices the [`Incident`]s of a watched program.

use super::Scheduler;
use crate::calls::Call;
use crate::exit::Exit;
use crate::incident::Incident;

/// The length of the instruction `int3`.
const BREAKPOINT_SIZE: u64 = 1;

impl Scheduler {
    pub fn take_incidents(&mut self) -> Vec<Incident> {
        let mut incidents = std::mem::take(&mut self.incidents);
        let dropped = self.settings.disk.iter().flat_map(|disk| disk.take_dropped());
        incidents.extend(dropped.map(Incident::DroppedWrites));
        if self.settings.is_watched { incidents } else { Vec::new() }
    }

    /// Handles a `SIGTRAP`. Returns whether the thread has reached the breakpoint for panics.
    pub(super) fn note_panic(&mut self, index: usize) -> bool {
        let tracee = self.threads[index].tracee();
        let mut registers = tracee.registers();
        registers.rip = registers.rip.wrapping_sub(BREAKPOINT_SIZE);
        if !self.process(index).remove_breakpoint(registers.rip) {
            return false;
        }
        tracee.set_registers(registers);
        self.incidents.push(Incident::Panic);
        self.resume(index, 0);
        true
    }

    /// Notes the end of a thread, before it is removed.
    pub(super) fn note_exit(&mut self, index: usize, exit: Option<Exit>) {
        let thread = &self.threads[index];
        if !self.settings.is_watched || thread.pid == self.first || thread.task.tid != thread.pid {
            return;
        }
        let was_reading =
            thread.withdrawn.is_some_and(|(call, _)| call.number == Call::read as i32);
        let is_first_exiting =
            || self.index(self.first).is_none_or(|first| self.threads[first].task.is_exiting());
        match exit {
            Some(Exit::Signal(signal)) if Exit::Signal(signal).is_crash() => {
                self.incidents.push(Incident::Crash { signal });
            }
            Some(Exit::Signal(libc::SIGKILL)) if !was_reading && is_first_exiting() => {
                self.incidents.push(Incident::Orphan);
            }
            _ => {}
        }
    }

    /// Notes the end of a call of `kill`.
    pub(super) fn note_kill(&mut self, index: usize, target: i32, signal: i32) {
        let process = self.process(index);
        if self.settings.is_watched && signal != 0 && [1, process.number].contains(&target) {
            self.incidents.push(Incident::OwnSignal { program: process.name() });
        }
    }
}
