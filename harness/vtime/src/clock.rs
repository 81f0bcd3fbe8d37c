//! The time that a program reads.

use std::time::Duration;

/// The monotonic clock at the time zero. Programs subtract durations from it. It is small enough for Python, whose
/// `float` has to resolve a nanosecond.
pub(crate) const UPTIME: Duration = Duration::from_secs(100_000);
/// Longer waits have no deadline.
pub(crate) const FOREVER: Duration = Duration::from_hours(100 * 365 * 24);
/// A CPU-time clock runs this many times slower than the others.
pub(crate) const IDLENESS: u32 = 100;

/// A moment of virtual time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Clock {
    /// The time since any fixed moment. It never decreases, and deadlines refer to it.
    pub elapsed: Duration,
    /// The time since 1970.
    pub wall: Duration,
}

impl Clock {
    /// Returns the deadline of a timeout that starts now.
    pub(crate) fn after(self, limit: Option<Duration>) -> Option<Duration> {
        limit.filter(|limit| *limit < FOREVER).map(|limit| self.elapsed + limit)
    }

    /// Returns the deadline at which clock `id` shows `time`.
    pub(crate) fn at(self, id: i32, time: Option<Duration>) -> Option<Duration> {
        self.after(Some(time?.saturating_sub(self.read(id)?)))
    }

    /// Returns the reading of a clock of `clock_gettime(2)`, or `None` for a clock of CPU time.
    pub(crate) fn read(self, id: i32) -> Option<Duration> {
        match id {
            _ if is_wall(id) => Some(self.wall),
            libc::CLOCK_MONOTONIC | libc::CLOCK_MONOTONIC_RAW => Some(UPTIME + self.elapsed),
            libc::CLOCK_MONOTONIC_COARSE | libc::CLOCK_BOOTTIME => Some(UPTIME + self.elapsed),
            libc::CLOCK_BOOTTIME_ALARM => Some(UPTIME + self.elapsed),
            _ => None,
        }
    }
}

/// Returns whether a clock measures CPU time. Negative IDs name a thread, a process or, with both low bits set, a device.
pub(crate) fn is_cpu(id: i32) -> bool {
    matches!(id, libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID)
        || id < 0 && id & 3 != 3
}

pub(crate) fn is_wall(id: i32) -> bool {
    use libc::{CLOCK_REALTIME, CLOCK_REALTIME_ALARM, CLOCK_REALTIME_COARSE, CLOCK_TAI};
    matches!(id, CLOCK_REALTIME | CLOCK_REALTIME_COARSE | CLOCK_REALTIME_ALARM | CLOCK_TAI)
}

/// Returns whether sleeps and timers on a clock are virtual. The kernel refuses them on the other clocks that we have.
pub(crate) fn has_timers(id: i32) -> bool {
    use libc::{CLOCK_BOOTTIME, CLOCK_MONOTONIC, CLOCK_REALTIME, CLOCK_TAI};
    matches!(id, CLOCK_REALTIME | CLOCK_MONOTONIC | CLOCK_BOOTTIME | CLOCK_TAI)
        || matches!(id, libc::CLOCK_REALTIME_ALARM | libc::CLOCK_BOOTTIME_ALARM)
}

/// Returns the real monotonic time. It bypasses the C library, whose clock a simulator may have replaced.
pub(crate) fn real_time() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    time.try_into().unwrap_or_default()
}
