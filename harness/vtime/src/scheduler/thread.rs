//! The states of a thread.

use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::event::PollFlags;

use crate::kernel::{Notification, Reply};
use crate::process::Task;

/// A thread of the program.
pub(super) struct Thread {
    pub task: Task,
    /// Its process.
    pub pid: i32,
    pub state: State,
    /// Whether it has blocked in the kernel before, or is about to. No call announces that, so we look sooner.
    pub may_block: bool,
    /// Its children before the call with which it is starting another one.
    pub children: Option<Vec<i32>>,
    /// The call and the deadline of a wait that a signal has ended. The kernel may restart the call.
    pub interrupted: Option<(Notification, Option<Duration>)>,
    /// The moment of its last `sched_yield`, and the number of them at that moment.
    pub yields: (Duration, u32),
}

pub(super) enum State {
    Running,
    /// It is blocked in the kernel without a time limit, as in `read` or `wait4`.
    Blocked {
        switches: u64,
    },
    /// It has made a call that waits for its turn.
    Calling(Notification),
    Parked(Parked),
}

/// A call that we have not ended yet.
pub(super) struct Parked {
    pub call: Notification,
    pub wait: Wait,
    pub deadline: Option<Duration>,
    /// The place in the queue.
    pub turn: u64,
}

pub(super) enum Wait {
    /// The wait is over.
    Over(Reply),
    /// `sched_yield`: the wait is over when no other thread can run.
    Yield,
    Sleep,
    Futex(Futex),
    Descriptors(Descriptors),
}

pub(super) struct Futex {
    pub address: u64,
    pub mask: u32,
    /// The expected value, if other processes or the kernel can wake the thread.
    pub shared: Option<u32>,
}

/// A wait of `epoll`, `poll` or `select`.
pub(super) struct Descriptors {
    /// Our copies, and the events of each that end the wait.
    pub copies: Vec<(OwnedFd, PollFlags)>,
    /// The bytes that the call writes when its time is up, by their address.
    pub on_timeout: Vec<(u64, Vec<u8>)>,
    /// The signals that are blocked during the call, if it sets them.
    pub blocked: Option<u64>,
}

impl Thread {
    pub fn new(task: Task, pid: i32) -> Self {
        Thread {
            task,
            pid,
            state: State::Running,
            may_block: false,
            children: None,
            interrupted: None,
            yields: (Duration::ZERO, 0),
        }
    }

    pub fn is_running(&self) -> bool {
        matches!(self.state, State::Running)
    }

    pub fn parked(&self) -> Option<&Parked> {
        match &self.state {
            State::Parked(parked) => Some(parked),
            _ => None,
        }
    }

    /// Changes the state without a reply, as a signal does.
    pub fn interrupt(&mut self, state: State) {
        if let State::Parked(parked) = std::mem::replace(&mut self.state, state) {
            self.interrupted = Some((parked.call, parked.deadline));
        }
    }
}
