//! The beginning and the end of threads, processes and programs, as `ptrace` shows them.
//!
//! A new thread and its creator both wait for their turns, so no two threads ever run their own code at once.

use std::collections::btree_map::Entry;
use std::io;
use std::time::Duration;

use super::Scheduler;
use super::census::PATIENCE_MIN;
use super::signals::STOP_REQUESTS;
use super::thread::{Parked, State, Thread, Wait};
use crate::clock::real_time;
use crate::error::{Context, Error, Requirement};
use crate::executions;
use crate::exit::Exit;
use crate::incident::Incident;
use crate::kernel::{Notification, Reply, Stop, Tracee, await_stop};
use crate::process::Process;
use crate::rust::Panics;
use crate::task::Task;

/// The number of `prctl` on x86-64.
const PRCTL: u64 = 157;
/// The real time that a thread has to stop before all are killed.
const HALT_LIMIT: Duration = Duration::from_secs(1);

impl Scheduler {
    /// Adds a thread. It is the last one.
    pub(super) fn register(&mut self, tid: i32, creator: Option<i32>) -> Result<(), Error> {
        let open = |this: &mut Self| {
            let task = Task::open(tid)?;
            let status = task.status()?;
            if let Entry::Vacant(entry) = this.processes.entry(status.pid) {
                entry.insert(Process::open(status.pid, status.number, this.clock.elapsed)?);
            }
            Some(Thread::new(task, status.pid, status.number))
        };
        let Some(thread) = open(self) else {
            let cause = "its files in /proc cannot be opened; is the limit of open files too low?";
            return Err(io::Error::other(cause)).to("follow a thread of the program");
        };
        if let Some(parent) = creator.filter(|parent| *parent != thread.pid) {
            let parent = self.processes.get_mut(&parent).expect("a thread has a process");
            let image = parent.image.clone();
            let random = parent.random.fork(self.turns);
            let process = self.processes.get_mut(&thread.pid).expect("it was just added");
            process.inherit(image, random);
        }
        if creator != Some(thread.pid) {
            let mut limits = self.settings.shared.limits.lock();
            let inherited = creator.and_then(|it| limits.get(&it)).map(|(_, it)| it.clone());
            limits.insert(thread.pid, (thread.number, inherited.unwrap_or_default()));
        }
        if let Some(users) =
            self.settings.shared.users.as_ref().filter(|_| creator != Some(thread.pid))
        {
            let mut users = users.lock();
            let inherited = creator.and_then(|it| users.get(&self.processes[&it].number));
            let credentials =
                inherited.or(self.settings.shared.first_credentials.as_ref()).cloned();
            users.extend(credentials.map(|it| (thread.number, it)));
        }
        if self.settings.is_guest {
            self.settings.shared.guests.lock().insert(tid);
        }
        self.has_had_threads |= creator == Some(thread.pid);
        self.threads.push(thread);
        Ok(())
    }

    /// Takes a call that has arrived.
    pub(super) fn accept(&mut self, call: Notification) -> Result<(), Error> {
        let Some(index) = self.index(call.tid) else {
            return match self.listener.is_waiting(call.id) {
                true => Err(self.unfollowed("starts a thread with CLONE_UNTRACED")),
                false => Ok(()),
            };
        };
        let thread = &mut self.threads[index];
        thread.interrupt(State::Calling(call));
        thread.haste = thread.haste.saturating_sub(1);
        if self.is_traced { Ok(()) } else { self.seize(call) }
    }

    /// Begins to trace the first process, at its first call.
    fn seize(&mut self, call: Notification) -> Result<(), Error> {
        let tracee = Tracee(call.tid);
        tracee.seize().needs(Requirement::PTRACE)?;
        self.is_traced = true;
        let mut registers = match self.take_back(0, call) {
            Ok(registers) => registers,
            Err(stop) => return self.handle(0, stop),
        };
        // From now on `rdtsc` raises `SIGSEGV`, also in all that the program starts.
        let original = registers;
        [registers.rax, registers.rdi, registers.rsi] =
            [PRCTL, libc::PR_SET_TSC as u64, libc::PR_TSC_SIGSEGV as u64];
        tracee.set_registers(registers);
        if let stop @ Stop::Ended(_) = tracee.step() {
            return self.handle(0, stop);
        }
        tracee.set_registers(original);
        self.begin_program(0)?;
        self.resume(0, 0);
        Ok(())
    }

