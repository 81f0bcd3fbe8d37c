//! The CPU time of the thread. No engine overrides this clock.

#![allow(unsafe_code, reason = "calls C functions")]

use std::time::Duration;

use tokio::time::{Instant, sleep};

/// The simulated time between two reads of the CPU clock.
const CHUNK: Duration = Duration::from_secs(5);

/// The simulated time and the CPU time of a measurement.
pub struct Measured {
    pub simulated: Duration,
    pub cpu: Duration,
}

impl Measured {
    /// Lets the other tasks run until they have used `budget`.
    pub async fn while_sleeping(budget: Duration) -> Self {
        let (began, at) = (cpu(), Instant::now());
        while cpu() - began < budget {
            sleep(CHUNK).await;
        }
        Measured { simulated: at.elapsed(), cpu: cpu() - began }
    }

    pub fn rate(&self) -> f64 {
        self.simulated.as_secs_f64() / self.cpu.as_secs_f64()
    }
}

/// Returns the CPU time of this thread so far.
pub fn cpu() -> Duration {
    // SAFETY: the call fills the struct, and all of its bit patterns are valid.
    let usage = unsafe {
        let mut usage = std::mem::zeroed::<libc::rusage>();
        assert_eq!(libc::getrusage(libc::RUSAGE_THREAD, &raw mut usage), 0);
        usage
    };
    let of = |t: libc::timeval| {
        Duration::from_secs(t.tv_sec as u64) + Duration::from_micros(t.tv_usec as u64)
    };
    of(usage.ru_utime) + of(usage.ru_stime)
}

/// Keeps this thread and those that it starts on one core. Virtual cores differ in speed, and only
/// `harness-sim` runs on a new thread.
pub fn stay_on_this_core() {
    // SAFETY: all bit patterns of the set are valid, and the call gets its size.
    unsafe {
        let mut cores = std::mem::zeroed::<libc::cpu_set_t>();
        libc::CPU_SET(libc::sched_getcpu() as usize, &mut cores);
        assert_eq!(libc::sched_setaffinity(0, size_of_val(&cores), &raw const cores), 0);
    }
}
