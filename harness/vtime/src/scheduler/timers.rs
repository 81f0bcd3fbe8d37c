//! `alarm`, `setitimer`, POSIX timers and `timerfd`.
//!
//! No timer of the kernel is ever armed. A `timerfd` keeps the number of our timer as its interval, so we find it again
//! in any process, and hold no copy that would keep it open.

use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::Signal;
use rustix::time::{Itimerspec, TimerfdTimerFlags, Timespec, timerfd_gettime, timerfd_settime};

use super::Scheduler;
use super::dispatch::{CONTINUE, DONE, Effect, FOREVER, MICROS, NANOS, TIME_SIZE};
use crate::calls::Call;
use crate::clock::{has_timers, is_wall};
use crate::error::{Context, Error, Requirement};
use crate::kernel::{self, Reply};
use crate::process::Process;

/// The number of our first timer. Lower ones are those of the kernel, which keeps the timers of CPU time.
pub(super) const FIRST: i32 = 1 << 20;
const REAL_TIMER: &str = "has a timer of CPU time, which is real";
const SIGNAL_MAX: i32 = 64;

pub(super) struct Timer {
    pid: i32,
    target: Target,
    clock: i32,
    pub due: Option<Duration>,
    /// Whether it was set to a time of the wall clock.
    pub follows_wall: bool,
    interval: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Target {
    Alarm,
    /// A POSIX timer. The signal 0 is never sent.
    Signal {
        signal: i32,
        tid: Option<i32>,
        value: u64,
        overruns: i32,
    },
    /// A `timerfd`, which last had this number in the process.
    Descriptor(i32),
}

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
            self.timers.get(&number).is_some_and(|timer| {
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
                let number = self.alarm(pid);
                let [_, left] = self.setting(number);
                self.arm(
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
                let number = self.alarm(pid);
                self.write_setting(index, number, third, MICROS)?;
                self.arm(number, new, false);
            }
            Call::getitimer => {
                let number = self.alarm(pid);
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
                let new = read_setting(process, third, NANOS)?;
                self.write_setting(index, first as i32, fourth, NANOS)?;
                self.arm(first as i32, new, second as i32 & libc::TIMER_ABSTIME != 0);
            }
            Call::timer_gettime => self.write_setting(index, first as i32, second, NANOS)?,
            Call::timer_getoverrun => {
                if let Target::Signal { overruns, .. } = self.timers[&(first as i32)].target {
                    return Ok(Effect::Reply(Reply::Return(overruns.into())));
                }
            }
            _ => drop(self.timers.remove(&(first as i32))),
        }
        Ok(DONE)
    }

    /// Lets the earliest timer that is due expire. Returns whether there was one.
    pub(super) fn expire_timer(&mut self) -> Result<bool, Error> {
        let now = self.clock.elapsed;
        let due = self.timers.iter().filter_map(|(number, timer)| Some((timer.due?, *number)));
        let Some((due, number)) = due.min().filter(|(due, _)| *due <= now) else {
            return Ok(false);
        };
        let timer = self.timers.get_mut(&number).expect("it is due");
        let missed = (now - due).as_nanos().checked_div(timer.interval.as_nanos());
        timer.due = missed
            .map(|it| due + Duration::from_nanos(((it + 1) * timer.interval.as_nanos()) as u64));
        let (pid, missed) = (timer.pid, missed.unwrap_or(0) as u64);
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
        self.note_signal();
        Ok(true)
    }

    /// Removes the timers that end with a process, or those that end with its program.
    pub(super) fn remove_timers(&mut self, pid: i32, has_ended: bool) {
        self.timers.retain(|_, timer| match timer.target {
            Target::Alarm => timer.pid != pid || !has_ended,
            Target::Signal { .. } => timer.pid != pid,
            Target::Descriptor(_) => true,
        });
    }

    fn add_timer(&mut self, pid: i32, target: Target, clock: i32) -> i32 {
        self.next_timer += 1;
        self.timers.insert(
            self.next_timer,
            Timer { pid, target, clock, due: None, follows_wall: false, interval: Duration::ZERO },
        );
        self.next_timer
    }

