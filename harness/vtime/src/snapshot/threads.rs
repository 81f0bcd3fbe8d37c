//! What the kernel keeps for each thread.

use syscalls::x86_64::Sysno;

use super::error::{Result, refuse};
use super::remote::Remote;
use crate::kernel::{Registers, Tracee};
use crate::scheduler::Stopped;
use crate::task::read;

/// `_LINUX_CAPABILITY_VERSION_3`, from linux/capability.h.
const CAPABILITY_VERSION: u64 = 0x2008_0522;
/// One more than `CAP_LAST_CAP`.
const CAPABILITIES: u64 = 41;
/// `IOPRIO_WHO_PROCESS`.
const OF_THREAD: u64 = 1;
/// `TASK_COMM_LEN`.
const NAME_SIZE: usize = 16;
/// The system call `getpriority` returns this number minus the nice value.
const PRIORITY_BASE: u64 = 20;

pub(super) struct Thread {
    /// The original, which need not exist any more.
    pub tid: i32,
    pub number: i32,
    pub registers: Registers,
    extended_registers: Vec<u8>,
    blocked_signals: u64,
    /// Its address and its size.
    robust_list: [u64; 2],
    tid_address: u64,
    /// A `stack_t`.
    signal_stack: [u64; 3],
    name: Vec<u8>,
    pub parent_death_signal: u64,
    priority: u64,
    io_priority: u64,
    policy: u64,
    timer_slack: u64,
    /// The data of `capget`.
    capabilities: [u64; 3],
    bounding_set: u64,
}

impl Thread {
    /// Also blocks all of its signals.
    pub fn save(stopped: &Stopped, process: Remote<'_>) -> Result<Self> {
        let tracee = Tracee(stopped.tid);
        let blocked_signals = tracee.change_mask(|_| u64::MAX);
        let mut batch = process.beside(tracee).batch();
        let [list, address, stack, name, signal, capabilities] =
            [(); 6].map(|()| batch.put_words(&[0; 3]));
        batch.call(Sysno::get_robust_list, &[0, list, list + size_of::<u64>() as u64]);
        batch.call(Sysno::prctl, &[libc::PR_GET_TID_ADDRESS as u64, address]);
        batch.call(Sysno::sigaltstack, &[0, stack]);
        batch.call(Sysno::prctl, &[libc::PR_GET_NAME as u64, name]);
        batch.call(Sysno::prctl, &[libc::PR_GET_PDEATHSIG as u64, signal]);
        let priority = batch.call(Sysno::getpriority, &[libc::PRIO_PROCESS as u64, 0]);
        let io_priority = batch.call(Sysno::ioprio_get, &[OF_THREAD, 0]);
        let policy = batch.call(Sysno::sched_getscheduler, &[0]);
        let timer_slack = batch.call(Sysno::prctl, &[libc::PR_GET_TIMERSLACK as u64]);
        let header = batch.put_words(&[CAPABILITY_VERSION]);
        batch.call(Sysno::capget, &[header, capabilities]);
        let results = batch.run()?;
        let status = read(&format!("/proc/{}/status", stopped.tid))?;
        let set = |name| {
            u64::from_str_radix(status.lines().find_map(|it| it.strip_prefix(name))?.trim(), 16)
                .ok()
        };
        let (Some(bounding_set), Some(0)) = (set("CapBnd:"), set("CapAmb:")) else {
            return refuse("has ambient capabilities");
        };
        Ok(Thread {
            tid: stopped.tid,
            number: stopped.number,
            registers: stopped.registers,
            extended_registers: tracee.extended_registers()?,
            blocked_signals,
            robust_list: results.words(list)?,
            tid_address: results.words::<1>(address)?[0],
            signal_stack: results.words(stack)?,
            name: results.bytes(name, NAME_SIZE)?,
            parent_death_signal: results.words::<1>(signal)?[0],
            priority: results.of(priority),
            io_priority: results.of(io_priority),
            policy: results.of(policy),
            timer_slack: results.of(timer_slack),
            capabilities: results.words(capabilities)?,
            bounding_set,
        })
    }

    /// Ends the original, without the writes to memory that announce the end of a thread.
    pub fn discard(&self, process: Remote<'_>) -> Result<()> {
        let mut batch = process.beside(Tracee(self.tid)).batch();
        batch.call(Sysno::set_tid_address, &[0]);
        batch.call(Sysno::set_robust_list, &[0, self.robust_list[1]]);
        batch.run_and_exit().map(drop)
    }

    /// Gives a copy all but the registers. It has all capabilities before.
    pub fn restore(&self, copy: Remote<'_>, is_first: bool) -> Result<()> {
        let mut batch = copy.batch();
        batch.call(Sysno::set_robust_list, &self.robust_list);
        batch.call(Sysno::set_tid_address, &[self.tid_address]);
        // The first thread has inherited its stack, which it cannot replace while it is in a handler.
        if !is_first {
            let [start, flags, size] = self.signal_stack;
            let stack = batch.put_words(&[start, flags & !(libc::SS_ONSTACK as u64), size]);
            batch.call(Sysno::sigaltstack, &[stack, 0]);
        }
        let name = batch.put(&self.name);
        batch.call(Sysno::prctl, &[libc::PR_SET_NAME as u64, name]);
        let nice = PRIORITY_BASE.wrapping_sub(self.priority);
        batch.call(Sysno::setpriority, &[libc::PRIO_PROCESS as u64, 0, nice]);
        let [header, none, own] =
            [&[CAPABILITY_VERSION][..], &[0], &self.capabilities].map(|it| batch.put_words(it));
        batch.call(Sysno::sched_setscheduler, &[0, self.policy, none]);
        // Older kernels report a default that they do not accept.
        batch.attempt(Sysno::ioprio_set, &[OF_THREAD, 0, self.io_priority]);
        batch.call(Sysno::prctl, &[libc::PR_SET_TIMERSLACK as u64, self.timer_slack]);
        for dropped in (0..CAPABILITIES).filter(|it| self.bounding_set >> it & 1 == 0) {
            batch.attempt(Sysno::prctl, &[libc::PR_CAPBSET_DROP as u64, dropped]);
        }
        batch.call(Sysno::capset, &[header, own]);
        batch.call(Sysno::prctl, &[libc::PR_SET_PDEATHSIG as u64, self.parent_death_signal]);
        batch.run().map(drop)
    }

    /// Puts a copy where the original was stopped.
    pub fn restore_registers(&self, copy: Tracee) -> Result<()> {
        copy.set_registers(self.registers);
        copy.change_mask(|_| self.blocked_signals);
        Ok(copy.set_extended_registers(&self.extended_registers)?)
    }
}