    /// Handles the stop of a thread.
    pub(super) fn handle(&mut self, index: usize, stop: Stop) -> Result<(), Error> {
        let thread = &mut self.threads[index];
        if !thread.is_running() {
            thread.interrupt(State::Running);
        }
        thread.hasten();
        match stop {
            Stop::Ended(exit) => self.remove(index, exit),
            Stop::Enters(call) => {
                thread.entered = Some(call);
                self.resume(index, 0);
            }
            Stop::Filtered(call) => thread.interrupt(State::Entering(call)),
            Stop::Returns(result) => self.end_call(index, result),
            Stop::Created { tid, is_suspended } => self.add_thread(index, tid, is_suspended)?,
            Stop::Executed => {
                self.begin_program(index)?;
                self.resume(index, 0);
            }
            Stop::Suspended => self.suspend(index),
            Stop::Interrupted => match thread.followed.filter(|it| it.call.number < 0) {
                Some(_) => self.end_call(index, 0),
                None => self.resume(index, 0),
            },
            Stop::Signal(libc::SIGSEGV) if self.read_counter(index) => {}
            Stop::Signal(libc::SIGTRAP) if self.note_panic(index) => {}
            Stop::Signal(libc::SIGTRAP) if self.visit_site(index)? => {}
            Stop::Signal(signal) => self.deliver(index, signal),
        }
        Ok(())
    }

    /// Lets a stopped thread run, with a signal or with 0.
    pub(super) fn resume(&mut self, index: usize, signal: i32) {
        self.show_clock(index);
        let thread = &mut self.threads[index];
        thread.state = State::Running;
        thread
            .tracee()
            .resume(signal, thread.followed.is_some() || self.settings.journal.is_some());
        self.has_run = true;
    }

    /// Lets a stopped thread wait.
    pub(super) fn hold(&mut self, index: usize, wait: Wait, deadline: Option<Duration>) {
        let turn = self.next_turn();
        self.threads[index].interrupt(State::Parked(Parked { call: None, wait, deadline, turn }));
    }

    fn add_thread(&mut self, creator: usize, tid: i32, is_suspended: bool) -> Result<(), Error> {
        let over = || Wait::Over(Reply::Continue);
        self.hold(creator, if is_suspended { Wait::Child(tid) } else { over() }, None);
        if tid <= 0 || matches!(Tracee(tid).wait(), Stop::Ended(_)) {
            self.signals.note_sent();
            self.end_suspension(tid);
            return Ok(());
        }
        self.register(tid, Some(self.threads[creator].pid)).inspect_err(|_| {
            let pid = rustix::process::Pid::from_raw(tid).expect("it is positive");
            let _ = rustix::process::kill_process(pid, rustix::process::Signal::KILL);
            Tracee(tid).wait();
        })?;
        self.hold(self.threads.len() - 1, over(), None);
        self.add_library_sites(self.threads[self.threads.len() - 1].pid);
        Ok(())
    }

    /// Wakes the thread that has started a process with `vfork`.
    fn end_suspension(&mut self, child: i32) {
        for thread in &mut self.threads {
            if let State::Parked(Parked { wait, .. }) = &mut thread.state
                && matches!(wait, Wait::Child(it) if *it == child)
            {
                *wait = Wait::Over(Reply::Continue);
            }
        }
    }

    /// Gives a new program its clock and its random bytes.
    fn begin_program(&mut self, index: usize) -> Result<(), Error> {
        let (pid, words) = (self.threads[index].pid, self.words(index));
        // `exec` has ended the other threads. If one of them has called it, that now has the number of the first.
        if self.threads.iter().filter(|it| it.pid == pid).count() > 1 {
            self.signals.disturb();
        }
        (self.threads[index].is_leaving, self.threads[index].followed) = (false, None);
        self.end_suspension(pid);
        self.timers.remove_owned(pid, false);
        self.aio.retain(|it| it.pid != pid);
        let process = self.processes.get_mut(&pid).expect("a thread has a process");
        let result = process.attach(pid, &self.settings.patch, &words);
        process.random = self.streams.execute(&process.command(), self.turns);
        process.replace_counter();
        if let Some(Panics::Hidden { .. }) = process.break_at_panics() {
            self.incidents.push(Incident::Stripped);
        }
        // The seed of Go's maps and of its `select`.
        if let Some(address) = process.auxiliary(libc::AT_RANDOM) {
            let _ = self.write_random(index, address, 16);
        }
        self.add_points(pid);
        self.add_sites(pid);
        self.note_executable(index);
        executions::report(self.process(index), &self.threads[index].task);
        let has_ended = || self.threads[index].task.state() != Some('t');
        result
            .or_else(|error| if has_ended() { Ok(()) } else { Err(error) })
            .needs(Requirement::MEMORY)
    }

