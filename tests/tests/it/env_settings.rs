//! Reads seeds and the number of jobs from `ANATOMY_SEED`, `ANATOMY_SEEDS` and `ANATOMY_JOBS`.

use std::ops::Range;

use harness_explore::sweep::pool;

fn read<T>(name: &str, expected: &str, parse: fn(&str) -> Option<T>) -> Option<T> {
    let text = std::env::var(name).ok()?;
    Some(parse(&text).unwrap_or_else(|| panic!("{name}={text}: expected {expected}")))
}

/// Returns the seed of a run.
pub fn seed(default: u64) -> u64 {
    let parse = |text: &str| match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16).ok(),
        None => text.parse().ok(),
    };
    read("ANATOMY_SEED", "a number", parse).unwrap_or(default)
}

/// Returns the seeds of several runs.
pub fn seeds(default: Range<u64>) -> Range<u64> {
    let parse = |text: &str| {
        let (start, end) = text.split_once("..")?;
        Some(start.parse().ok()?..end.parse().ok()?).filter(|seeds| !seeds.is_empty())
    };
    read("ANATOMY_SEEDS", "a range such as 0..200", parse).unwrap_or(default)
}

/// Returns the number of parallel runs.
pub fn jobs() -> usize {
    let parse = |text: &str| text.parse().ok().filter(|jobs| *jobs > 0);
    read("ANATOMY_JOBS", "a number above 0", parse).unwrap_or_else(pool::default_jobs)
}
