//! The tasks that the simulator starts: those of processes, those of the director, and the network driver.
//!
//! After a task of the runtime has been woken, tokio parks once without advancing its clock
//! ([tokio#8595](https://github.com/tokio-rs/tokio/pull/8595)). That is a third of all parks of an idle run. A run
//! that refuses `tokio::spawn` therefore keeps its tasks in a [`LocalSet`] and polls them before the runtime parks.
//! Other runs cannot, because their tasks and [foreign tasks](crate::process::foreign_task) must share a queue.

use std::any::Any;
use std::cell::RefCell;
use std::future::{pending, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use tokio::runtime::Builder;
use tokio::task::{AbortHandle, LocalSet};

use super::{foreign_task, instant};
use crate::state::{State, with_state};

thread_local! {
    static QUEUE: RefCell<Option<Queue>> = const { RefCell::new(None) };
    /// The first panic of a task.
    static PANIC: RefCell<Option<Box<dyn Any + Send>>> = const { RefCell::new(None) };
    /// Wakes the future of [`supervise`].
    static SUPERVISOR: RefCell<Option<Waker>> = const { RefCell::new(None) };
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

/// Returns whether this thread has a queue of its own.
pub(crate) fn has_queue() -> bool {
    QUEUE.with_borrow(Option::is_some)
}

/// Starts a task. If it panics, so does [`supervise`].
pub(crate) fn spawn(mut task: impl Future<Output = ()> + Send + Unpin + 'static) -> AbortHandle {
    let task = poll_fn(move |context| {
        catch_unwind(AssertUnwindSafe(|| Pin::new(&mut task).poll(context))).unwrap_or_else(
            |panic| {
                PANIC.with_borrow_mut(|first| _ = first.get_or_insert(panic));
                SUPERVISOR.take().into_iter().for_each(Waker::wake);
                Poll::Ready(())
            },
        )
    });
    let handle = QUEUE.with_borrow(|queue| match queue {
        Some(queue) => queue.tasks.spawn_local(task),
        #[expect(clippy::disallowed_methods, reason = "the task ends with its process or the run")]
        None => foreign_task::without_hook(|| tokio::spawn(task)),
    });
    handle.abort_handle()
}

/// Runs the main future of a run, and continues the panic of a task in it.
pub(crate) async fn supervise(main: impl Future<Output = ()>) {
    let mut main = pin!(main);
    poll_fn(|context| {
        if let Some(panic) = PANIC.take() {
            resume_unwind(panic);
        }
        SUPERVISOR.with_borrow_mut(|waker| {
            waker.get_or_insert_with(|| context.waker().clone()).clone_from(context.waker());
        });
        instant::call_due();
        let polled = main.as_mut().poll(context);
        if polled.is_pending() {
            // The runtime skips `on_thread_park` after a yield of the director, so the tasks would starve.
            poll_due();
        }
        polled
    })
    .await;
}

/// Polls the tasks of the queue until none is due. Tasks that have yielded continue in a later call.
fn poll_due() {
    QUEUE.with_borrow(|queue| {
        let Some(Queue { tasks, is_due, waker }) = queue else { return };
        while is_due.0.load(Ordering::Acquire) {
            is_due.0.store(false, Ordering::Relaxed);
            with_state(State::sync_clocks_after_park);
            instant::call_due();
            let _ = pin!(tasks.run_until(pending::<()>())).poll(&mut Context::from_waker(waker));
        }
    });
}

/// Drops the queue with its tasks.
pub(crate) fn drop_queue() {
    drop((SUPERVISOR.take(), QUEUE.take()));
}
