//! Overrides the system's entropy and clocks, so that libraries are deterministic as well.
//!
//! Libraries use both: std keys its hash maps, h2 expires reset streams, hyper writes dates. On a
//! thread that has called [`arm`], `getrandom`, `syscall(SYS_getrandom)`, `clock_gettime`, `time`,
//! `gettimeofday` and `gethostname` return values from the seed, the virtual clock and the simulated machine. On other
//! threads they call the C library. These functions are in `posix/ffi/entropy.rs`.
//!
//! The thread-locals are `const` and have no destructor, so they can be used inside calls of the C
//! library. The time is a plain number, because a call into tokio could recurse.

use std::cell::Cell;
use std::time::Duration;

thread_local! {
    pub(crate) static SOURCE: Cell<Option<Source>> = const { Cell::new(None) };
    pub(crate) static MONOTONIC: Cell<Option<libc::timespec>> = const { Cell::new(None) };
    /// The number of reads of that clock since it was last set.
    pub(crate) static MONOTONIC_READS: Cell<u64> = const { Cell::new(0) };
    /// Nanoseconds since the Unix epoch.
    pub(crate) static WALL: Cell<Option<i64>> = const { Cell::new(None) };
    /// The number of wall clock reads, each of which adds a nanosecond. The count is never reset
    /// during a run: otherwise a sleep would end before its wall clock deadline.
    pub(crate) static WALL_READS: Cell<i64> = const { Cell::new(0) };
}

/// The random numbers of a process, and the error of its wall clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Source {
    /// The state of the random generator.
    pub random: u64,
    /// The deviation of the wall clock in nanoseconds.
    pub skew: i64,
}

/// The monotonic clock at the start of a run, in seconds. It is large because libraries
/// subtract durations from the current time.
const MONOTONIC_BASE: i64 = 1_000_000;

/// Starts the overrides on this thread. [`set_clock`] advances the clocks.
pub fn arm(seed: u64, wall_nanos: i64) {
    SOURCE.set(Some(Source { random: seed, skew: 0 }));
    WALL_READS.set(0);
    set_clock(Duration::ZERO, wall_nanos);
}

/// Ends the overrides on this thread.
pub fn disarm() {
    SOURCE.set(None);
    MONOTONIC.set(None);
    WALL.set(None);
}

/// Returns the source of the process that is running.
pub(crate) fn source() -> Source {
    SOURCE.get().unwrap_or_default()
}

/// Sets the source of an armed thread and returns the previous one.
pub(crate) fn replace(source: Source) -> Source {
    if is_armed() { SOURCE.replace(Some(source)).unwrap_or_default() } else { source }
}

/// A thread's clocks and random numbers.
#[derive(Default)]
pub(crate) struct Snapshot {
    source: Option<Source>,
    monotonic: Option<libc::timespec>,
    wall: Option<i64>,
    wall_reads: i64,
}

impl Snapshot {
    pub fn take() -> Self {
        Snapshot {
            source: SOURCE.get(),
            monotonic: MONOTONIC.get(),
            wall: WALL.get(),
            wall_reads: WALL_READS.get(),
        }
    }

    pub fn restore(&self) {
        SOURCE.set(self.source);
        MONOTONIC.set(self.monotonic);
        MONOTONIC_READS.set(0);
        WALL.set(self.wall);
        WALL_READS.set(self.wall_reads);
    }
}

/// Returns the running process's next random number.
pub(crate) fn draw() -> u64 {
    let (random, bits) = next(source().random);
    replace(Source { random, ..source() });
    bits
}

/// Returns whether the overrides are active on this thread.
pub fn is_armed() -> bool {
    SOURCE.get().is_some()
}

/// Sets the clocks of an armed thread.
pub fn set_clock(elapsed: Duration, wall_nanos: i64) {
    if is_armed() {
        let tv_sec = MONOTONIC_BASE + elapsed.as_secs() as i64;
        MONOTONIC.set(Some(libc::timespec { tv_sec, tv_nsec: elapsed.subsec_nanos().into() }));
        MONOTONIC_READS.set(0);
        WALL.set(Some(wall_nanos));
    }
}

/// Checks on an armed thread that the overrides work.
///
/// # Errors
/// The name of a function that is not overridden. A run would then not be deterministic.
#[expect(clippy::disallowed_methods, reason = "checks that the clock is overridden")]
pub fn self_check() -> Result<(), String> {
    let Some(wall) = WALL.get() else { return Err("the thread is not armed".into()) };
    let wall =
        std::time::SystemTime::UNIX_EPOCH + Duration::from_nanos(u64::try_from(wall).unwrap_or(0));
    let reads = WALL_READS.replace(0);
    let now = std::time::SystemTime::now();
    WALL_READS.set(reads);
    if now != wall {
        return Err("clock_gettime is not overridden".into());
    }
    let before = SOURCE.get();
    let mut bytes = [0u8; 8];
    // SAFETY: the buffer is valid for its length; both calls write at most that many bytes.
    let wrote = unsafe { libc::getrandom(bytes.as_mut_ptr().cast(), bytes.len(), 0) };
    if wrote != 8 || SOURCE.get() == before {
        return Err("getrandom is not overridden".into());
    }
    let before = SOURCE.get();
    // SAFETY: as above.
    let wrote =
        unsafe { libc::syscall(libc::SYS_getrandom, bytes.as_mut_ptr(), bytes.len(), 0_usize) };
    if wrote != 8 || SOURCE.get() == before {
        return Err("syscall is not overridden".into());
    }
    SOURCE.set(before);
    Ok(())
}

/// Returns the next state and the next 64 bits of SplitMix64 (Steele, Lea, Flood 2014).
fn next(state: u64) -> (u64, u64) {
    let state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mut z = state;
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    (state, z ^ (z >> 31))
}

/// Fills the buffer and returns true if the thread is armed.
///
/// # Safety
/// `buf` must be valid for `len` bytes.
pub(crate) unsafe fn fill(buf: *mut u8, len: usize) -> bool {
    let Ok(Some(mut source)) = SOURCE.try_with(Cell::get) else { return false };
    let mut done = 0;
    while done < len {
        let (after, bits) = next(source.random);
        source.random = after;
        let n = (len - done).min(8);
        // SAFETY: `done + n <= len`, and the buffer is valid for `len` bytes.
        unsafe { std::ptr::copy_nonoverlapping(bits.to_le_bytes().as_ptr(), buf.add(done), n) };
        done += n;
    }
    SOURCE.set(Some(source));
    true
}
