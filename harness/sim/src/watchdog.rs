//! Notices a run that is stuck in real time, for example in a deadlock or an endless loop.
//!
//! The watchdog is the thread that started the run and would otherwise only wait for it.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use harness_env::{Identity, Lock};

use crate::fork::cpu_time;
use crate::process_state::ProcessId;

const INTERVAL: Duration = Duration::from_secs(1);
const NO_PROCESS: ProcessId = ProcessId::MAX;

/// A poll that has not returned yet.
pub struct Stall {
    /// `None` for the director.
    pub process: Option<Identity>,
    /// Its real time so far, in whole seconds.
    pub elapsed: Duration,
    /// The CPU time that the whole test process has used meanwhile.
    pub cpu: Duration,
}

/// See [`Config::on_stall`](crate::Config::on_stall).
pub type StallSink = Arc<dyn Fn(&Stall) + Send + Sync>;

type Request = Box<dyn FnOnce() + Send>;

#[derive(Default)]
struct Progress {
    polls: AtomicU64,
    running: AtomicUsize,
    is_exempt: AtomicBool,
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
}

impl Watchdog {
    /// Returns when the run has ended.
    pub fn watch(self) {
        let mut polls = 0;
        let mut elapsed = Duration::ZERO;
        let mut cpu_at_start = cpu_time();
        loop {
            match self.requests.recv_timeout(INTERVAL) {
                Ok(request) => request(),
                Err(RecvTimeoutError::Disconnected) => return,
                Err(RecvTimeoutError::Timeout) if self.progress.is_stalled_since(polls) => {
                    elapsed += INTERVAL;
                    let running = self.progress.running.load(Relaxed);
                    let process = self.progress.processes.lock().get(running).cloned();
                    (self.sink)(&Stall { process, elapsed, cpu: cpu_time() - cpu_at_start });
                }
                Err(RecvTimeoutError::Timeout) => {
                    polls = self.progress.polls.load(Relaxed);
                    elapsed = Duration::ZERO;
                    cpu_at_start = cpu_time();
                }
            }
        }
    }
}

#[inline(always)]
fn with_watched<T>(f: impl FnOnce(&Watched) -> T) -> Option<T> {
    IS_WATCHED.get().then(|| WATCHED.with_borrow(|watched| watched.as_ref().map(f)))?
}

pub(crate) fn add_process(identity: &Identity) {
    with_watched(|it| it.progress.processes.lock().push(identity.clone()));
}

/// Records that a poll has begun or ended, and who runs now.
#[inline(always)]
pub(crate) fn switch_to(process: Option<ProcessId>) {
    with_watched(|Watched { progress, .. }| {
        progress.running.store(process.unwrap_or(NO_PROCESS), Relaxed);
        // Only this thread writes, so it needs no atomic addition.
        progress.polls.store(progress.polls.load(Relaxed) + 1, Relaxed);
    });
}

/// Sets whether the current poll may take any time.
pub(crate) fn set_exempt(is_exempt: bool) {
    with_watched(|watched| watched.progress.is_exempt.store(is_exempt, Relaxed));
}

/// Calls `f` on the watchdog's thread, which is outside the run. Returns `None` if there is none.
pub(crate) fn delegate<T: Send + 'static>(f: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    let (sender, result) = channel();
    with_watched(|it| it.requests.send(Box::new(move || _ = sender.send(f()))))?.ok()?;
    result.recv().ok()
}
