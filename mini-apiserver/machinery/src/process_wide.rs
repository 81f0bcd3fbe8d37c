//! Builds process-wide state without changing the caller's hash keys.
//!
//! Every new `HashMap` advances its thread's hash keys. A lazy static that creates maps on the thread
//! of a simulated run would therefore reorder all later maps, but only in the first run of a process.

/// Runs an initialiser on another thread, and waits for it.
///
/// # Panics
/// If the initialiser panics, or the system cannot start a thread.
pub fn build<T: Send>(initialise: impl FnOnce() -> T + Send) -> T {
    let result = std::thread::scope(|scope| scope.spawn(initialise).join());
    result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
