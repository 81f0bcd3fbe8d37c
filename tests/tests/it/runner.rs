//! Executes at most one scenario for each core at a time.
//!
//! A small machine has more test threads than cores (`.cargo/config.toml`), and runs that share a
//! core need more CPU time.

use std::sync::{Condvar, Mutex};
use std::thread::available_parallelism;

use harness_explore::sweep::pool;
use harness_scenario::{Outcome, Request};

/// Waits for a free core, then calls [`pool::execute`].
pub fn execute(request: Request) -> Result<Outcome, String> {
    static RUNNING: Mutex<usize> = Mutex::new(0);
    static FINISHED: Condvar = Condvar::new();
    let cores = available_parallelism().map_or(1, usize::from);
    *FINISHED.wait_while(RUNNING.lock().unwrap(), |running| *running >= cores).unwrap() += 1;
    // The pool returns a panic of the run as an error.
    let outcome = pool::execute(harness_world::run, request);
    *RUNNING.lock().unwrap() -= 1;
    FINISHED.notify_one();
    outcome
}