    /// Returns the timer of `alarm` and `setitimer`.
    fn alarm(&mut self, pid: i32) -> i32 {
        let found = self.timers.iter().find(|(_, it)| (it.pid, it.target) == (pid, Target::Alarm));
        let found = found.map(|(number, _)| *number);
        found.unwrap_or_else(|| self.add_timer(pid, Target::Alarm, libc::CLOCK_MONOTONIC))
    }

    fn create_timer(
        &mut self,
        index: usize,
        clock: i32,
        event: u64,
        result: u64,
    ) -> Result<Effect, Errno> {
        if !has_timers(clock) {
            if matches!(clock, libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID | ..0)
            {
                self.doubt(REAL_TIMER);
            }
            return Ok(CONTINUE);
        }
        let pid = self.threads[index].pid;
        // A `struct sigevent` has the value, the signal and the method, and then the thread.
        let [value, middle, thread] = match event {
            0 => [self.next_timer as u64 + 1, libc::SIGALRM as u64, 0],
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
        self.process(index).write(result, &(self.next_timer + 1).to_le_bytes())?;
        self.add_timer(pid, Target::Signal { signal, tid, value, overruns: 0 }, clock);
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
        let clock = self.timers.remove(&before).map(|timer| timer.clock).or_else(|| {
            self.process(index).descriptor_fields(descriptor, "clockid").first()?.parse().ok()
        });
        let target = Target::Descriptor(descriptor);
        let number = self.add_timer(self.threads[index].pid, target, clock.ok_or(Errno::INVAL)?);
        // This also discards the expiries that are unread.
        let it_interval = Timespec { tv_sec: number.into(), tv_nsec: 0 };
        let setting = Itimerspec { it_interval, it_value: Timespec::default() };
        timerfd_settime(&copy, TimerfdTimerFlags::empty(), &setting)?;
        self.arm(number, new, flags & libc::TFD_TIMER_ABSTIME != 0);
        if new == [Duration::ZERO; 2] {
            self.timers.remove(&number);
        }
        Ok(())
    }

    /// Adds expiries to a `timerfd`. Removes its timer if that has ended, or if the program has closed it.
    fn tick(&mut self, number: i32, count: u64) -> Result<(), Error> {
        let Some(&Timer { pid, target: Target::Descriptor(last), due, .. }) =
            self.timers.get(&number)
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
        match (found, due, self.timers.get_mut(&number)) {
            (Some((pid, descriptor, _)), Some(_), Some(timer)) => {
                (timer.pid, timer.target) = (pid, Target::Descriptor(descriptor));
            }
            _ => drop(self.timers.remove(&number)),
        }
        Ok(())
    }

    /// Sets the interval and the first expiry of a timer. An expiry of zero stops it.
    fn arm(&mut self, number: i32, [interval, first]: [Duration; 2], is_absolute: bool) {
        let first = Some(first).filter(|first| !first.is_zero());
        let due = if is_absolute {
            self.at(self.timers[&number].clock, first)
        } else {
            self.after(first)
        };
        let timer = self.timers.get_mut(&number).expect("the caller has found it");
        timer.follows_wall = is_absolute && is_wall(timer.clock);
        let keeps_interval = first.is_some() || matches!(timer.target, Target::Descriptor(_));
        let interval = interval.min(FOREVER);
        (timer.due, timer.interval) = (due, if keeps_interval { interval } else { Duration::ZERO });
    }

    /// Returns the interval of a timer and the time until it expires.
    fn setting(&self, number: i32) -> [Duration; 2] {
        self.timers.get(&number).map_or_else(Default::default, |timer| {
            [timer.interval, timer.due.unwrap_or_default().saturating_sub(self.clock.elapsed)]
        })
    }

    fn write_setting(
        &self,
        index: usize,
        number: i32,
        address: u64,
        unit: u64,
    ) -> Result<(), Errno> {
        let ([interval, left], process) = (self.setting(number), self.process(index));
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
