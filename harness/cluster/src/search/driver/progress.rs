//! Shows that a long search is still working.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use crate::runner::settings::test_name;
use crate::runner::terminal::print_uncaptured;

/// Calls `search`, and meanwhile prints `status` now and then.
pub(super) fn with_progress<T>(
    status: &(dyn Fn() -> String + Sync),
    search: impl FnOnce() -> T,
) -> T {
    let name = test_name().unwrap_or("search".to_owned());
    let (running, end) = mpsc::channel::<()>();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            let mut elapsed = Duration::ZERO;
            while end.recv_timeout(interval(elapsed)) == Err(RecvTimeoutError::Timeout) {
                elapsed += interval(elapsed);
                let status = Some(status()).filter(|status| !status.is_empty());
                let status = status.as_deref().unwrap_or("still running");
                print_uncaptured(&format!("{name}: {status} after {}s", elapsed.as_secs()));
            }
        });
        // It is dropped before the scope waits for the thread, also after a panic.
        let _running = running;
        search()
    })
}

/// The lines get rarer, so that an hour takes only about 20 of them.
fn interval(elapsed: Duration) -> Duration {
    (elapsed / 2).clamp(Duration::from_secs(10), Duration::from_mins(5))
}

#[test]
fn first_line_comes_after_ten_seconds_and_an_hour_has_few() {
    let times =
        std::iter::successors(Some(interval(Duration::ZERO)), |time| Some(*time + interval(*time)));
    let times =
        Vec::from_iter(times.map(|time| time.as_secs()).take_while(|seconds| *seconds <= 3600));
    assert_eq!((times[0], times.len()), (10, 20));
}
