//! Runs the threads of a program one at a time, until all of them wait.
//!
//! The current thread runs until a call parks it. The next one is then chosen from a queue, and only after every
//! other thread is known to wait (`census`). So the order does not depend on which call arrives first. A thread that
//! the kernel wakes, from `read` for example, runs beside the current one until its next call.

mod census;
mod descriptors;
mod dispatch;
mod futex;
mod thread;
mod watch;

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::io::Errno;

use crate::clock::Clock;
use crate::error::{Context, Error, Requirement};
use crate::kernel::{Listener, Reply};
use crate::process::Process;
use crate::vdso::{self, Patch};
use thread::{Parked, State, Thread, Wait};
use watch::Watch;

/// The settings of a [`Scheduler`].
pub(crate) struct Settings {
    pub patch: Patch,
    pub seed: u64,
    /// The CPU time that the program may use at one moment.
    pub busy_limit: Duration,
    /// Whether all processes have to stay in the group of the first one, so that one signal kills them.
    pub keeps_group: bool,
}

/// The scheduler of a program and its subprocesses.
pub(crate) struct Scheduler {
    listener: Listener,
    /// The pidfd of the first process.
    root: OwnedFd,
    settings: Settings,
    random: fastrand::Rng,
    clock: Clock,
    processes: BTreeMap<i32, Process>,
    /// In the order of their creation.
    threads: Vec<Thread>,
    /// The thread that got the last reply.
    current: i32,
    turns: u64,
    /// The threads that may have created a thread or a process since the last census.
    creators: Vec<i32>,
    /// Whether a signal or the end of a thread may have ended waits since the last census.
    is_disturbed: bool,
    /// Whether a thread lives whose files in /proc cannot be opened.
    has_lost_thread: bool,
    watch: Watch,
}

impl Scheduler {
    pub fn new(listener: Listener, pid: i32, root: OwnedFd, settings: Settings) -> Self {
        let mut scheduler = Scheduler {
            listener,
            root,
            random: fastrand::Rng::with_seed(settings.seed),
            settings,
            clock: Clock::default(),
            processes: BTreeMap::new(),
            threads: Vec::new(),
            current: pid,
            turns: 0,
            creators: Vec::new(),
            is_disturbed: false,
            has_lost_thread: false,
            watch: Watch::new(),
        };
        scheduler.register(pid);
        scheduler
    }

    /// Begins a moment.
    pub fn set_clock(&mut self, clock: Clock) {
        let was_traced = std::mem::replace(&mut self.watch, Watch::new()).is_traced;
        if std::mem::replace(&mut self.clock, clock) != clock || was_traced {
            self.store_clock();
        }
    }

    /// Notes that the program has got a signal from outside.
    pub fn disturb(&mut self) {
        self.is_disturbed = true;
    }

    /// Runs the threads until all of them wait. Returns the earliest deadline.
    pub fn settle(&mut self) -> Result<Option<Duration>, Error> {
        loop {
            self.check_progress()?;
            if self.threads.iter().any(Thread::is_running) {
                self.wait_for_call();
                continue;
            }
            let calling = |thread: &Thread| matches!(thread.state, State::Calling(_));
            let current = self.index(self.current).filter(|index| calling(&self.threads[*index]));
            // The usual case needs no census: the current thread goes on.
            let is_calm = self.creators.is_empty() && !self.is_disturbed;
            let goes_on = current.is_some() && is_calm;
            if !goes_on && !self.take_census() {
                continue;
            }
            if let Some(index) = current.or_else(|| self.threads.iter().position(calling)) {
                self.dispatch(index)?;
            } else if let Some((index, reply)) = self.choose() {
                self.release(index, reply);
            } else {
                return Ok(self.parked().filter_map(|(_, parked)| parked.deadline).min());
            }
        }
    }

    /// Waits for the first call of the program, and tries on it all that needs a permission.
    pub fn probe(&mut self) -> Result<(), Error> {
        while self.threads.iter().any(Thread::is_running) {
            self.check_progress()?;
            self.wait_for_call();
        }
        let thread = self.threads.first().ok_or(Errno::SRCH).needs(Requirement::SECCOMP)?;
        let process = self.processes.get_mut(&thread.pid).expect("a thread has a process");
        let words = vdso::words(self.clock, false);
        process.attach(&self.settings.patch, &words).needs(Requirement::MEMORY)?;
        process.descriptor(0).needs(Requirement::DESCRIPTORS)?;
        thread.task.children().and(thread.task.blocking_call()).needs(Requirement::THREADS)?;
        Ok(())
    }

    /// Returns the thread that runs next, and the end of its call.
    fn choose(&self) -> Option<(usize, Reply)> {
        let first = |reply: &dyn Fn(usize, &Parked) -> Option<Reply>| {
            let ready = self.parked().filter_map(|(index, parked)| {
                reply(index, parked).map(|reply| (parked.turn, index, reply))
            });
            ready.min_by_key(|(turn, ..)| *turn).map(|(_, index, reply)| (index, reply))
        };
        let woken = first(&|_, parked| match parked.wait {
            Wait::Over(reply) => Some(reply),
            _ => None,
        });
        let outside = || {
            let ready = self.ready_descriptors();
            first(&|index, parked| match parked.wait {
                // The kernel executes the call, which now returns at once.
                _ if ready.contains(&index) => Some(Reply::Continue),
                _ if parked.deadline.is_none_or(|deadline| deadline > self.clock.elapsed) => None,
                Wait::Futex(_) => Some(Reply::Fail(Errno::TIMEDOUT)),
                _ => Some(Reply::Return(0)),
            })
        };
        let yielded =
            || first(&|_, parked| matches!(parked.wait, Wait::Yield).then_some(Reply::Return(0)));
        woken.or_else(outside).or_else(yielded)
    }

    /// Ends the call of a thread, which becomes the current one.
    fn release(&mut self, index: usize, reply: Reply) {
        let thread = &mut self.threads[index];
        let call = match std::mem::replace(&mut thread.state, State::Running) {
            State::Calling(call) => call,
            State::Parked(Parked { call, wait, .. }) => {
                if let (Wait::Descriptors(wait), Reply::Return(_)) = (wait, reply) {
                    for (address, bytes) in wait.on_timeout {
                        let _ = self.processes[&thread.pid].write(address, &bytes);
                    }
                }
                call
            }
            State::Running | State::Blocked { .. } => unreachable!("the thread is in no call"),
        };
        self.current = call.tid;
        self.listener.reply(call.id, reply);
    }

    fn next_turn(&mut self) -> u64 {
        self.turns += 1;
        self.turns
    }

    fn index(&self, tid: i32) -> Option<usize> {
        self.threads.iter().position(|thread| thread.task.tid == tid)
    }

    fn parked(&self) -> impl Iterator<Item = (usize, &Parked)> {
        let threads = self.threads.iter().enumerate();
        threads.filter_map(|(index, thread)| Some((index, thread.parked()?)))
    }

    /// Returns the process of a thread.
    fn process(&self, index: usize) -> &Process {
        &self.processes[&self.threads[index].pid]
    }

    fn words(&self) -> Vec<u8> {
        vdso::words(self.clock, self.watch.is_traced)
    }

    fn store_clock(&self) {
        let words = self.words();
        self.processes.values().for_each(|process| process.set_clock(&words));
    }
}
