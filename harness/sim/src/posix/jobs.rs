//! Schedules the jobs of `spawn_blocking`, which also serve `tokio::fs` and name lookups.
//!
//! Each job gets a new thread, and starts right after the poll that spawned it. A job that sleeps or
//! waits for a socket becomes a task of its process, so it pauses and dies with that process. Locks
//! and channels without a timeout wait in real time, during which nothing else in the run makes progress.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use harness_env::Lock;
use tokio::runtime::Builder;
use tokio::time::Sleep;
use tracing::dispatcher::{self, DefaultGuard};

use crate::model::ids::ProcessId;
use crate::process::host;
use crate::process::task::Turn;
use crate::state::process::{is_running, may_run};
use crate::thread::handoff::{self, Handoff, on_run_thread};
use crate::thread::{entropy, library_seeds, watchdog};

/// tokio would queue further jobs, and another process's thread would run them.
const THREADS_MAX: usize = 1 << 20;

struct Job {
    process: ProcessId,
    handoff: Arc<Handoff>,
}

thread_local! {
    static NEW: RefCell<VecDeque<Job>> = const { RefCell::new(VecDeque::new()) };
    static UNFINISHED: RefCell<BTreeMap<ProcessId, isize>> = const { RefCell::new(BTreeMap::new()) };
    /// Whether the next thread that this one creates belongs to tokio's pool.
    static IS_SPAWNING: Cell<bool> = const { Cell::new(false) };
    static SUBSCRIBER: Cell<Option<DefaultGuard>> = const { Cell::new(None) };
}

pub(super) fn install(builder: &mut Builder) {
    // New threads are interchangeable, so it does not matter which one takes which handoff.
    let unclaimed = Arc::new(Lock::new(Vec::new()));
    let announced = unclaimed.clone();
    let subscriber = dispatcher::get_default(Clone::clone);
    builder
        // All processes share the pool, so an idle thread would take another process's job.
        .thread_keep_alive(Duration::ZERO)
        .max_blocking_threads(THREADS_MAX)
        // Jobs wake tasks through the global queue. They must not wait behind a paused process's tasks.
        .global_queue_interval(1)
        // This is the only hook that runs in the caller of `spawn_blocking`.
        .thread_name_fn(move || {
            let handoff = on_run_thread(announce);
            announced.lock().push(handoff);
            IS_SPAWNING.set(true);
            "blocking job".to_owned()
        })
        .on_thread_start(move || {
            let handoff = unclaimed.lock().pop().expect("the job was announced");
            Handoff::enter(handoff);
            SUBSCRIBER.set(Some(dispatcher::set_default(&subscriber)));
            library_seeds::seed_thread(entropy::draw());
        })
        .on_thread_stop(|| {
            drop(SUBSCRIBER.take());
            Handoff::leave();
        });
}

fn announce() -> Arc<Handoff> {
    let process = super::caller().expect("spawn_blocking is called inside the run");
    let handoff = Arc::<Handoff>::default();
    NEW.with_borrow_mut(|new| new.push_back(Job { process, handoff: handoff.clone() }));
    handoff
}

/// Returns whether the thread that is being created is for a job.
pub(super) fn claims_new_thread() -> bool {
    IS_SPAWNING.take()
}

/// Starts the new jobs, so that the pool's queue never holds jobs of two processes.
pub(super) fn start_new() {
    while let Some(Job { process, handoff }) = NEW.with_borrow_mut(VecDeque::pop_front) {
        let turn = Turn::begin(process, None);
        // A job of a stopped process, such as one from a destructor, also has to leave the queue.
        let was_stopped = !is_running(process);
        let context = &mut Context::from_waker(Waker::noop());
        count_job(process, 1);
        if handoff.poll(context, |_| was_stopped || is_running(process)).is_pending() {
            let rest = poll_fn(move |context| handoff.poll(context, |it| may_run(process, it)));
            host::spawn_in(
                process,
                Box::pin(async move {
                    rest.await;
                    count_job(process, -1);
                }),
            );
        } else {
            count_job(process, -1);
        }
        turn.end();
    }
}

fn count_job(process: ProcessId, change: isize) {
    UNFINISHED.with_borrow_mut(|counts| *counts.entry(process).or_default() += change);
}

/// Must be called when a process is killed or paused.
pub(crate) fn note_stop(process: ProcessId) {
    if UNFINISHED.with_borrow(|counts| counts.get(&process).is_some_and(|count| *count > 0)) {
        watchdog::note_stopped_job();
    }
}

/// The timeout of a blocking call. It starts at the first poll.
#[derive(Default)]
pub(super) struct Timeout(Option<Pin<Box<Sleep>>>);

impl Timeout {
    pub fn poll(&mut self, limit: Option<Duration>, context: &mut Context<'_>) -> Poll<()> {
        match limit {
            None => Poll::Pending,
            Some(Duration::ZERO) => Poll::Ready(()),
            Some(limit) => {
                let sleep = self.0.get_or_insert_with(|| Box::pin(tokio::time::sleep(limit)));
                sleep.as_mut().poll(context)
            }
        }
    }
}

/// Blocks the calling job in virtual time.
pub(super) fn sleep(duration: Duration) {
    let mut timeout = Timeout::default();
    handoff::wait(|context| timeout.poll(Some(duration), context));
}
