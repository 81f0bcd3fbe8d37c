//! Executes each run on a new thread.
//!
//! A run must not reuse a thread: the standard library caches hash keys per thread and hyper the
//! date, so a second run would depend on the first one.

use std::thread::Builder;

use harness_scenario::{Outcome, Request};

/// The stack size of a run. Requests pass through deeply nested futures of proxies and servers.
const STACK_BYTES: usize = 64 << 20;

/// Executes a request on a new thread and measures its duration.
///
/// # Errors
/// The scenario cannot be built, or the run panics.
pub fn execute<E: From<String> + Send + 'static>(
    runner: impl FnOnce(&Request) -> Result<Outcome, E> + Send + 'static,
    request: Request,
) -> Result<Outcome, E> {
    let thread = Builder::new().name(format!("seed-{}", request.seed)).stack_size(STACK_BYTES);
    let run = move || {
        #[expect(
            clippy::disallowed_methods,
            reason = "the duration is output and does not influence the run"
        )]
        let start = std::time::Instant::now();
        let mut outcome = runner(&request)?;
        outcome.wall_seconds = start.elapsed().as_secs_f64();
        Ok(outcome)
    };
    let handle =
        thread.spawn(run).map_err(|error| format!("cannot start a thread for a run: {error}"))?;
    handle.join().map_err(|panic| format!("the run panicked: {}", message(&*panic)))?
}

fn message(panic: &(dyn std::any::Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("no message")
}

/// Returns the default number of parallel runs: one per core.
pub fn default_jobs() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

#[cfg(test)]
mod tests {
    use super::*;
    use harness_scenario::outcome::fixtures;

    #[test]
    fn panic_of_a_run_is_an_error_with_its_message() {
        let error = execute::<String>(
            |request| panic!("seed {} is odd", request.seed),
            fixtures::request(),
        );
        assert_eq!(error.expect_err("a panic"), "the run panicked: seed 7 is odd");
    }

    #[test]
    fn each_run_uses_a_new_thread() {
        std::thread_local!(static RUNS: std::cell::Cell<u32> = const { std::cell::Cell::new(0) });
        let runner: crate::fixtures::Runner = |request| {
            assert_eq!(RUNS.replace(1), 0, "a thread is reused");
            Ok(fixtures::outcome(request))
        };
        for _ in 0..3 {
            let outcome = execute(runner, fixtures::request()).expect("an outcome");
            assert!(outcome.wall_seconds < 30.0);
        }
    }
}