    /// Passes a signal on to the thread that is about to handle it.
    fn deliver(&mut self, index: usize, signal: i32) {
        self.check_limit_signal(index, signal);
        self.note_fault(index, signal);
        if signal == libc::SIGCHLD && !self.stand_ins.is_empty() {
            self.translate_signal(self.threads[index].tracee());
        }
        let thread = &self.threads[index];
        if thread.pid == self.first
            && self.process(index).number == 1
            && (STOP_REQUESTS.contains(&signal) || signal == libc::SIGABRT)
            && let Some(status) = thread.task.status()
        {
            let sender = thread.tracee().signal_sender();
            self.signals.note_stop_request(signal, status, sender, self.clock.elapsed);
        }
        // The first process of a namespace ignores signals without a handler. If it is traced, it also ignores faults.
        if self.process(index).number == 1
            && Exit::Signal(signal).is_crash()
            && thread.tracee().has_fault()
            && thread.task.status().is_some_and(|it| it.caught >> (signal - 1) & 1 == 0)
        {
            self.crash = self.crash.or((thread.pid == self.first).then_some(signal));
            return self.process(index).signal(rustix::process::Signal::KILL);
        }
        self.resume(index, signal);
    }

    fn remove(&mut self, index: usize, exit: Option<Exit>) {
        self.note_unfinished_panic(index);
        self.note_exit(index, exit);
        let Thread { task, pid, is_leaving, .. } = self.threads.remove(index);
        self.settings.shared.guests.lock().remove(&task.tid);
        if task.tid == self.first {
            let exit = self.crash.map(Exit::Signal).or(exit);
            self.exit = Some(exit.unwrap_or(Exit::Signal(libc::SIGKILL)));
        }
        self.end_suspension(task.tid);
        if self.threads.iter().all(|thread| thread.pid != pid) {
            let process = self.processes.remove(&pid).expect("a thread has a process");
            self.end_stand_in(process.number, exit);
            self.settings.shared.limits.lock().remove(&pid);
            self.timers.remove_owned(pid, true);
            self.aio.retain(|it| it.pid != pid);
            return self.note_end(false);
        }
        if let Some(leader) =
            self.index(pid).filter(|it| matches!(self.threads[*it].state, State::Zombie))
            && !self.replace_leader(pid)
        {
            self.threads[leader].state = State::Running;
        }
        self.note_end(is_leaving);
    }

    /// Stops the running threads, so that none starts a process that we would not know.
    pub(super) fn halt(&mut self) {
        let end = real_time() + HALT_LIMIT;
        let running = self.threads.iter().filter(|it| it.is_running() && self.is_traced);
        for (tracee, pid) in running.map(|it| (it.tracee(), it.pid)).collect::<Vec<_>>() {
            tracee.interrupt();
            while real_time() < end {
                match tracee.poll() {
                    None => await_stop(PATIENCE_MIN),
                    Some(Stop::Created { tid, .. }) => {
                        let _ = self.register(tid, Some(pid));
                        break;
                    }
                    Some(_) => break,
                }
            }
        }
    }
}

/// Kills all processes. A traced thread remains until its tracer has seen its end.
impl Drop for Scheduler {
    fn drop(&mut self) {
        self.run_debuggers();
        self.processes.values().for_each(|process| process.signal(rustix::process::Signal::KILL));
        self.settings.shared.limits.lock().retain(|pid, _| !self.processes.contains_key(pid));
        let mut guests = self.settings.shared.guests.lock();
        // The container of a guest can have taken its ends.
        self.threads.retain(|it| guests.remove(&it.task.tid) || !self.settings.is_guest);
        drop(guests);
        self.threads.reverse();
        let children = Vec::from_iter(self.stand_ins.iter().map(|it| it.child));
        children.into_iter().for_each(|child| self.end_stand_in(child, None));
        loop {
            self.threads.retain(|it| !matches!(it.tracee().poll(), Some(Stop::Ended(_))));
            if self.threads.is_empty() {
                return;
            }
            self.reap_guests();
            await_stop(PATIENCE_MIN * 4);
        }
    }
}
