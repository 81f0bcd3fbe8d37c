//! The tasks that the simulator starts: those of processes, those of the director, and the network driver.
//!
//! After a task of the runtime has been woken, tokio parks once without advancing its clock
//! ([tokio#8595](https://github.com/tokio-rs/tokio/pull/8595)). That is a third of all parks of an idle run. A run
//! that refuses `tokio::spawn` therefore keeps its tasks in a [`LocalSet`] and polls them before the runtime parks.
//! Other runs cannot do so: their tasks must share one queue with those of [`crate::foreign_task`].

use std::cell::RefCell;
use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};

use tokio::runtime::Builder;
use tokio::task::{AbortHandle, LocalSet};

use crate::foreign_task;
use crate::state::{State, with_state};

thread_local! {
    static QUEUE: RefCell<Option<Queue>> = const { RefCell::new(None) };
}

struct Queue {
    tasks: LocalSet,
    is_due: Arc<IsDue>,
    /// Sets `is_due`.
    waker: Waker,
}

/// Whether a task has been woken.
struct IsDue(AtomicBool);

impl Wake for IsDue {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Release);
    }
}

/// Creates the queue of this thread, and lets the runtime poll its tasks.
pub(crate) fn install(builder: &mut Builder) -> &mut Builder {
    // The first poll gives the waker to the set.
    let is_due = Arc::new(IsDue(AtomicBool::new(true)));
    QUEUE.set(Some(Queue { tasks: LocalSet::new(), waker: is_due.clone().into(), is_due }));
    builder.on_thread_park(poll_due)
}

/// Starts a task.
pub(crate) fn spawn(task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
    let handle = QUEUE.with_borrow(|queue| match queue {
        Some(queue) => queue.tasks.spawn_local(task),
        #[expect(clippy::disallowed_methods, reason = "the task ends with its process or the run")]
        None => foreign_task::without_hook(|| tokio::spawn(task)),
    });
    handle.abort_handle()
}

/// Polls the tasks of the queue until none is due. Tasks that have yielded continue in a later call.
pub(crate) fn poll_due() {
    QUEUE.with_borrow(|queue| {
        let Some(Queue { tasks, is_due, waker }) = queue else { return };
        while is_due.0.load(Ordering::Acquire) {
            is_due.0.store(false, Ordering::Relaxed);
            with_state(State::sync_clocks_after_park);
            let _ = pin!(tasks.run_until(pending::<()>())).poll(&mut Context::from_waker(waker));
        }
    });
}

/// Drops the queue with its tasks.
pub(crate) fn drop_queue() {
    drop(QUEUE.take());
}
