//! Notices the [`Incident`]s of a program.

use std::collections::BTreeSet;
use std::time::Duration;

use rustix::event::PollFlags;
use rustix::fs::{OFlags, fcntl_getfl, readlinkat};

use super::Scheduler;
use super::syscalls::events;
use crate::calls::Call;
use crate::exit::Exit;
use crate::incident::Incident;
use crate::process::{BREAKPOINT_SIZE, Breakpoint, Process};

/// The end of a Go program that has not recovered from a panic.
const GO_PANIC: Exit = Exit::Status(2);
/// How soon that must follow a fault to count as its result. Deferred calls run in between.
const GO_PANIC_WINDOW: Duration = Duration::from_secs(1);

impl Scheduler {
    pub fn take_incidents(&mut self) -> Vec<Incident> {
        let mut incidents = std::mem::take(&mut self.incidents);
        let dropped = self.settings.disk.iter().flat_map(|disk| disk.take_dropped());
        incidents.extend(dropped.map(Incident::DroppedWrites));
        incidents
    }

    /// Handles a `SIGTRAP`. Returns whether the thread has reached a breakpoint for panics.
    pub(super) fn note_panic(&mut self, index: usize) -> bool {
        let tracee = self.threads[index].tracee();
        let mut registers = tracee.registers();
        registers.rip = registers.rip.wrapping_sub(BREAKPOINT_SIZE);
        let Some(breakpoint) = self.process(index).remove_breakpoint(registers.rip) else {
            return false;
        };
        tracee.set_registers(registers);
        let (pid, tid) = (self.threads[index].pid, self.threads[index].task.tid);
        let process = self.processes.get_mut(&pid).expect("a thread has a process");
        match breakpoint {
            // The hook has yet to print the message, and can wait before it does.
            Breakpoint::BeforeHook => process.panicking = Some(tid),
            Breakpoint::AfterHook => {
                process.panicking = None;
                self.incidents.push(Incident::Panic { is_in_main_thread: tid == self.first });
            }
        }
        self.resume(index, 0);
        true
    }

    /// Notes the panic of a thread that ends within its hook, as it does if that calls `exit`.
    pub(super) fn note_unfinished_panic(&mut self, index: usize) {
        let thread = &self.threads[index];
        if self.process(index).panicking == Some(thread.task.tid) {
            let is_in_main_thread = thread.task.tid == self.first;
            self.incidents.push(Incident::Panic { is_in_main_thread });
        }
    }

    /// Notes a signal that a thread is about to handle.
    pub(super) fn note_fault(&mut self, index: usize, signal: i32) {
        if !Exit::Signal(signal).is_crash() {
            return;
        }
        let (tracee, pid) = (self.threads[index].tracee(), self.threads[index].pid);
        let is_own = |sender| self.processes.values().any(|process| process.number == sender);
        let is_foreign = !tracee.has_fault() && !is_own(tracee.signal_sender());
        let process = self.processes.get_mut(&pid).expect("a thread has a process");
        // Its handler can raise the signal again, so the sender of the last one says nothing.
        process.was_told_to_crash |= is_foreign;
        // Go turns a fault into a panic, from which it can recover.
        if process.is_go() && tracee.has_fault() {
            process.fault = Some((signal, self.clock.elapsed));
        }
    }

    /// Returns the signal of such a fault, if it is the cause of an exit.
    fn fatal_fault(&self, index: usize, exit: Option<Exit>) -> Option<i32> {
        let (signal, at) = self.process(index).fault?;
        (exit == Some(GO_PANIC) && self.clock.elapsed <= at + GO_PANIC_WINDOW).then_some(signal)
    }

    /// Notes the end of a thread, before it is removed.
    pub(super) fn note_exit(&mut self, index: usize, exit: Option<Exit>) {
        let thread = &self.threads[index];
        if thread.task.tid != thread.pid {
            return;
        }
        let is_first = thread.pid == self.first;
        if let Some(signal) = self.fatal_fault(index, exit) {
            return self.incidents.push(Incident::Crash { signal, is_first });
        }
        let was_reading =
            thread.withdrawn.is_some_and(|(call, _)| call.number == Call::read as i32);
        let is_first_exiting =
            || self.index(self.first).is_none_or(|first| self.threads[first].task.is_exiting());
        match exit {
            _ if is_first || self.process(index).was_told_to_crash => {}
            Some(Exit::Signal(signal)) if Exit::Signal(signal).is_crash() => {
                self.incidents.push(Incident::Crash { signal, is_first });
            }
            Some(Exit::Signal(libc::SIGKILL))
                if !was_reading
                    && is_first_exiting()
                    && self.process(index).watches_first != Some(true) =>
            {
                self.incidents.push(Incident::Orphan);
            }
            _ => {}
        }
    }

    /// Notes whether a subprocess that waits for descriptors can read a pipe that the first process holds open. A helper
    /// such as Python's fork server learns of its parent's end that way, and then ends by itself.
    pub(super) fn note_watch(&mut self, index: usize) {
        let pid = self.threads[index].pid;
        if pid == self.first || self.process(index).watches_first.is_some() {
            return;
        }
        let pipes = |process: &Process, mode| {
            let own = process.descriptors().filter(|number| *number > libc::STDERR_FILENO);
            let has_mode = |number: &i32| {
                process
                    .descriptor(*number)
                    .and_then(fcntl_getfl)
                    .is_ok_and(|it| it & OFlags::ACCMODE == mode)
            };
            let paths = own.filter(has_mode).filter_map(|number| process.descriptor_path(number));
            BTreeSet::from_iter(paths.filter(|path| path.starts_with("pipe:")))
        };
        let read = pipes(self.process(index), OFlags::RDONLY);
        let first = self.processes.get(&self.first).filter(|_| !read.is_empty());
        let watches = first.is_some_and(|first| !pipes(first, OFlags::WRONLY).is_disjoint(&read));
        self.processes.get_mut(&pid).expect("a thread has a process").watches_first = Some(watches);
    }

    /// Notes a file that a thread opens, if that is a time zone.
    pub(super) fn note_zone(&mut self, index: usize, path: &str) {
        let target = (path == "/etc/localtime").then(|| {
            let link = self.threads[index].task.open_path(path.as_ref(), OFlags::NOFOLLOW)?;
            readlinkat(link, "", []).ok()?.into_string().ok()
        });
        let name = target.flatten();
        let name = name.as_deref().unwrap_or(path).rsplit_once("/zoneinfo/").map(|(_, name)| name);
        self.incidents.extend(name.map(|name| Incident::Zone(name.to_owned())));
    }

    /// Returns how many sockets its processes still hold whose peers have closed or reset them.
    pub fn count_dead_sockets(&self) -> usize {
        let copies = self.processes.values().flat_map(|process| {
            process.descriptors().flat_map(|number| process.descriptor(number))
        });
        copies.filter(|copy| events(copy, PollFlags::RDHUP).contains(PollFlags::RDHUP)).count()
    }

    /// Notes the end of a call of `kill`.
    pub(super) fn note_kill(&mut self, index: usize, target: i32, signal: i32) {
        let process = self.process(index);
        if signal != 0 && [1, process.number].contains(&target) {
            self.incidents.push(Incident::OwnSignal { program: process.name() });
        }
    }
}
