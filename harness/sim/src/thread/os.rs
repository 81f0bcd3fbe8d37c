//! Asks the operating system about this process and its threads.

use std::backtrace::Backtrace;
use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::role::unsimulated;

const POLL_INTERVAL: Duration = Duration::from_millis(10);
const POLLS_MAX: usize = 500;

pub(crate) static IS_RUN_PROCESS: AtomicBool = AtomicBool::new(false);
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

/// Returns the CPU time that this process has used.
pub fn cpu_time() -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is valid for the call.
    unsafe { libc::clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &raw mut time) };
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Returns whether this process exists for a single run. See [`RunProcess`](crate::fork::RunProcess).
pub fn is_run_process() -> bool {
    IS_RUN_PROCESS.load(Relaxed)
}
