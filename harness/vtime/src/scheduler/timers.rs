//! A program's timers in virtual time. `syscalls::timer` emulates the calls and delivers the expiries.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::clock::{Clock, FOREVER, IDLENESS, is_cpu, is_wall};

/// Our timer numbers start above this one, so that they cannot collide with the kernel's.
const FIRST: i32 = 1 << 20;

pub(super) struct Timer {
    pub pid: i32,
    pub target: Target,
    pub clock: i32,
    pub due: Option<Duration>,
    /// Whether it was set to a time of the wall clock.
    follows_wall: bool,
    interval: Duration,
}

impl Timer {
    /// Returns how many seconds of virtual time make one second on its clock.
    fn slowness(&self) -> u32 {
        if is_cpu(self.clock) { IDLENESS } else { 1 }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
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

/// The timers of all processes, by number.
#[derive(Default)]
pub(super) struct Timers {
    all: BTreeMap<i32, Timer>,
    created: i32,
}

impl Timers {
    /// Returns the number that [`Timers::add`] assigns next.
    pub fn next_number(&self) -> i32 {
        FIRST + self.created + 1
    }

    /// Adds a disarmed timer, and returns its number.
    pub fn add(&mut self, pid: i32, target: Target, clock: i32) -> i32 {
        let (number, interval) = (self.next_number(), Duration::ZERO);
        self.all
            .insert(number, Timer { pid, target, clock, due: None, follows_wall: false, interval });
        self.created += 1;
        number
    }

    /// Returns the timer of `alarm` and `setitimer`, creating it on first use.
    pub fn alarm(&mut self, pid: i32) -> i32 {
        let found = self.all.iter().find(|(_, it)| (it.pid, it.target) == (pid, Target::Alarm));
        let found = found.map(|(number, _)| *number);
        found.unwrap_or_else(|| self.add(pid, Target::Alarm, libc::CLOCK_MONOTONIC))
    }

    pub fn get(&self, number: i32) -> Option<&Timer> {
        self.all.get(&number)
    }

    pub fn get_mut(&mut self, number: i32) -> Option<&mut Timer> {
        self.all.get_mut(&number)
    }

    pub fn remove(&mut self, number: i32) -> Option<Timer> {
        self.all.remove(&number)
    }

    /// Removes the timers that do not survive a process's exit or, if it has not ended, its `exec`.
    pub fn remove_owned(&mut self, pid: i32, has_ended: bool) {
        self.all.retain(|_, timer| match timer.target {
            Target::Alarm => timer.pid != pid || !has_ended,
            Target::Signal { .. } => timer.pid != pid,
            Target::Descriptor(_) => true,
        });
    }

    /// Replaces processes and threads by their copies. Those that have ended become zero.
    pub fn move_to(&mut self, copies: &BTreeMap<i32, i32>) {
        let copy = |id: i32| copies.get(&id).copied().unwrap_or(0);
        for timer in self.all.values_mut() {
            timer.pid = copy(timer.pid);
            if let Target::Signal { tid, .. } = &mut timer.target {
                *tid = tid.map(copy);
            }
        }
    }

    /// Sets a timer's interval and first expiry. An expiry of zero disarms it.
    pub fn arm(
        &mut self,
        now: Clock,
        number: i32,
        [interval, first]: [Duration; 2],
        is_absolute: bool,
    ) {
        let timer = self.all.get_mut(&number).expect("the caller has found it");
        let [interval, first] = [interval, first].map(|it| it.saturating_mul(timer.slowness()));
        let first = Some(first).filter(|first| !first.is_zero());
        timer.due = if is_absolute { now.at(timer.clock, first) } else { now.after(first) };
        timer.follows_wall = is_absolute && is_wall(timer.clock);
        let keeps_interval = first.is_some() || matches!(timer.target, Target::Descriptor(_));
        timer.interval = if keeps_interval { interval.min(FOREVER) } else { Duration::ZERO };
    }

    /// Returns a timer's interval and the time until it expires.
    pub fn setting(&self, now: Clock, number: i32) -> [Duration; 2] {
        self.get(number).map_or_default(|timer| {
            [timer.interval, timer.due.unwrap_or_default().saturating_sub(now.elapsed)]
                .map(|it| it / timer.slowness())
        })
    }

    /// Advances a process's CPU-time timers by the time that it has spent in a busy loop.
    pub fn charge(&mut self, pid: i32, busy: Duration) {
        for timer in self.all.values_mut().filter(|it| it.pid == pid && is_cpu(it.clock)) {
            timer.due = timer.due.map(|due| due.saturating_sub(busy * (IDLENESS - 1)));
        }
    }

    pub fn next_deadline(&self) -> Option<Duration> {
        self.all.values().filter_map(|timer| timer.due).min()
    }

    /// Returns the deadlines that move when the wall clock jumps.
    pub fn wall_deadlines(&mut self) -> impl Iterator<Item = &mut Duration> {
        self.all.values_mut().filter(|it| it.follows_wall).filter_map(|it| it.due.as_mut())
    }

    /// Expires the earliest due timer. Returns its number, the timer, and how many further periods have passed.
    pub fn expire(&mut self, now: Duration) -> Option<(i32, &mut Timer, u64)> {
        let armed = self.all.iter().filter_map(|(number, timer)| Some((timer.due?, *number)));
        let (due, number) = armed.min().filter(|(due, _)| *due <= now)?;
        let timer = self.all.get_mut(&number)?;
        let interval = timer.interval.as_nanos();
        let missed = (now - due).as_nanos().checked_div(interval);
        timer.due = missed.map(|it| due + Duration::from_nanos(((it + 1) * interval) as u64));
        Some((number, timer, missed.unwrap_or(0) as u64))
    }
}
