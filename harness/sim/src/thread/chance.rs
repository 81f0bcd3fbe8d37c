//! Notes whether a thread outside a run has read something that differs between two processes.
//!
//! A search starts the test again in a second process. If the test's own code has read randomness, the
//! clock, its process ID or a port, or has started a thread or a program, that process can arrive
//! at the search with other data.

use std::cell::Cell;

thread_local! {
    static HAS_READ: Cell<bool> = const { Cell::new(false) };
}

#[inline(always)]
pub(crate) fn note() {
    HAS_READ.set(true);
}

/// Returns whether this thread has read such a value.
pub fn has_read() -> bool {
    HAS_READ.get()
}

/// Calls `f`, and forgets what it reads.
pub fn ignore<T>(f: impl FnOnce() -> T) -> T {
    let before = HAS_READ.get();
    let result = f();
    HAS_READ.set(before);
    result
}
