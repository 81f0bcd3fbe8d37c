//! Lets a job's thread and the run's thread take turns, so that exactly one of them runs.
//!
//! The run's state is thread-local. A job that needs it passes a closure to the run's thread, and
//! stays blocked until that closure is ready. If the job's process or the run ends first, it stays
//! blocked forever, because a thread cannot be killed safely.

use std::cell::{Cell, RefCell};
use std::sync::{Arc, Condvar, OnceLock};
use std::task::{Context, Poll, Waker, ready};

use harness_env::Lock;

use super::entropy::{self, Snapshot};
use super::os::current_thread;
use super::role::{Role, role, set_role};
use super::watchdog;

type Call<'a> = dyn FnMut(&mut Context<'_>) -> Poll<()> + 'a;

thread_local! {
    static OWN: RefCell<Option<Arc<Handoff>>> = const { RefCell::new(None) };
    static IS_SERVING: Cell<bool> = const { Cell::new(false) };
}

/// Returns whether the run's thread is executing a call for a job.
pub(crate) fn is_serving_job() -> bool {
    IS_SERVING.get()
}

#[derive(Clone, Copy, Default)]
enum Phase {
    /// The job can continue.
    #[default]
    Ready,
    Running,
    Calling(*mut Call<'static>),
    Finished,
}

// SAFETY: the closure's thread is blocked for as long as the other thread can use the pointer.
unsafe impl Send for Phase {}

#[derive(Default)]
struct Shared {
    phase: Phase,
    /// The clocks and random numbers, which move with the turn.
    entropy: Snapshot,
}

#[derive(Default)]
pub(crate) struct Handoff {
    shared: Lock<Shared>,
    changed: Condvar,
    thread: OnceLock<libc::pthread_t>,
}

impl Handoff {
    /// On the run's thread: lets the job run until it finishes, waits, or `may_run` returns false.
    pub fn poll(&self, context: &mut Context<'_>, may_run: impl Fn(&Waker) -> bool) -> Poll<()> {
        loop {
            let phase = self.shared.lock().phase;
            match phase {
                Phase::Finished => return Poll::Ready(()),
                Phase::Calling(call) => {
                    IS_SERVING.set(true);
                    // SAFETY: the job is blocked in `wait`, which owns the closure.
                    let polled = unsafe { (*call)(context) };
                    IS_SERVING.set(false);
                    ready!(polled);
                    self.shared.lock().phase = Phase::Ready;
                }
                Phase::Ready if may_run(context.waker()) => {
                    watchdog::set_thread(*self.thread.wait());
                    self.pass(Phase::Running);
                    self.wait_until_job_runs(false);
                    watchdog::set_thread(current_thread());
                }
                Phase::Ready => return Poll::Pending,
                Phase::Running => unreachable!("the run's thread waits while a job runs"),
            }
        }
    }

    /// On the job's thread: waits for the first turn.
    pub fn enter(self: Arc<Self>) {
        self.thread.get_or_init(current_thread);
        self.wait_until_job_runs(true);
        OWN.set(Some(self));
        set_role(Role::Job);
    }

    /// On the job's thread: ends the last turn.
    pub fn leave() {
        set_role(Role::Outside);
        OWN.take().expect("the thread has entered").pass(Phase::Finished);
        entropy::disarm();
    }

    fn pass(&self, phase: Phase) {
        *self.shared.lock() = Shared { phase, entropy: Snapshot::take() };
        self.changed.notify_one();
    }

    fn wait_until_job_runs(&self, runs: bool) {
        let differs = |shared: &mut Shared| matches!(shared.phase, Phase::Running) != runs;
        let shared = self.changed.wait_while(self.shared.lock(), differs);
        shared.expect("no panic while locked").entropy.restore();
    }
}

/// Polls `call` on the run's thread. A job waits in virtual time until it is ready. Async code
/// cannot wait, and gets `None` instead.
pub(crate) fn wait<T>(mut call: impl FnMut(&mut Context<'_>) -> Poll<T>) -> Option<T> {
    let mut result = None;
    let mut call = |context: &mut Context<'_>| call(context).map(|value| result = Some(value));
    if role() == Role::Job {
        let handoff = OWN.with_borrow(Option::clone).expect("a job has entered");
        // SAFETY: this only erases the lifetime. The pointer is gone when the job runs again.
        let call =
            unsafe { std::mem::transmute::<*mut Call<'_>, *mut Call<'static>>(&raw mut call) };
        handoff.pass(Phase::Calling(call));
        handoff.wait_until_job_runs(true);
    } else {
        _ = call(&mut Context::from_waker(Waker::noop()));
    }
    result
}

/// In a job, calls `f` on the run's thread. Elsewhere, calls it directly.
#[inline(always)]
pub(crate) fn on_run_thread<T>(f: impl FnOnce() -> T) -> T {
    if role() != Role::Job {
        return f();
    }
    let mut f = Some(f);
    wait(|_| Poll::Ready(f.take().expect("it is polled once")())).expect("a job waits")
}
