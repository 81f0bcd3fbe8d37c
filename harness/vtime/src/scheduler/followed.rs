//! Calls that the kernel executes, and whose end we see: they can block, send a signal, or return a real input.
//!
//! A thread that has blocked can wake at any time, but it stops at the end of its call, and then waits for its turn.

use std::time::Duration;

use rustix::io::Errno;

use super::Scheduler;
use super::stand_ins::translate_wait;
use super::thread::{Followed, Parked, State, Wait};
use super::waits::RESTART_WITHOUT_HANDLER;
use crate::calls::Call;
use crate::error::Error;
use crate::kernel::{Notification, Registers, Reply, Stop};
use crate::task::Status;

/// The results with which the kernel repeats a call, from `ERESTARTNOHAND` to `ERESTARTSYS`.
const RESTARTS: std::ops::RangeInclusive<i64> = -514..=-512;
const INTERRUPTED: i64 = -(libc::EINTR as i64);

impl Scheduler {
    /// Lets the kernel execute the call before which the filter has stopped a thread.
    pub(super) fn begin_call(&mut self, index: usize, call: Notification) {
        use Call::*;
        self.observe_changes();
        let name = Call::from_number(call.number);
        let thread = &mut self.threads[index];
        (self.current, thread.loops) = (call.tid, 0);
        if name == Some(exit) {
            thread.is_leaving = true;
            return self.resume(index, 0);
        }
        translate_wait(&self.stand_ins, call);
        let is_deep = matches!(name, Some(wait4 | waitid | pause | rt_sigsuspend));
        let turn = name.is_some_and(Call::sends_signal).then(|| self.next_turn());
        self.threads[index].followed = Some(Followed { call, turn, deadline: None, is_deep });
        self.resume(index, 0);
    }

    /// Stops a thread before a call that we have received, so that it makes the call again.
    ///
    /// # Errors
    /// The thread was killed.
    pub(super) fn take_back(
        &mut self,
        index: usize,
        call: Notification,
    ) -> Result<Registers, Stop> {
        let tracee = self.threads[index].tracee();
        tracee.interrupt();
        self.listener.reply(call.id, Reply::Fail(Errno::INTR));
        if let stop @ Stop::Ended(_) = tracee.wait() {
            return Err(stop);
        }
        let mut registers = tracee.registers();
        registers.repeat_call();
        tracee.set_registers(registers);
        Ok(registers)
    }

    /// Lets the kernel execute a call that we have received and that can block.
    pub(super) fn follow(
        &mut self,
        index: usize,
        call: Notification,
        deadline: Option<Duration>,
    ) -> Result<(), Error> {
        if let Err(stop) = self.take_back(index, call) {
            return self.handle(index, stop);
        }
        self.threads[index].followed =
            Some(Followed { call, turn: None, deadline, is_deep: false });
        self.threads[index].hasten();
        self.resume(index, 0);
        Ok(())
    }

    /// Handles a thread that sleeps in the kernel.
    pub(super) fn block(&mut self, index: usize, status: Status) -> Result<(), Error> {
        if let Some(followed) = self.threads[index].followed {
            let turn = Some(followed.turn.unwrap_or_else(|| self.next_turn()));
            self.threads[index].followed = Some(Followed { turn, ..followed });
            self.threads[index].interrupt(State::Blocked(status));
            if self.has_terminals {
                self.settle_terminals();
            }
            return Ok(());
        }
        // We would not see the end of this call, so the thread has to make it again.
        let tracee = self.threads[index].tracee();
        tracee.interrupt();
        let stop = tracee.wait();
        if let Stop::Interrupted | Stop::Returns(_) = stop {
            let mut registers = tracee.registers();
            let result = registers.rax as i64;
            if registers.call as i64 >= 0 && (RESTARTS.contains(&result) || result == INTERRUPTED) {
                let call = Notification {
                    id: 0,
                    tid: tracee.0,
                    number: registers.call as i32,
                    arguments: [0; 6],
                };
                self.threads[index].followed =
                    Some(Followed { call, turn: None, deadline: None, is_deep: false });
                registers.repeat_call();
                tracee.set_registers(registers);
                self.threads[index].hasten();
                self.resume(index, 0);
                return Ok(());
            }
        }
        self.handle(index, stop)
    }

