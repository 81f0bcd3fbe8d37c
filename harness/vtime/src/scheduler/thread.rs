//! The states of a thread.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::loops::Slice;
use super::spins::Strain;
use super::syscalls::syncs::Syncing;
use super::syscalls::{AioWait, Descriptors};
use crate::clock::is_wall;
use crate::kernel::{Notification, Reply, Tracee};
use crate::task::{Status, Task};

/// A thread of the program.
pub(super) struct Thread {
    pub task: Task,
    /// Its process.
    pub pid: i32,
    /// The number that the program sees.
    pub number: i32,
    pub state: State,
    /// For how many further calls we expect it to stop or to block, and so look sooner.
    pub haste: u8,
    /// Whether the kernel has chosen it for a signal, which it handles when its present call ends.
    pub is_signalled: bool,
    /// Whether no signal was pending at the last look, and none can have arrived since.
    pub has_no_signal: AtomicBool,
    /// Whether its present call was [postponed](super::syscalls::Effect::Postponed).
    pub is_postponed: bool,
    /// Whether it has called `exit`, which leaves the other threads alone.
    pub is_leaving: bool,
    /// The call and the deadline of a wait that goes on if the kernel makes the call `restart_syscall`.
    pub suspended: Option<(Notification, Option<Duration>)>,
    /// The same for a wait that has ended for a signal without a handler, or on a kernel before 5.19. The kernel may
    /// repeat the call itself.
    pub withdrawn: Option<(Notification, Option<Duration>)>,
    /// The call that the kernel executes, if the thread stops at its end.
    pub followed: Option<Followed>,
    /// The call that it has begun, if there is a journal.
    pub entered: Option<Notification>,
    /// The bytes that we have written for its present call.
    pub written: u64,
    /// The moment of its last `sched_yield`, and the number of them at that moment.
    pub yields: (Duration, u32),
    /// The number of its last calls that were `epoll` without a wait.
    pub polls: u32,
    pub strain: Strain,
    /// Its computation since its last call.
    pub slice: Option<Slice>,
    /// How often in a row it was preempted in a loop without calls.
    pub loops: u32,
}

pub(super) enum State {
    Running,
    /// It has made a call that we have yet to execute.
    Calling(Notification),
    /// It has stopped before a call whose end we need to see.
    Entering(Notification),
    Parked(Parked),
    /// It sleeps in a [followed](Thread::followed) call, or is suspended, and has not run since it had this status.
    Blocked(Status),
    /// It is the first thread of its process, and has ended before the others.
    Zombie,
}

/// A call that the kernel executes. After it, the thread runs no instruction before we let it.
#[derive(Clone, Copy)]
pub(super) struct Followed {
    pub call: Notification,
    /// Its place in the queue after the call. Without one, it goes on at once.
    pub turn: Option<u64>,
    /// The end of the time limit of a socket.
    pub deadline: Option<Duration>,
    /// Whether only a signal or the end of a process can wake it.
    pub is_deep: bool,
}

/// A thread that waits for us.
pub(super) struct Parked {
    /// `None` if it is stopped outside of a call.
    pub call: Option<Notification>,
    pub wait: Wait,
    pub deadline: Option<Duration>,
    /// The place in the queue.
    pub turn: u64,
}

impl Parked {
    /// Returns whether the deadline was given as a time of the wall clock.
    pub fn follows_wall(&self) -> bool {
        let Some(call) = self.call else { return false };
        let [first, second, ..] = call.arguments.map(|argument| argument as i32);
        match self.wait {
            Wait::Sleep(None) => is_wall(first),
            Wait::Futex(_) => second & libc::FUTEX_CLOCK_REALTIME != 0,
            _ => false,
        }
    }
}

pub(super) enum Wait {
    /// The wait is over.
    Over(Reply),
    /// The wait is over when no other thread can run, or at the end of a [quantum](super::fairness).
    Yield(Reply),
    /// The thread yields, or sleeps until the deadline, before this call executes.
    Preempted(Notification),
    /// A thread that polls lets time pass. Its call ends in this way, also after a signal.
    Pause(Reply),
    /// A sleep that a signal ends writes the time that is left to this address. One until a given time has none.
    Sleep(Option<u64>),
    Futex(Futex),
    Descriptors(Descriptors),
    Aio(AioWait),
    /// `sigtimedwait` for this set.
    Signals(u64),
    /// A sync, after which the kernel executes the call. No signal ends it.
    Disk(Syncing),
    /// A pause or a trap in a Go program. No signal ends it.
    Point,
    /// A [stall](crate::stalls), until the flag is set. No signal ends it.
    Stall(Arc<AtomicBool>),
    /// `vfork`, until this child has executed a program or ended.
    Child(i32),
}

pub(super) struct Futex {
    pub address: u64,
    pub mask: u32,
    /// The expected value, if other processes or the kernel can wake the thread.
    pub shared: Option<u32>,
}

impl Thread {
    pub fn new(task: Task, pid: i32, number: i32) -> Self {
        Thread {
            task,
            pid,
            number,
            state: State::Running,
            haste: 0,
            is_signalled: false,
            has_no_signal: AtomicBool::new(false),
            is_postponed: false,
            is_leaving: false,
            suspended: None,
            withdrawn: None,
            followed: None,
            entered: None,
            written: 0,
            yields: (Duration::ZERO, 0),
            polls: 0,
            strain: Strain::default(),
            slice: None,
            loops: 0,
        }
    }

    pub fn tracee(&self) -> Tracee {
        Tracee(self.task.tid)
    }

    pub fn is_running(&self) -> bool {
        matches!(self.state, State::Running)
    }

    pub fn is_blocked(&self) -> bool {
        matches!(self.state, State::Blocked(_))
    }

    /// Returns whether it is blocked, and any call of another thread can wake it.
    pub fn sleeps_lightly(&self) -> bool {
        self.is_blocked() && self.followed.is_some_and(|it| !it.is_deep)
    }

    pub fn parked(&self) -> Option<&Parked> {
        match &self.state {
            State::Parked(parked) => Some(parked),
            _ => None,
        }
    }

    pub fn deadline(&self) -> Option<Duration> {
        match self.state {
            State::Parked(Parked { deadline, .. }) => deadline,
            State::Blocked(_) => self.followed?.deadline,
            _ => None,
        }
    }

    /// Returns its status if any signal is pending.
    pub fn pending(&self) -> Option<Status> {
        if self.has_no_signal.load(Relaxed) {
            return None;
        }
        let status = self.task.status().filter(|status| status.pending != 0);
        self.has_no_signal.store(status.is_none(), Relaxed);
        status
    }

    /// Makes us look sooner after its next few calls.
    pub fn hasten(&mut self) {
        self.haste = 4;
    }

    /// Changes the state without a reply.
    pub fn interrupt(&mut self, state: State) {
        (self.is_signalled, self.slice) = (false, None);
        if let State::Parked(parked) = std::mem::replace(&mut self.state, state)
            && !matches!(parked.wait, Wait::Preempted(_))
        {
            self.withdrawn = parked.call.map(|call| (call, parked.deadline));
        }
    }
}
