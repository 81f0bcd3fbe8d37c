//! The wrapper of every task of a process.
//!
//! It records which process is running, polls nothing of a paused or dead process, and turns a
//! panic into a crash of the process.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::future::Future;
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind};
use std::pin::Pin;
use std::task::{Context, Poll};

use harness_env::host::BoxFuture;

use super::lifecycle::end_process;
use super::{panics, refused_call};
use crate::model::exit::Exit;
use crate::model::ids::ProcessId;
use crate::state::current::{self, count_poll};
use crate::state::hooks::with_libc;
use crate::state::{task_order, with_state};
use crate::thread::{entropy, watchdog};

thread_local! {
    /// The message and the source location of the last panic.
    static PANIC: Cell<Option<String>> = const { Cell::new(None) };
    /// For each process, whether its tasks are leaked.
    static LEAKED: RefCell<Vec<bool>> = const { RefCell::new(Vec::new()) };
}

/// See [`skip_teardown`](crate::fork::skip_teardown).
pub(crate) fn leak(processes: Vec<bool>) {
    LEAKED.set(processes);
}

/// Stores the message of a panic, with its source location.
pub(crate) fn record_panic(info: &PanicHookInfo<'_>) {
    PANIC.set(Some(describe_panic(info)));
}

pub(crate) fn describe_panic(info: &PanicHookInfo<'_>) -> String {
    let text = payload_text(info.payload());
    info.location().map_or_else(|| text.to_owned(), |location| format!("{text} ({location})"))
}

/// Emits an event if a task that tokio owns has panicked. The process continues, as on a real machine.
pub(crate) fn report_panic() {
    if let Some(message) = PANIC.take() {
        tracing::warn!(kind = "task.panicked", "a task panicked: {message}");
    }
}

/// The time during which a task of a process runs. Events, random numbers, clocks and the host name that
/// libraries see are those of the process.
#[derive(Clone, Copy)]
pub(crate) struct Turn {
    process: ProcessId,
    outer_process: Option<ProcessId>,
    outer_cause: Option<u64>,
    outer_source: entropy::Source,
    /// The state of the process's random generator at the start.
    random: u64,
}

impl Turn {
    /// Starts a turn. `cause` is the last event of the task.
    pub fn begin(process: ProcessId, cause: Option<u64>) -> Self {
        let source = with_state(|state| Some(state.process(process)?.source)).flatten();
        Self::with_source(process, cause, source.unwrap_or_else(entropy::source))
    }

    #[inline(always)]
    fn with_source(process: ProcessId, cause: Option<u64>, source: entropy::Source) -> Self {
        // A program can catch its own panics.
        PANIC.set(None);
        with_libc(|layer| layer.begin_turn(process));
        watchdog::switch_to(Some(process));
        let outer_source = entropy::replace(source);
        let (outer_process, outer_cause) = current::replace(Some(process), cause);
        Turn { process, outer_process, outer_cause, outer_source, random: source.random }
    }

    /// Ends the turn. Returns the last event of the task.
    #[inline(always)]
    pub fn end(self) -> Option<u64> {
        let random = entropy::replace(self.outer_source).random;
        if random != self.random {
            with_state(|state| state.process_mut(self.process).map(|it| it.source.random = random));
        }
        if refused_call::is_refused(self.process) {
            end_process(self.process, Exit::Killed);
        }
        with_libc(|layer| layer.end_turn(self.outer_process));
        let (_, cause) = current::replace(self.outer_process, self.outer_cause);
        panics::deliver();
        cause
    }
}

/// A task of a process. See the module documentation.
pub(crate) struct ProcessTask {
    process: ProcessId,
    task: u64,
    cause: Option<u64>,
    inner: Option<BoxFuture<'static, ()>>,
}

impl ProcessTask {
    pub fn new(process: ProcessId, task: u64, inner: BoxFuture<'static, ()>) -> Self {
        ProcessTask { process, task, cause: current::cause(), inner: Some(inner) }
    }
}

impl Future for ProcessTask {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        count_poll();
        let id = self.process;
        let source = with_state(|state| {
            let process = state.process_mut(id)?;
            process.may_run(cx.waker()).then(|| (process.source, process.should_yield()))
        });
        let Some((source, should_yield)) = source.flatten() else { return Poll::Pending };
        if should_yield {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        task_order::vary_budget(id);
        let turn = Turn::with_source(id, self.cause, source);
        let inner = self.inner.as_mut().expect("the task has not completed");
        let polled = match catch_unwind(AssertUnwindSafe(|| inner.as_mut().poll(cx))) {
            Ok(Poll::Pending) => Poll::Pending,
            Ok(Poll::Ready(())) => {
                self.inner = None;
                with_state(|state| state.process_mut(id)?.tasks.remove(&self.task));
                Poll::Ready(())
            }
            Err(payload) => {
                self.inner = None;
                end_process(id, Exit::Crashed(panic_message(&*payload)));
                Poll::Ready(())
            }
        };
        self.cause = turn.end();
        polled
    }
}

impl Drop for ProcessTask {
    fn drop(&mut self) {
        if let Some(inner) = self.inner.take() {
            if LEAKED.try_with(|it| it.borrow().get(self.process.0) == Some(&true)) == Ok(true) {
                return std::mem::forget(inner);
            }
            let turn = Turn::begin(self.process, self.cause);
            // The process is already ending, so a panic of a destructor changes nothing.
            let _ = catch_unwind(AssertUnwindSafe(|| drop(inner)));
            turn.end();
        }
    }
}

fn panic_message(payload: &(dyn Any + Send)) -> String {
    // `resume_unwind` calls no panic hook.
    PANIC.take().unwrap_or_else(|| payload_text(payload).to_owned())
}

pub(crate) fn payload_text(payload: &(dyn Any + Send)) -> &str {
    match (payload.downcast_ref::<&str>(), payload.downcast_ref::<String>()) {
        (Some(text), _) => text,
        (None, Some(text)) => text,
        (None, None) => "panicked",
    }
}