    /// Lets a thread whose process has got a stop signal sleep until `SIGCONT`.
    pub(super) fn suspend(&mut self, index: usize) {
        let turn = Some(self.next_turn());
        let thread = &mut self.threads[index];
        let call = Notification { id: 0, tid: thread.task.tid, number: -1, arguments: [0; 6] };
        thread.followed = Some(Followed { call, turn, deadline: None, is_deep: true });
        thread.tracee().listen();
        if let Some(status) = thread.task.status() {
            thread.state = State::Blocked(status);
        }
        self.signals.note_sent();
    }

    /// Handles the end of a call.
    pub(super) fn end_call(&mut self, index: usize, mut result: i64) {
        let followed = self.threads[index].followed.take();
        let mut pause = None;
        if let Some(Followed { call, deadline, .. }) = followed {
            if !self.stand_ins.is_empty() {
                self.translate_result(index, call);
            }
            let is_cut = RESTARTS.contains(&result) || result == INTERRUPTED;
            let error = match () {
                () if is_cut && deadline.is_some_and(|it| it <= self.clock.elapsed) => {
                    Some(Errno::AGAIN)
                }
                () if result == INTERRUPTED && self.has_only_ignored_signals(index) => {
                    Some(RESTART_WITHOUT_HANDLER)
                }
                () => None,
            };
            if let Some(error) = error {
                let tracee = self.threads[index].tracee();
                let mut registers = tracee.registers();
                result = -i64::from(error.raw_os_error());
                registers.rax = result as u64;
                tracee.set_registers(registers);
            }
            if let Some(name) = Call::from_number(call.number) {
                pause = self.revise(index, name, call.arguments, result);
            }
        }
        self.record_call(index, result);
        match (followed.and_then(|it| it.turn), pause) {
            (Some(turn), _) => {
                let parked =
                    Parked { call: None, wait: Wait::Over(Reply::Continue), deadline: None, turn };
                self.threads[index].interrupt(State::Parked(parked));
            }
            (None, Some((wait, deadline))) => self.hold(index, wait, deadline),
            (None, None) => self.resume(index, 0),
        }
    }

    /// Ends one call in the kernel whose time is up. Returns whether there was one.
    pub(super) fn expire_blocked_call(&mut self) -> bool {
        let now = self.clock.elapsed;
        let mut threads = self.threads.iter_mut();
        let due = threads.find(|it| it.is_blocked() && it.deadline().is_some_and(|it| it <= now));
        let Some(thread) = due else { return false };
        thread.tracee().interrupt();
        thread.hasten();
        thread.state = State::Running;
        true
    }

    /// Notes the effects of a call, and replaces its real inputs. Returns the wait of a thread that has to pause.
    fn revise(
        &mut self,
        index: usize,
        call: Call,
        arguments: [u64; 6],
        result: i64,
    ) -> Option<(Wait, Option<Duration>)> {
        let mut is_fruitless = false;
        match call {
            _ if call.sends_signal() => self.note_sent_signal(index, call, arguments),
            _ if call.sends() && self.has_terminals => {
                self.settle_terminals();
                return Some((Wait::Over(Reply::Continue), None));
            }
            Call::statfs | Call::fstatfs if result == 0 => {
                self.revise_space(index, call, arguments)
            }
            Call::wait4 | Call::waitid => {
                self.revise_usage(
                    index,
                    arguments[if call == Call::wait4 { 3 } else { 4 }],
                    result,
                );
                is_fruitless = result == 0;
            }
            _ => {}
        }
        is_fruitless.then(|| self.strain(index, super::spins::ATTEMPT, Reply::Continue)).flatten()
    }
}
