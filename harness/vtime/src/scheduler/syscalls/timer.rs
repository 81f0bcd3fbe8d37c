//! `alarm`, `setitimer`, POSIX timers and `timerfd`.
//!
//! Only `ITIMER_PROF` and `ITIMER_VIRTUAL` stay in the kernel, because their purpose is to interrupt a computation,
//! which takes no virtual time. A `timerfd` keeps the number of our timer as its interval, so we find it again
//! in any process, and hold no copy that would keep it open.

use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::Signal;
use rustix::time::{Itimerspec, TimerfdTimerFlags, Timespec, timerfd_gettime, timerfd_settime};

use super::{CONTINUE, DONE, Effect, MICROS, NANOS, TIME_SIZE};
use crate::calls::Call;
use crate::clock::{has_timers, is_cpu};
use crate::error::{Context, Error, Requirement};
use crate::kernel::{self, Reply};
use crate::process::Process;
use crate::scheduler::Scheduler;
use crate::scheduler::timers::{Target, Timer};

const REAL_TIMER: &str = "has set a profiling timer with `setitimer`, which counts real CPU time";
const SIGNAL_MAX: i32 = 64;

impl Scheduler {
    /// Executes a call that creates, sets, reads or deletes a timer.
    pub(super) fn timer(
        &mut self,
        index: usize,
        call: Call,
        arguments: [u64; 6],
    ) -> Result<Effect, Errno> {
        let [first, second, third, fourth, ..] = arguments;
        let (process, pid) = (self.process(index), self.threads[index].pid);
        let is_ours = |number| {
            self.timers.get(number).is_some_and(|timer| {
                timer.pid == pid && matches!(timer.target, Target::Signal { .. })
            })
        };
        match call {
            Call::setitimer | Call::getitimer if first as i32 != libc::ITIMER_REAL => {
                if call == Call::setitimer
                    && read_setting(process, second, MICROS)
                        .is_ok_and(|[_, first]| !first.is_zero())
                {
                    self.doubt(REAL_TIMER);
                }
                return Ok(CONTINUE);
            }
            Call::alarm => {
                let number = self.timers.alarm(pid);
                let [_, left] = self.timers.setting(self.clock, number);
                self.timers.arm(
                    self.clock,
                    number,
                    [Duration::ZERO, Duration::from_secs((first as u32).into())],
                    false,
                );
                let seconds =
                    (left + Duration::from_millis(500)).as_secs().max((!left.is_zero()).into());
                return Ok(Effect::Reply(Reply::Return(seconds as i64)));
            }
            Call::setitimer => {
                let new = if second == 0 {
                    Default::default()
                } else {
                    read_setting(process, second, MICROS)?
                };
                let number = self.timers.alarm(pid);
                self.write_setting(index, number, third, MICROS)?;
                self.timers.arm(self.clock, number, new, false);
            }
            Call::getitimer => {
                let number = self.timers.alarm(pid);
                self.write_setting(index, number, second, MICROS)?;
            }
            Call::timer_create => return self.create_timer(index, first as i32, second, third),
            Call::timerfd_settime => self.set_descriptor(index, arguments)?,
            Call::timerfd_gettime => {
                let number = tag(&process.descriptor(first as i32)?)?;
                self.write_setting(index, number, second, NANOS)?;
            }
            _ if !is_ours(first as i32) => return Ok(CONTINUE),
            Call::timer_settime if third == 0 => return Err(Errno::INVAL),
            Call::timer_settime => {
                let (number, [interval, mut expiry]) =
                    (first as i32, read_setting(process, third, NANOS)?);
                self.write_setting(index, number, fourth, NANOS)?;
                let mut is_absolute = second as i32 & libc::TIMER_ABSTIME != 0;
                if is_absolute
                    && !expiry.is_zero()
                    && self.timers.get(number).is_some_and(|it| is_cpu(it.clock))
                {
                    // Zero would disarm a timer that is already due.
                    expiry =
                        expiry.saturating_sub(self.cpu_time(index)).max(Duration::from_nanos(1));
                    is_absolute = false;
                }
                self.timers.arm(self.clock, number, [interval, expiry], is_absolute);
            }
            Call::timer_gettime => self.write_setting(index, first as i32, second, NANOS)?,
            Call::timer_getoverrun => {
                if let Some(&Timer { target: Target::Signal { overruns, .. }, .. }) =
                    self.timers.get(first as i32)
                {
                    return Ok(Effect::Reply(Reply::Return(overruns.into())));
                }
            }
            _ => drop(self.timers.remove(first as i32)),
        }
        Ok(DONE)
    }

    /// Lets the earliest timer that is due expire. Returns whether there was one.
    pub(in crate::scheduler) fn expire_timer(&mut self) -> Result<bool, Error> {
        let Some((number, timer, missed)) = self.timers.expire(self.clock.elapsed) else {
            return Ok(false);
        };
        let pid = timer.pid;
        match &mut timer.target {
            Target::Descriptor(_) => return self.tick(number, missed + 1).map(|()| true),
            Target::Alarm => self.processes[&pid].signal(Signal::ALARM),
            Target::Signal { signal: 0, .. } => {}
            Target::Signal { signal, tid, value, overruns } => {
                let receiver = self
                    .threads
                    .iter()
                    .find(|it| tid.map_or(it.pid == pid, |tid| it.task.tid == tid));
                let pending = receiver.and_then(|it| it.task.status()).map_or(0, |it| it.pending);
                let missed = missed.try_into().unwrap_or(i32::MAX);
                if pending >> (*signal - 1) & 1 == 1 {
                    *overruns = overruns.saturating_add(missed).saturating_add(1);
                } else {
                    *overruns = missed;
                    kernel::send_timer_signal((pid, *tid), *signal, [number, missed], *value);
                }
            }
        }
        self.signals.note_sent();
        Ok(true)
    }

