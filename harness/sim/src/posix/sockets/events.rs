//! Edge-triggered `epoll` for the run's I/O driver, and `poll`.
//!
//! The network only marks a socket as changed. Its events are computed when tokio asks for them,
//! which it does after every task poll, so they are not spurious.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::os::fd::RawFd;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use libc::{EPOLLERR, EPOLLHUP, EPOLLIN, EPOLLOUT, epoll_event, pollfd};

use super::socket::State;
use super::table::{Id, Table, with_table};
use crate::posix::Result;
use crate::posix::jobs::Timeout;
use crate::process::refused_call::{self, Call};
use crate::thread::handoff;

/// A set of `EPOLL*` flags. The `POLL*` flags have the same values.
pub(super) type Events = i32;

/// These events are reported even if they were not requested.
const ALWAYS: Events = EPOLLERR | EPOLLHUP;

thread_local! {
    static CHANGED: RefCell<VecDeque<Arc<Change>>> = const { RefCell::new(VecDeque::new()) };
}

struct Change {
    socket: Id,
    is_queued: AtomicBool,
}

impl Wake for Change {
    fn wake(self: Arc<Self>) {
        if !self.is_queued.swap(true, Relaxed) {
            CHANGED.with_borrow_mut(|changed| changed.push_back(self));
        }
    }
}

struct Registration {
    fd: RawFd,
    interest: epoll_event,
}

/// Everything that waits for one socket.
pub(crate) struct Watchers {
    /// Marks the socket as changed.
    pub(super) waker: Waker,
    registrations: Vec<Registration>,
    blocked_jobs: Vec<Waker>,
}

impl Watchers {
    pub(super) fn new(socket: Id) -> Self {
        let waker = Arc::new(Change { socket, is_queued: false.into() }).into();
        Watchers { waker, registrations: Vec::new(), blocked_jobs: Vec::new() }
    }

    pub fn register(&mut self, fd: RawFd, interest: epoll_event) {
        self.deregister(fd);
        self.registrations.push(Registration { fd, interest });
        self.waker.wake_by_ref();
    }

    pub fn deregister(&mut self, fd: RawFd) {
        self.registrations.retain(|it| it.fd != fd);
    }

    pub(super) fn wake_on_change(&mut self, job: &Waker) {
        if !self.blocked_jobs.iter().any(|it| it.will_wake(job)) {
            self.blocked_jobs.push(job.clone());
        }
    }
}

pub(super) fn flag(is_set: bool, events: Events) -> Events {
    if is_set { events } else { 0 }
}

impl Table {
    /// Returns a socket's current events, and makes sure that it is marked when they change.
    fn events(&mut self, id: Id) -> Events {
        self.advance_attempt(id);
        let socket = &mut self[id];
        match &socket.state {
            _ if !socket.may_run() => 0,
            State::Idle => EPOLLOUT | EPOLLHUP | flag(socket.error.is_some(), EPOLLIN | EPOLLERR),
            State::Listening(listener) => {
                flag(listener.has_pending(&socket.watchers.waker), EPOLLIN)
            }
            State::Connecting(_) => 0,
            State::Connected(connected) => connected.events(&socket.watchers.waker),
            State::Datagrams(_) => socket.datagram_events(),
        }
    }

    /// Notifies the watchers of a changed socket. `report` returns false if it has no more room.
    fn notify(&mut self, id: Id, report: &mut impl FnMut(epoll_event) -> bool) {
        if !self.contains(id) {
            return;
        }
        if let State::Connected(connected) = &mut self[id].state {
            connected.is_full = false;
        }
        let current = self.events(id) as u32;
        let watchers = &mut self[id].watchers;
        watchers.blocked_jobs.drain(..).for_each(Waker::wake);
        for Registration { interest, .. } in &watchers.registrations {
            let events = current & (interest.events | ALWAYS as u32);
            if events != 0 && !report(epoll_event { events, u64: interest.u64 }) {
                watchers.waker.wake_by_ref();
            }
        }
    }
}

/// `epoll_wait`. It never blocks.
pub(crate) fn wait(timeout_millis: i32, mut report: impl FnMut(epoll_event) -> bool) {
    let changes = CHANGED.with_borrow(VecDeque::len);
    for _ in 0..changes {
        let change = CHANGED.with_borrow_mut(VecDeque::pop_front).expect("it was counted");
        change.is_queued.store(false, Relaxed);
        with_table(|table| table.notify(change.socket, &mut report));
    }
    // While a job exists, tokio waits here instead of advancing its clock. All jobs are blocked.
    if changes == 0 && timeout_millis > 0 {
        let advance = tokio::time::advance(Duration::from_millis(timeout_millis as u64));
        _ = pin!(advance).poll(&mut Context::from_waker(Waker::noop()));
    }
}

/// `poll`, for simulated sockets only.
pub(crate) fn poll(entries: &mut [pollfd], limit: Option<Duration>) -> Result<usize> {
    let mut timeout = Timeout::default();
    let result = handoff::wait(|context| {
        for entry in &mut *entries {
            entry.revents = with_table(|table| {
                let Ok(id) = table.id(entry.fd) else {
                    return if entry.fd < 0 { 0 } else { libc::POLLNVAL };
                };
                table[id].watchers.wake_on_change(context.waker());
                table.events(id) as i16 & (entry.events | ALWAYS as i16)
            });
        }
        match entries.iter().filter(|entry| entry.revents != 0).count() {
            0 => timeout.poll(limit, context).map(|()| 0),
            ready => Poll::Ready(ready),
        }
    });
    result.ok_or_else(|| refused_call::deny(Call::BlockingSocket))
}
