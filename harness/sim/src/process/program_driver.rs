//! Lets a simulated process drive a real program, in a run that simulates the C library.
//!
//! The driver works with real files and descriptors. The overrides would treat those as the
//! process's own: they would report each write as a file change, and discard the clean-up after a
//! kill. So a driver runs with the overrides turned off.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use harness_env::Env;

use super::host::SimHost;
use crate::state::current::{self, is_driving};
use crate::state::io_events::{self, Operation};
use crate::state::process::is_running;
use crate::state::with_run;
use crate::thread::role::unsimulated;
use crate::thread::watchdog;

pub use crate::io::disk::note_disk_error;

/// A future that is polled and dropped with the overrides turned off.
pub struct Driving<F>(Option<Pin<Box<F>>>);

impl<F> Driving<F> {
    /// Wraps a future.
    pub fn new(future: F) -> Self {
        Driving(Some(Box::pin(future)))
    }
}

impl<F: Future> Future for Driving<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        drive(|| self.0.as_mut().expect("only `drop` takes it").as_mut().poll(context))
    }
}

impl<F> Drop for Driving<F> {
    fn drop(&mut self) {
        drive(|| self.0 = None);
    }
}

fn drive<T>(f: impl FnOnce() -> T) -> T {
    let was_driving = current::set_driving(true);
    // A real program has limits of its own, with better messages.
    watchdog::set_exempt(true);
    let result = unsimulated(|| catch_unwind(AssertUnwindSafe(f)));
    watchdog::set_exempt(was_driving);
    current::set_driving(was_driving);
    result.unwrap_or_else(|panic| resume_unwind(panic))
}

/// Calls `f` where it may start real processes, which a simulated process may not.
///
/// In a run with a [watchdog](crate::Config::on_stall), that is the thread that started the run. It has real clocks,
/// and lacks the run's seccomp filter, which a program would inherit.
pub fn outside<T: Send + 'static>(f: impl FnOnce() -> T + Send + 'static) -> T {
    if !watchdog::exists() {
        return current::as_world(f);
    }
    let result = watchdog::delegate(|| catch_unwind(AssertUnwindSafe(f)));
    result.expect("the watchdog outlives its run").unwrap_or_else(|panic| resume_unwind(panic))
}

/// Returns a second `Env` of the running process, whose tasks are [`Driving`]. `name` selects its
/// random streams.
///
/// # Panics
/// In the director.
pub fn driver_env(env: &Env, name: &str) -> Env {
    let process = current::process().expect("a process drives the program");
    Env::new(Arc::new(SimHost {
        process,
        machine: with_run(|state| state.processes[process].machine),
        identity: env.identity().clone(),
        key: env.rng(name).bits(),
        is_driver: true,
    }))
}

/// Reports a file operation of the program that is being driven. It can start a fault.
pub fn report(operation: Operation, file: impl FnOnce() -> Option<PathBuf>) {
    if is_driving()
        && let Some(process) = current::process().filter(|process| is_running(*process))
    {
        io_events::report(process, operation, file);
    }
}

/// Returns whether a fault has killed or paused the driver's process during this poll.
pub fn is_interrupted() -> bool {
    is_driving() && current::process().is_some_and(|process| !is_running(process))
}
