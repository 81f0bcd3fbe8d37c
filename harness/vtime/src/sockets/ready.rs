//! The parts of a stack that can go on, so that it polls no others.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;
use std::task::{Wake, Waker};

use harness_env::Lock;

/// A part of a stack. They are polled in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    Socket(u64),
    /// A port of the `Env`, for TCP and for UDP.
    Listener(std::net::SocketAddr),
    Outlet(u16),
}

/// It has locks of its own, because streams call their wakers while the stack is locked.
#[derive(Default)]
pub(super) struct Ready {
    parts: Lock<BTreeSet<Part>>,
    task: Lock<Option<Waker>>,
}

impl Ready {
    /// Returns a waker that marks a part and wakes the task.
    pub fn waker(self: &Arc<Self>, part: Part) -> Waker {
        Arc::new(Marker { ready: self.clone(), part }).into()
    }

    pub fn mark(&self, part: Part) {
        self.parts.lock().insert(part);
    }

    /// Removes the first marked part after another one.
    pub fn take_after(&self, last: Option<Part>) -> Option<Part> {
        let mut parts = self.parts.lock();
        let start = last.map_or(Bound::Unbounded, Bound::Excluded);
        let next = *parts.range((start, Bound::Unbounded)).next()?;
        parts.take(&next)
    }

    pub fn set_task(&self, task: &Waker) {
        self.task.lock().get_or_insert_with(|| task.clone()).clone_from(task);
    }

    pub fn wake_task(&self) {
        self.task.lock().iter().for_each(Waker::wake_by_ref);
    }
}

struct Marker {
    ready: Arc<Ready>,
    part: Part,
}

impl Wake for Marker {
    fn wake(self: Arc<Self>) {
        self.ready.mark(self.part);
        self.ready.wake_task();
    }
}
