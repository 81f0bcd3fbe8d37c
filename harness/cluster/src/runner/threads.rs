//! Executes runs on threads of the test process.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use harness_env::run_parallel;

use super::settings::jobs;

/// Runs the items on threads. Returns their results in order, up to and including the first failure.
pub(crate) fn run_until_failure<I: Send, R: Send>(
    items: impl Iterator<Item = I> + Send,
    run: impl Fn(I) -> R + Sync,
    is_failure: impl Fn(&R) -> bool + Sync,
) -> Vec<R> {
    let has_failed = AtomicBool::new(false);
    let mut results = BTreeMap::new();
    run_parallel(
        jobs(),
        items.take_while(|_| !has_failed.load(Ordering::Relaxed)).enumerate(),
        |(index, item)| {
            let result = run(item);
            has_failed.fetch_or(is_failure(&result), Ordering::Relaxed);
            (index, result)
        },
        |(index, result)| _ = results.insert(index, result),
    );
    let count = results.values().position(&is_failure).map_or(usize::MAX, |index| index + 1);
    results.into_values().take(count).collect()
}
