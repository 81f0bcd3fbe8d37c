//! Lets the copy of a grandchild seem to have its parent.
//!
//! No process can give the copy of another one a parent, so the copy of the parent gets a *stand-in* as its child. That
//! never runs, and ends when and as the real child does. The kernel then wakes and signals the parent, or whoever has
//! adopted the stand-in, and we only translate the two numbers.

use rustix::process::{Pid, Signal, kill_process};
use syscalls::x86_64::Sysno;

use super::Scheduler;
use super::signals::bit;
use crate::calls::Call;
use crate::exit::Exit;
use crate::kernel::{Notification, Stop, Tracee};
use crate::task::read;

/// The place of `si_pid` in a `siginfo_t`.
const SENDER_OFFSET: u64 = 16;

pub(crate) struct StandIn {
    /// `None` once it has ended.
    pub tracee: Option<Tracee>,
    /// Its number, and that of the child, as the program sees them.
    pub number: i32,
    pub child: i32,
    /// The address of a `syscall` instruction.
    pub site: u64,
}

impl Scheduler {
    /// Ends the stand-in of a process that has ended, if it has one.
    pub(super) fn end_stand_in(&mut self, child: i32, exit: Option<Exit>) {
        let found = self.stand_ins.iter_mut().find(|it| it.child == child);
        let Some((tracee, site)) = found.and_then(|it| Some((it.tracee.take()?, it.site))) else {
            return;
        };
        let exit = exit.unwrap_or(Exit::Signal(libc::SIGKILL));
        let mut registers = tracee.registers();
        registers.jump_to(site);
        registers.prepare_call(Sysno::exit_group.id() as u64, [exit.code() as u64, 0, 0, 0, 0, 0]);
        tracee.set_registers(registers);
        if let Exit::Signal(signal) = exit {
            tracee.change_mask(|_| !bit(signal));
            _ = Pid::from_raw(tracee.0)
                .zip(Signal::from_named_raw(signal))
                .map(|(pid, it)| kill_process(pid, it));
        }
        let mut signal = 0;
        loop {
            tracee.resume(signal, false);
            signal = match tracee.wait() {
                Stop::Ended(_) => return,
                Stop::Signal(signal) if exit == Exit::Signal(signal) => signal,
                _ => 0,
            };
        }
    }

    /// Answers `getppid` for a process with a stand-in.
    pub(super) fn parent_of_stand_in(&self, index: usize) -> Option<i32> {
        let child = self.process(index).number;
        let tracee = self.stand_ins.iter().find(|it| it.child == child)?.tracee?;
        let status = read(&format!("/proc/{}/stat", tracee.0)).ok()?;
        let parent = status.rsplit_once(") ")?.1.split(' ').nth(1)?.parse().ok()?;
        Some(self.processes.get(&parent)?.number)
    }

    /// Restores the arguments of a wait that has ended, and names the child in its result.
    pub(super) fn translate_result(&self, index: usize, call: Notification) {
        let Some(name @ (Call::wait4 | Call::waitid)) = Call::from_number(call.number) else {
            return;
        };
        let tracee = Tracee(call.tid);
        let mut registers = tracee.registers();
        if name == Call::wait4 {
            registers.rdi = call.arguments[0];
            registers.rax =
                self.child_of(registers.rax as i32).map_or(registers.rax, |it| it as u64);
        } else {
            registers.rsi = call.arguments[1];
            let (process, address) = (self.process(index), call.arguments[2] + SENDER_OFFSET);
            let child = process.read_u32(address).ok().and_then(|it| self.child_of(it as i32));
            child.inspect(|child| _ = process.write(address, &child.to_le_bytes()));
        }
        tracee.set_registers(registers);
    }

    /// Names the child in the `SIGCHLD` that a thread is about to handle.
    pub(super) fn translate_signal(&self, tracee: Tracee) {
        self.child_of(tracee.signal_sender()).inspect(|child| tracee.set_signal_sender(*child));
    }

    fn child_of(&self, number: i32) -> Option<i32> {
        self.stand_ins.iter().find(|it| it.number == number).map(|it| it.child)
    }
}

/// Lets a thread that is about to wait for one child wait for its stand-in.
pub(super) fn translate_wait(stand_ins: &[StandIn], call: Notification) {
    let [first, second, ..] = call.arguments;
    let find = |child: u64| {
        stand_ins.iter().find(|it| it.child == child as i32).map(|it| it.number as u64)
    };
    let (first, second) = match Call::from_number(call.number) {
        Some(Call::wait4) if let Some(number) = find(first) => (number, second),
        Some(Call::waitid)
            if first as u32 == libc::P_PID
                && let Some(number) = find(second) =>
        {
            (first, number)
        }
        _ => return,
    };
    let tracee = Tracee(call.tid);
    let mut registers = tracee.registers();
    (registers.rdi, registers.rsi) = (first, second);
    tracee.set_registers(registers);
}
