//! The real time after which a test begins no further run.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use harness_sim::fork;

/// The end of the time for the runs without faults, or for the runs of one schedule. The default never comes.
#[derive(Clone, Default)]
pub(crate) struct Deadline {
    at: Option<Instant>,
    has_refused: Arc<AtomicBool>,
}

#[expect(clippy::disallowed_methods, reason = "limits the test, not a run")]
impl Deadline {
    pub(crate) fn after(time: Option<Duration>) -> Self {
        Deadline { at: time.and_then(|it| Instant::now().checked_add(it)), ..Deadline::default() }
    }

    /// Returns whether a run may begin, and remembers a refusal.
    pub(crate) fn allows_run(&self) -> bool {
        let is_over = self.at.is_some_and(|at| Instant::now() >= at);
        self.has_refused.fetch_or(is_over, Ordering::Relaxed);
        !is_over
    }

    /// Returns whether a run was left out, so that a verdict lacks evidence.
    pub(crate) fn has_refused(&self) -> bool {
        self.has_refused.load(Ordering::Relaxed)
    }

    /// Returns the result of a run that a test executes only once, unless it is too late to begin that.
    /// A fork could not keep the result, so it ends, and leaves its schedule to the process of the test.
    pub(crate) fn once<'a, T>(
        &self,
        cell: &'a OnceLock<T>,
        run: impl FnOnce() -> T,
    ) -> Option<&'a T> {
        let run = || if fork::is_copy() { fork::exit(1) } else { run() };
        cell.get().or_else(|| self.allows_run().then(|| cell.get_or_init(run)))
    }
}

#[test]
fn result_of_an_earlier_run_needs_no_time_and_a_refusal_stores_nothing() {
    let (over, cell) = (Deadline::after(Some(Duration::ZERO)), OnceLock::new());
    assert_eq!((over.once(&cell, || 1), over.has_refused()), (None, true));
    assert_eq!(Deadline::default().once(&cell, || 2), Some(&2));
    let over = Deadline::after(Some(Duration::ZERO));
    assert_eq!((over.once(&cell, || 3), over.has_refused()), (Some(&2), false));
}
