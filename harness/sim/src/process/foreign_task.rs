//! Tasks that a program starts with plain `tokio::spawn`, as libraries do.
//!
//! tokio calls [`install`]'s hooks. A spawned task belongs to the process that is running, and its
//! polls run as that process. A hook cannot drop a task, so a task of a dead process is discarded when
//! it is next due: the hook unwinds out of `block_on` before the poll, [`block_on`] enters it again, and
//! tokio never schedules the task again. It is dropped at the end of the run.
//!
//! A hook cannot postpone a poll either. If the process is paused, the hook uses up the task's budget, so that
//! timers and channels of tokio let it wait (`tokio::task::coop`), and sockets ask [`postponed::poll_paused`]. A task
//! whose timer has expired is due again at once until its process resumes. Because the runtime is then never
//! idle and does not advance its clock, [`hold`] does so.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::pin;
use std::task::{Context, Waker};

use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::Id;

use super::task::{self, Turn};
use super::{busy_loop, panics};
use crate::model::ids::ProcessId;
use crate::model::machine::TIMER_RESOLUTION;
use crate::state::hooks::with_libc;
use crate::state::postponed::{self, postpone};
use crate::state::process::RunState;
use crate::state::{State, current, task_order, with_state};
use crate::thread::handoff::on_run_thread;
use crate::thread::watchdog;

thread_local! {
    static TASKS: RefCell<BTreeMap<Id, ForeignTask>> = const { RefCell::new(BTreeMap::new()) };
    /// The task that is being polled, with the state to restore after its poll.
    static POLLED: Cell<Option<(Id, Turn)>> = const { Cell::new(None) };
    /// Whether the simulator itself is starting a task.
    static IS_OWN: Cell<bool> = const { Cell::new(false) };
    /// The number of polls of everything else than tasks of paused processes.
    static ACTIVE_POLLS: Cell<u64> = const { Cell::new(0) };
    /// [`ACTIVE_POLLS`] and the run queue's length when the queue last contained only held tasks.
    static IDLE_AT: Cell<Option<(u64, usize)>> = const { Cell::new(None) };
}

#[derive(Clone, Copy)]
struct ForeignTask {
    process: ProcessId,
    /// The last event of the task.
    cause: Option<u64>,
    /// The value of [`ACTIVE_POLLS`] when the task was held.
    held_at: Option<u64>,
}

/// The payload of the unwinding that leaves `block_on`.
struct Discarded;

/// Calls `spawn` for a task that already belongs to a process.
pub(crate) fn without_hook<T>(spawn: impl FnOnce() -> T) -> T {
    IS_OWN.set(true);
    let result = spawn();
    IS_OWN.set(false);
    result
}

/// Adds the hooks to a runtime.
pub(crate) fn install(builder: &mut Builder) -> &mut Builder {
    builder
        // tokio wakes tasks that yielded after this number of polls. The unwinding of `before_poll` drops
        // the wakers of those that still wait, so none may wait when the next task is polled.
        .event_interval(1)
        .on_task_spawn(|task| {
            on_run_thread(|| assign(task.id()));
        })
        .on_before_task_poll(|task| before_poll(task.id()))
        .on_after_task_poll(|_| after_poll())
        .on_task_terminate(|task| {
            TASKS.with_borrow_mut(|tasks| tasks.remove(&task.id()));
        })
}

fn assign(task: Id) {
    if let Some(process) = current::process().filter(|_| !IS_OWN.get()) {
        let task_state = ForeignTask { process, cause: current::cause(), held_at: None };
        TASKS.with_borrow_mut(|tasks| tasks.insert(task, task_state));
    }
}

/// Adds a hook that panics when a program or the director calls `tokio::spawn`.
pub(crate) fn refuse(builder: &mut Builder) -> &mut Builder {
    builder.on_task_spawn(|task| {
        // At the end of a run, the simulator has no queue of its own and calls `tokio::spawn` for destructors.
        assert!(
            IS_OWN.get(),
            "this run refuses the `tokio::spawn` at {}: use `Env::tasks` or `World::spawn`",
            task.spawned_at()
        );
    })
}

fn before_poll(id: Id) {
    with_libc(|layer| layer.before_poll(id));
    let task = TASKS.with_borrow(|tasks| tasks.get(&id).copied());
    let run_state = task.and_then(|task| {
        with_state(|state| state.process(task.process).map_or(RunState::Dead, |it| it.run_state))
    });
    let Some(task) = task else { return begin_active_poll() };
    match run_state {
        Some(RunState::Running) => {
            begin_active_poll();
            current::count_poll();
            if with_state(|state| state.processes[task.process].should_yield()) == Some(true) {
                postpone(task.process);
            } else {
                task_order::vary_budget(task.process);
            }
        }
        Some(RunState::Paused) => hold(id, task),
        Some(RunState::Dead) | None => {
            TASKS.with_borrow_mut(|tasks| tasks.remove(&id));
            with_libc(|layer| layer.after_poll());
            resume_unwind(Box::new(Discarded));
        }
    }
    let outer = POLLED.replace(Some((id, Turn::begin(task.process, task.cause))));
    assert!(outer.is_none(), "polls do not nest");
}

/// Counts a poll of the director or of a task that is not held, and sets the thread's clocks for it.
fn begin_active_poll() {
    ACTIVE_POLLS.set(ACTIVE_POLLS.get() + 1);
    with_state(State::sync_clocks_after_park);
    if ACTIVE_POLLS.get().is_multiple_of(busy_loop::CHECK_INTERVAL) {
        busy_loop::check();
    }
}

/// Postpones a task of a paused process, and advances the clock if nothing else can run.
fn hold(id: Id, task: ForeignTask) {
    postpone(task.process);
    let (polls, queued) =
        (ACTIVE_POLLS.get(), Handle::current().metrics().worker_local_queue_depth(0));
    // Either a whole round had only held tasks, or the last step of the clock woke no task.
    if task.held_at == Some(polls) || IDLE_AT.take() == Some((polls, queued)) {
        // The first poll of this future advances the clock.
        let mut context = Context::from_waker(Waker::noop());
        let _ = pin!(tokio::time::advance(TIMER_RESOLUTION)).poll(&mut context);
        with_state(|state| state.sync_clocks());
        ACTIVE_POLLS.set(polls + 1);
        IDLE_AT.set(Some((polls + 1, queued)));
    }
    TASKS.with_borrow_mut(|tasks| {
        if let Some(task) = tasks.get_mut(&id) {
            task.held_at = Some(ACTIVE_POLLS.get());
        }
    });
}

fn after_poll() {
    end_turn();
    with_libc(|layer| layer.after_poll());
    postponed::clear();
    watchdog::switch_to(None);
}

fn end_turn() {
    let Some((id, turn)) = POLLED.take() else { return panics::deliver() };
    task::report_panic();
    let cause = turn.end();
    TASKS.with_borrow_mut(|tasks| {
        if let Some(task) = tasks.get_mut(&id) {
            task.cause = cause;
        }
    });
}

/// Runs `future` to its end, as [`Runtime::block_on`].
pub(crate) fn block_on<F: Future>(runtime: &Runtime, future: F) -> F::Output {
    let mut future = pin!(future);
    let mut counted = std::future::poll_fn(|context| {
        begin_active_poll();
        let polled = future.as_mut().poll(context);
        after_poll();
        polled
    });
    loop {
        match catch_unwind(AssertUnwindSafe(|| runtime.block_on(&mut counted))) {
            Ok(result) => return result,
            Err(panic) if panic.is::<Discarded>() => {}
            Err(panic) => resume_unwind(panic),
        }
    }
}