    fn create_timer(
        &mut self,
        index: usize,
        clock: i32,
        event: u64,
        result: u64,
    ) -> Result<Effect, Errno> {
        if !has_timers(clock) && !is_cpu(clock) {
            return Ok(CONTINUE);
        }
        let pid = self.threads[index].pid;
        // A `struct sigevent` has the value, the signal and the method, and then the thread.
        let [value, middle, thread] = match event {
            0 => [self.timers.next_number() as u64, libc::SIGALRM as u64, 0],
            _ => self.process(index).read_words(event)?,
        };
        let (signal, tid) = match (middle as i32, (middle >> 32) as i32) {
            (_, libc::SIGEV_NONE) => (0, None),
            (signal @ 1..=SIGNAL_MAX, libc::SIGEV_SIGNAL | libc::SIGEV_THREAD) => (signal, None),
            (signal @ 1..=SIGNAL_MAX, libc::SIGEV_THREAD_ID) => {
                let found =
                    self.threads.iter().find(|it| (it.pid, it.number) == (pid, thread as i32));
                (signal, Some(found.ok_or(Errno::INVAL)?.task.tid))
            }
            _ => return Err(Errno::INVAL),
        };
        self.process(index).write(result, &self.timers.next_number().to_le_bytes())?;
        self.timers.add(pid, Target::Signal { signal, tid, value, overruns: 0 }, clock);
        Ok(DONE)
    }

    fn set_descriptor(&mut self, index: usize, arguments: [u64; 6]) -> Result<(), Errno> {
        let [descriptor, flags, new, old, ..] = arguments;
        let (process, descriptor, flags) = (self.process(index), descriptor as i32, flags as i32);
        let new = read_setting(process, new, NANOS)?;
        if flags & !(libc::TFD_TIMER_ABSTIME | libc::TFD_TIMER_CANCEL_ON_SET) != 0 {
            return Err(Errno::INVAL);
        }
        let copy = process.descriptor(descriptor)?;
        let before = tag(&copy)?;
        self.write_setting(index, before, old, NANOS)?;
        let clock = self.timers.remove(before).map(|timer| timer.clock).or_else(|| {
            self.process(index).descriptor_fields(descriptor, "clockid").first()?.parse().ok()
        });
        let target = Target::Descriptor(descriptor);
        let number = self.timers.add(self.threads[index].pid, target, clock.ok_or(Errno::INVAL)?);
        // This also discards the expiries that are unread.
        let it_interval = Timespec { tv_sec: number.into(), tv_nsec: 0 };
        let setting = Itimerspec { it_interval, it_value: Timespec::default() };
        timerfd_settime(&copy, TimerfdTimerFlags::empty(), &setting)?;
        self.timers.arm(self.clock, number, new, flags & libc::TFD_TIMER_ABSTIME != 0);
        if new == [Duration::ZERO; 2] {
            self.timers.remove(number);
        }
        Ok(())
    }

    /// Adds expiries to a `timerfd`. Removes its timer if that has ended, or if the program has closed it.
    fn tick(&mut self, number: i32, count: u64) -> Result<(), Error> {
        let Some(&Timer { pid, target: Target::Descriptor(last), due, .. }) =
            self.timers.get(number)
        else {
            return Ok(());
        };
        let all = self
            .processes
            .iter()
            .flat_map(|(pid, it)| it.descriptors().map(|descriptor| (*pid, descriptor)));
        let found = [(pid, last)].into_iter().chain(all).find_map(|(pid, descriptor)| {
            let copy = self.processes.get(&pid)?.descriptor(descriptor).ok()?;
            (tag(&copy) == Ok(number)).then_some((pid, descriptor, copy))
        });
        if let Some((pid, descriptor, copy)) = &found {
            let unread = self.processes[pid].descriptor_fields(*descriptor, "ticks");
            let unread: u64 = unread.first().and_then(|it| it.parse().ok()).unwrap_or(0);
            kernel::set_ticks(copy.as_fd(), unread.saturating_add(count))
                .needs(Requirement::TIMERFD)?;
        }
        match (found, due, self.timers.get_mut(number)) {
            (Some((pid, descriptor, _)), Some(_), Some(timer)) => {
                (timer.pid, timer.target) = (pid, Target::Descriptor(descriptor));
            }
            _ => drop(self.timers.remove(number)),
        }
        Ok(())
    }

    fn write_setting(
        &self,
        index: usize,
        number: i32,
        address: u64,
        unit: u64,
    ) -> Result<(), Errno> {
        let ([interval, left], process) =
            (self.timers.setting(self.clock, number), self.process(index));
        if address != 0 {
            process.write_time(address, interval, unit)?;
            process.write_time(address + TIME_SIZE, left, unit)?;
        }
        Ok(())
    }
}

/// Returns the number of the timer that a `timerfd` has had last.
fn tag(copy: &OwnedFd) -> Result<i32, Errno> {
    Ok(timerfd_gettime(copy)?.it_interval.tv_sec as i32)
}

fn read_setting(process: &Process, address: u64, unit: u64) -> Result<[Duration; 2], Errno> {
    let read = |address| process.read_time(address, unit)?.ok_or(Errno::FAULT);
    Ok([read(address)?, read(address + TIME_SIZE)?])
}
