//! Hands a program's threads to a [snapshot](crate::Snapshot), and continues with their copies.

use std::collections::BTreeMap;
use std::os::fd::{AsFd, AsRawFd};

use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, pidfd_open};

use super::Scheduler;
use super::census::PATIENCE_MIN;
use super::stand_ins::{StandIn, translate_wait};
use super::thread::{Parked, State, Thread, Wait};
use crate::kernel::{Listener, Received, Registers, Reply, Stop, await_stop, replace_descriptor};
use crate::snapshot::error::{Deadline, Result, killed};
use crate::task::Task;

/// A thread that is about to make the call in which it has waited.
pub(crate) struct Stopped {
    pub tid: i32,
    pub pid: i32,
    /// The number that the program sees.
    pub number: i32,
    pub registers: Registers,
}

impl Scheduler {
    pub fn listener(&self) -> &Listener {
        &self.listener
    }

    /// Returns the name of the first process.
    pub fn name(&self) -> String {
        self.processes.get(&self.first).map_or_else(|| "a program".to_owned(), |it| it.name())
    }

    /// Returns why copies of the threads would not continue like them, as a sentence without its subject.
    pub fn obstacle(&self) -> Option<&'static str> {
        let has_guests = self.settings.is_guest || !self.settings.shared.guests.lock().is_empty();
        let obstacles = [
            (!self.is_traced || self.exit.is_some(), "is starting or ending"),
            (has_guests, "is running a probe or a hook"),
            (self.settings.journal.is_some(), "writes its calls to ANATOMY_CALLS"),
            (self.has_terminals, "has opened a terminal"),
            (self.has_queues, "has opened a POSIX message queue"),
            (!self.aio.is_empty(), "uses Linux AIO"),
            (!self.reports.is_empty(), "has opened the file for assertions"),
            (!self.threads.iter().all(can_repeat_call), "has a thread that is busy or blocked"),
            (self.threads.iter().any(has_signal), "has a pending signal"),
        ];
        self.doubt.or(obstacles.into_iter().find_map(|(applies, text)| applies.then_some(text)))
    }

    /// Stops all threads, and returns them in the order of their creation. They cannot continue afterwards.
    pub fn stop_threads(&mut self) -> Result<Vec<Stopped>> {
        let mut stopped = Vec::new();
        for thread in &self.threads {
            let tracee = thread.tracee();
            tracee.interrupt();
            let received = match thread.state {
                State::Calling(call) | State::Parked(Parked { call: Some(call), .. }) => Some(call),
                _ => None,
            };
            if let Some(call) = received {
                self.listener.reply(call.id, Reply::Fail(Errno::INTR));
            }
            let stop = Deadline::of_step().stop_of(tracee)?;
            if received.is_none() && !matches!(stop, Stop::Returns(_)) {
                return Err(killed());
            }
            let mut registers = tracee.registers();
            registers.repeat_call();
            stopped.push(Stopped {
                tid: tracee.0,
                pid: thread.pid,
                number: thread.number,
                registers,
            });
        }
        Ok(stopped)
    }

    /// Replaces each thread by its copy, which is in the state of [`Stopped`], and lets that begin its wait again.
    pub fn adopt(&mut self, copies: &BTreeMap<i32, i32>, stand_ins: Vec<StandIn>) -> Result<()> {
        self.stand_ins = stand_ins;
        self.first = copies[&self.first];
        let first = pidfd_open(Pid::from_raw(self.first).ok_or_else(killed)?, PidfdFlags::empty())?;
        replace_descriptor(self.root.as_raw_fd(), first.as_fd())?;
        // The last thread to run can have ended.
        self.current = copies.get(&self.current).copied().unwrap_or_default();
        for (pid, mut process) in std::mem::take(&mut self.processes) {
            process.move_to(copies[&pid])?;
            self.processes.insert(copies[&pid], process);
        }
        let mut limits = self.settings.shared.limits.lock();
        *limits =
            std::mem::take(&mut *limits).into_iter().map(|(id, it)| (copies[&id], it)).collect();
        drop(limits);
        self.timers.move_to(copies);
        self.member.iter().for_each(|member| member.move_to(copies));
        for thread in &mut self.threads {
            thread.pid = copies[&thread.pid];
            thread.task = Task::open(copies[&thread.task.tid]).ok_or_else(killed)?;
            let earlier = [&mut thread.suspended, &mut thread.withdrawn].into_iter().flatten();
            let followed = thread.followed.as_mut().map(|followed| &mut followed.call);
            for call in earlier.map(|(call, _)| call).chain(followed) {
                call.tid = thread.task.tid;
            }
            if thread.is_blocked() {
                block_again(thread, &self.stand_ins)
            } else {
                call_again(thread, &self.listener)
            }?;
        }
        Ok(())
    }
}

fn can_repeat_call(thread: &Thread) -> bool {
    match (&thread.state, thread.followed) {
        (State::Calling(_) | State::Parked(Parked { call: Some(_), .. }), None) => true,
        // A wait for a child or a signal leaves nothing in the kernel.
        (State::Blocked(_), Some(followed)) => followed.is_deep && followed.call.number >= 0,
        _ => false,
    }
}

fn has_signal(thread: &Thread) -> bool {
    thread.task.status().is_none_or(|status| status.pending != 0)
}

fn call_again(thread: &mut Thread, listener: &Listener) -> Result<()> {
    thread.tracee().resume(0, false);
    let deadline = Deadline::of_step();
    let new = loop {
        deadline.check()?;
        match listener.receive(PATIENCE_MIN * 100) {
            Received::Call(call) => break call,
            _ if thread.tracee().poll().is_some() => return Err(killed()),
            _ => {}
        }
    };
    assert_eq!(new.tid, thread.task.tid, "no other thread runs");
    let calls = match &mut thread.state {
        State::Parked(Parked { call, wait: Wait::Preempted(next), .. }) => {
            [call.as_mut(), Some(next)]
        }
        State::Parked(Parked { call, .. }) => [call.as_mut(), None],
        State::Calling(call) => [Some(call), None],
        _ => unreachable!("that is an obstacle"),
    };
    for call in calls.into_iter().flatten() {
        (call.id, call.tid) = (new.id, new.tid);
    }
    Ok(())
}

fn block_again(thread: &mut Thread, stand_ins: &[StandIn]) -> Result<()> {
    let tracee = thread.tracee();
    let deadline = Deadline::of_step();
    tracee.resume(0, true);
    while !matches!(deadline.stop_of(tracee)?, Stop::Filtered(_)) {
        tracee.resume(0, true);
    }
    translate_wait(stand_ins, thread.followed.expect("it is blocked in a call").call);
    tracee.resume(0, true);
    loop {
        deadline.check()?;
        let status = thread.task.status().filter(|_| tracee.poll().is_none()).ok_or_else(killed)?;
        if status.state == 'S' && thread.task.has_slept_since(status) {
            thread.state = State::Blocked(status);
            return Ok(());
        }
        await_stop(PATIENCE_MIN);
    }
}
