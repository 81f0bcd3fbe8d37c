//! Notices a run that is stuck in real time, for example in a deadlock or an endless loop.
//!
//! The watchdog is the thread that started the run and would otherwise only wait for it.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use harness_env::{Identity, Lock};

use super::caller::find_caller;
use super::os::{backtrace_of, cpu_time, current_thread};
use crate::model::ids::ProcessId;

const INTERVAL: Duration = Duration::from_secs(1);
/// The watchdog itself uses less CPU time than this in one interval.
const IDLE_CPU: Duration = Duration::from_millis(10);
const NO_PROCESS: usize = usize::MAX;

/// A poll that has not returned yet.
pub struct Stall {
    /// `None` for the director.
    pub process: Option<Identity>,
    /// Its real time so far, in whole seconds.
    pub elapsed: Duration,
    /// The CPU time that the whole test process has used meanwhile.
    pub cpu: Duration,
    /// The real time for which the process has lately used no CPU time.
    pub idle: Duration,
    /// Whether a kill or a pause has stopped a blocking job, which may hold a lock.
    pub has_stopped_job: bool,
    thread: libc::pthread_t,
}

impl Stall {
    /// Returns the user's call or the library function in which the thread is stuck. This interrupts
    /// the thread at an arbitrary place, so the process has to exit afterwards.
    pub fn find_call(&self) -> Option<String> {
        let backtrace = backtrace_of(self.thread)?;
        Some(find_caller(&backtrace).1)
    }
}

/// See [`Config::on_stall`](crate::Config::on_stall).
pub type StallSink = Arc<dyn Fn(&Stall) + Send + Sync>;

type Request = Box<dyn FnOnce() + Send>;

#[derive(Default)]
struct Progress {
    polls: AtomicU64,
    running: AtomicUsize,
    is_exempt: AtomicBool,
    has_stopped_job: AtomicBool,
    /// The thread that is running: the run's own, or a job's.
    thread: AtomicU64,
    processes: Lock<Vec<Identity>>,
}

impl Progress {
    fn is_stalled_since(&self, polls: u64) -> bool {
        self.polls.load(Relaxed) == polls && !self.is_exempt.load(Relaxed)
    }
}

/// The run's side.
pub(crate) struct Watched {
    progress: Arc<Progress>,
    requests: Sender<Request>,
}

pub(crate) struct Watchdog {
    progress: Arc<Progress>,
    requests: Receiver<Request>,
    sink: StallSink,
}

thread_local! {
    /// Every poll reads this, and it is cheaper than `WATCHED`.
    static IS_WATCHED: Cell<bool> = const { Cell::new(false) };
    static WATCHED: RefCell<Option<Watched>> = const { RefCell::new(None) };
}

pub(crate) fn pair(sink: StallSink) -> (Watchdog, Watched) {
    let (sender, receiver) = channel();
    let progress = Arc::<Progress>::default();
    let watched = Watched { progress: progress.clone(), requests: sender };
    (Watchdog { progress, requests: receiver, sink }, watched)
}

/// Starts or stops reporting this thread's progress.
pub(crate) fn install(watched: Option<Watched>) {
    IS_WATCHED.set(watched.is_some());
    WATCHED.set(watched);
    set_thread(current_thread());
}

pub(crate) fn exists() -> bool {
    IS_WATCHED.get()
}

/// Records which thread runs now.
pub(crate) fn set_thread(thread: libc::pthread_t) {
    with_watched(|watched| watched.progress.thread.store(thread, Relaxed));
}

pub(crate) fn note_stopped_job() {
    with_watched(|watched| watched.progress.has_stopped_job.store(true, Relaxed));
}

impl Watchdog {
    /// Returns when the run has ended.
    pub fn watch(self) {
        let mut polls = 0;
        let mut elapsed = Duration::ZERO;
        let mut cpu_at_start = cpu_time();
        let mut last_cpu = Duration::ZERO;
        let mut idle = Duration::ZERO;
        loop {
            match self.requests.recv_timeout(INTERVAL) {
                Ok(request) => request(),
                Err(RecvTimeoutError::Disconnected) => return,
                Err(RecvTimeoutError::Timeout) if self.progress.is_stalled_since(polls) => {
                    elapsed += INTERVAL;
                    let running = self.progress.running.load(Relaxed);
                    let process = self.progress.processes.lock().get(running).cloned();
                    // A fork begins without CPU time.
                    let cpu = cpu_time().saturating_sub(cpu_at_start);
                    let is_idle = cpu.saturating_sub(last_cpu) < IDLE_CPU;
                    idle = if is_idle { idle + INTERVAL } else { Duration::ZERO };
                    last_cpu = cpu;
                    let has_stopped_job = self.progress.has_stopped_job.load(Relaxed);
                    let thread = self.progress.thread.load(Relaxed);
                    (self.sink)(&Stall { process, elapsed, cpu, idle, has_stopped_job, thread });
                }
                Err(RecvTimeoutError::Timeout) => {
                    polls = self.progress.polls.load(Relaxed);
                    elapsed = Duration::ZERO;
                    cpu_at_start = cpu_time();
                    last_cpu = Duration::ZERO;
                    idle = Duration::ZERO;
                }
            }
        }
    }
}

#[inline(always)]
fn with_watched<T>(f: impl FnOnce(&Watched) -> T) -> Option<T> {
    IS_WATCHED.get().then(|| WATCHED.with_borrow(|watched| watched.as_ref().map(f)))?
}

pub(crate) fn add_process(id: ProcessId, identity: &Identity) {
    with_watched(|watched| {
        let mut processes = watched.progress.processes.lock();
        assert_eq!(processes.len(), id.0, "the watchdog finds a process by its position");
        processes.push(identity.clone());
    });
}

/// Records that a poll has begun or ended, and who runs now.
#[inline(always)]
pub(crate) fn switch_to(process: Option<ProcessId>) {
    with_watched(|Watched { progress, .. }| {
        progress.running.store(process.map_or(NO_PROCESS, |id| id.0), Relaxed);
        // Only this thread writes, so it needs no atomic addition.
        progress.polls.store(progress.polls.load(Relaxed) + 1, Relaxed);
    });
}

/// Sets whether the current poll may take any time.
pub(crate) fn set_exempt(is_exempt: bool) {
    with_watched(|watched| watched.progress.is_exempt.store(is_exempt, Relaxed));
}

/// Calls `f`, which may take any time.
pub fn exempt<T>(f: impl FnOnce() -> T) -> T {
    set_exempt(true);
    let result = f();
    set_exempt(false);
    // The time so far does not count for the rest of the poll.
    with_watched(|watched| watched.progress.polls.fetch_add(1, Relaxed));
    result
}

/// Calls `f` on the watchdog's thread, which is outside the run. Returns `None` if there is none.
pub(crate) fn delegate<T: Send + 'static>(f: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    let (sender, result) = channel();
    with_watched(|it| it.requests.send(Box::new(move || _ = sender.send(f()))))?.ok()?;
    result.recv().ok()
}

/// Like [`delegate`], but does not wait for `f`.
///
/// # Panics
/// If the run has no watchdog.
pub(crate) fn post(f: impl FnOnce() + Send + 'static) {
    let is_sent = with_watched(|watched| watched.requests.send(Box::new(f)).is_ok());
    assert_eq!(is_sent, Some(true), "the run has a watchdog");
}
