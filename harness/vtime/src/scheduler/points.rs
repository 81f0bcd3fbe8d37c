//! The calls of [points](crate::Points).
//!
//! Go's collector and its scheduler wait for a goroutine that runs by reading the clock in a loop. So while a thread
//! is stopped at a point, each reading is a call, and a thread that only reads the clock sleeps. It does so much sooner
//! than in `spins`.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Scheduler;
use super::syscalls::{CONTINUE, Effect};
use super::thread::{Parked, Wait};
use crate::calls::Call;
use crate::go::is_selected;
use crate::kernel::{Notification, Reply};
use crate::points::{Points, Trap};

/// The readings of the clock without another call after which a thread sleeps, and for how long.
const READS_MAX: u32 = 50;
const SLEEP: Duration = Duration::from_millis(1);
/// The polls in a row after which a thread yields, and how often it does so before it sleeps.
const POLLS_PER_TURN: u32 = 4;
const TURNS_MAX: u32 = 3;

/// The points of a program and its subprocesses.
pub(super) struct Preemption {
    points: Points,
    random: fastrand::Rng,
    /// The trap that is set, whose [`Trap::entry`] counts down, and the entries of each function since then.
    trap: Option<(Trap, BTreeMap<String, u32>)>,
    /// The readings of the clock since the last other call, while a thread is stopped.
    pub reads: u32,
}

impl Preemption {
    pub fn new(points: Points, seed: u64) -> Self {
        Preemption { points, random: fastrand::Rng::with_seed(!seed), trap: None, reads: 0 }
    }

    fn is_on(&self) -> bool {
        self.points.chance > 0.0 || self.trap.is_some()
    }

    /// Counts an entry. Returns the trap that springs at exactly this one.
    fn enter(&mut self, function: &str) -> Option<Trap> {
        let (trap, entries) = self.trap.as_mut()?;
        if trap.function.as_ref().is_some_and(|it| !is_selected(it, function)) {
            return None;
        }
        let entry = entries.entry(function.to_owned()).or_default();
        (*entry, trap.entry) = (*entry + 1, trap.entry.saturating_sub(1));
        (trap.entry == 0).then(|| Trap { function: Some(function.to_owned()), entry: *entry })
    }
}

impl Scheduler {
    /// Gives a new program its points.
    pub(super) fn add_points(&mut self, pid: i32) {
        let process = self.processes.get_mut(&pid).expect("a thread has a process");
        process.add_points(&self.preemption.points.patterns);
        process.switch_points(self.preemption.is_on());
    }

    /// Sets or removes the trap.
    pub fn set_trap(&mut self, trap: Option<Trap>) {
        self.preemption.trap = trap.map(|trap| (trap, BTreeMap::new()));
        self.processes.values().for_each(|it| it.switch_points(self.preemption.is_on()));
    }

    /// Returns the number of points in all processes that a pattern selects, or that of all.
    pub fn count_points(&self, pattern: Option<&str>) -> usize {
        let names = self.processes.values().flat_map(|process| process.functions());
        names.filter(|name| pattern.is_none_or(|it| is_selected(it, name))).count()
    }

    /// Executes the call of a point. One that does not stop its thread changes no order, so that the same run follows
    /// whichever points are on.
    pub(super) fn reach_point(&mut self, index: usize, call: Notification) {
        let function = self.processes[&self.threads[index].pid].function_at(call.arguments[0]);
        let Preemption { points, random, .. } = &mut self.preemption;
        let pause = (random.f64() < points.chance).then(|| Points::PAUSE_MAX.mul_f64(random.f64()));
        let sprung = function.and_then(|function| self.preemption.enter(function));
        if sprung.is_none() && pause.is_none() {
            return self.release(index, Reply::Return(0));
        }
        self.park(index, call, Wait::Point, self.clock.after(pause.filter(|_| sprung.is_none())));
        if sprung.is_some() {
            self.sprung = sprung;
            self.set_trap(None);
        }
        self.clock_number += 1;
    }

    /// Returns the effect of an `epoll` without a wait. With two processors, Go's scheduler repeats that call while
    /// a timer of the other one is due. So the other threads get their turn, and then time passes.
    pub(super) fn interrupt_polls(
        &mut self,
        index: usize,
        call: Call,
        arguments: [u64; 6],
    ) -> Option<Effect> {
        let is_poll =
            matches!(call, Call::epoll_wait | Call::epoll_pwait) && arguments[3] as i32 == 0;
        let polls = &mut self.threads[index].polls;
        *polls = if is_poll { polls.wrapping_add(1) } else { 0 };
        match *polls {
            0 => None,
            polls if !polls.is_multiple_of(POLLS_PER_TURN) => Some(CONTINUE),
            polls if polls <= POLLS_PER_TURN * TURNS_MAX => {
                Some(Effect::Park(Wait::Yield(Reply::Return(0)), None))
            }
            _ => Some(Effect::Park(Wait::Pause(Reply::Return(0)), self.clock.after(Some(SLEEP)))),
        }
    }

    /// Returns whether a thread of Go is stopped at a point.
    pub(super) fn has_stopped_thread(&self) -> bool {
        let is_stopped = |(index, parked): (usize, &Parked)| {
            matches!(parked.wait, Wait::Point | Wait::Stall(_)) && self.process(index).is_go()
        };
        (!self.preemption.points.patterns.is_empty() || self.watcher.is_some())
            && self.parked().any(is_stopped)
    }

    /// Counts a reading of the clock. Returns the end of a sleep, if the thread waits for a stopped one.
    pub(super) fn waits_for_stopped_thread(&mut self) -> Option<Duration> {
        self.preemption.reads += u32::from(self.has_stopped_thread());
        (self.preemption.reads >= READS_MAX).then(|| {
            self.preemption.reads = 0;
            self.clock.elapsed + SLEEP
        })
    }
}
