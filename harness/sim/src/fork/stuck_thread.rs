//! Takes the backtrace of another thread, just before a run's process ends.

use std::backtrace::Backtrace;
use std::sync::OnceLock;
use std::time::Duration;

use crate::posix::unsimulated;

const POLL_INTERVAL: Duration = Duration::from_millis(10);
const POLLS_MAX: usize = 500;

static BACKTRACE: OnceLock<String> = OnceLock::new();

pub(crate) fn current_thread() -> libc::pthread_t {
    // SAFETY: the call takes no pointer.
    unsafe { libc::pthread_self() }
}

/// Returns `None` if the thread does not respond. The handler is not async-signal-safe, so it
/// deadlocks if it interrupts the allocator.
#[expect(clippy::disallowed_methods, reason = "waits for a real thread")]
pub(crate) fn backtrace_of(thread: libc::pthread_t) -> Option<String> {
    extern "C" fn capture(_: libc::c_int) {
        unsimulated(|| _ = BACKTRACE.set(Backtrace::force_capture().to_string()));
        // The thread must not go on to finish the run.
        loop {
            // SAFETY: the call takes no pointer.
            unsafe { libc::pause() };
        }
    }
    // SAFETY: the thread is stuck, so it still exists.
    unsafe {
        libc::signal(libc::SIGURG, capture as *const () as libc::sighandler_t);
        libc::pthread_kill(thread, libc::SIGURG);
    }
    for _ in 0..POLLS_MAX {
        if BACKTRACE.get().is_none() {
            std::thread::sleep(POLL_INTERVAL);
        }
    }
    BACKTRACE.get().cloned()
}
