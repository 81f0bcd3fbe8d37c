//! Parsers for the values of arguments and of `ANATOMY_*` variables.

use std::ops::Range;
use std::time::Duration;

use harness_analysis::cutsets::BarrierSearch;
use harness_report::export::Period;
use harness_scenario::outcome::Severity;
use harness_scenario::{parse_duration, suggest};

/// Parses a seed: decimal, or hexadecimal after `0x`.
pub fn seed(text: &str) -> Result<u64, String> {
    let number = match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16),
        None => text.parse(),
    };
    number.map_err(|_| format!("expected an integer seed from 0 to {}", u64::MAX))
}

/// Parses a range `A..B`, which must not be empty.
pub fn range(text: &str) -> Result<Range<u64>, String> {
    let expected = || "expected a seed range A..B, for example 0..200".to_owned();
    let (start, end) = text.split_once("..").ok_or_else(expected)?;
    let start = start.parse().map_err(|_| expected())?;
    let end = end.parse().map_err(|_| expected())?;
    if start < end {
        return Ok(start..end);
    }
    Err(format!("{start}..{end} is an empty range: B must be greater than A"))
}

/// Parses a number of seeds, which start at 0, or a range of seeds.
pub fn count_or_range(text: &str) -> Result<Range<u64>, String> {
    if text.contains("..") {
        return range(text);
    }
    match text.parse() {
        Ok(0) => Err("at least one seed is required".to_owned()),
        Ok(end) => Ok(0..end),
        Err(_) => Err("expected a number of seeds or A..B, for example 5 or 10..15".to_owned()),
    }
}

/// The most runs of a command that keeps their results in memory.
const RUNS_MAX: u64 = 1_000_000;

/// As [`count_or_range`], for at most [`RUNS_MAX`] seeds.
pub(crate) fn limited_seeds(text: &str) -> Result<Range<u64>, String> {
    let seeds = count_or_range(text)?;
    check_run_count(seeds.end - seeds.start).map(|()| seeds)
}

pub(crate) fn check_run_count(count: u64) -> Result<(), String> {
    if count > RUNS_MAX {
        return Err(format!("this exceeds the limit of {RUNS_MAX} runs"));
    }
    Ok(())
}

/// Parses a number of parallel runs.
pub fn jobs(text: &str) -> Result<usize, String> {
    let number = text.parse().ok().filter(|jobs| (1..=1024).contains(jobs));
    number.ok_or_else(|| "the number of jobs must be from 1 to 1024".to_owned())
}

/// Parses a number of tries or futures.
pub fn tries(text: &str) -> Result<usize, String> {
    let number = text.parse().ok().filter(|tries| (1..=10_000).contains(tries));
    number.ok_or_else(|| "expected a whole number from 1 to 10000".to_owned())
}

/// One of several equal parts of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(try_from = "String", into = "String")]
pub struct Shard {
    index: usize,
    count: usize,
}

impl TryFrom<String> for Shard {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        shard(&text)
    }
}

impl From<Shard> for String {
    fn from(shard: Shard) -> String {
        shard.to_string()
    }
}

impl Shard {
    /// Returns its index, and the number of parts.
    pub fn parts(self) -> (usize, usize) {
        (self.index, self.count)
    }

    /// Returns the items of this part: every `count`-th one.
    pub fn of<T>(shard: Option<Shard>, items: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
        let Shard { index, count } = shard.unwrap_or(Shard { index: 0, count: 1 });
        items.skip(index).step_by(count)
    }

    /// Returns the size of the largest part of `total` items.
    pub(crate) fn size(shard: Option<Shard>, total: u64) -> u64 {
        total.div_ceil(shard.map_or(1, |shard| shard.count as u64))
    }
}

impl std::fmt::Display for Shard {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.index, self.count)
    }
}

/// Parses a part: `I/N`, counted from 0.
pub fn shard(text: &str) -> Result<Shard, String> {
    let numbers = text.split_once('/').and_then(|(index, count)| {
        Some(Shard { index: index.parse().ok()?, count: count.parse().ok()? })
    });
    let shard = numbers.filter(|shard| shard.index < shard.count);
    shard.ok_or_else(|| "expected I/N with I from 0 to N-1, for example 0/10".to_owned())
}

/// Parses a duration above zero.
pub fn timeout(text: &str) -> Result<Duration, String> {
    let duration = parse_duration(text).filter(|duration| !duration.is_zero());
    duration.ok_or_else(|| "expected a duration above zero, for example 90s or 1h30m".to_owned())
}

/// Parses how thoroughly a search looks for undeclared barriers.
pub fn barrier_search(text: &str) -> Result<BarrierSearch, String> {
    const NAMES: [&str; 4] = ["minimal", "cut-sets", "safe-sets", "exhaustive"];
    let found = NAMES.iter().position(|name| name.eq_ignore_ascii_case(text));
    found.map(|n| BarrierSearch::ALL[n]).ok_or_else(|| suggest::allowed(text, NAMES))
}

/// Parses a severity above `ok`.
pub fn target(text: &str) -> Result<Severity, String> {
    let allowed = &Severity::ALL[1..];
    let found = allowed.iter().find(|severity| severity.name().eq_ignore_ascii_case(text));
    found
        .copied()
        .ok_or_else(|| suggest::allowed(text, allowed.iter().map(|severity| severity.name())))
}

/// Parses `JOURNEY` or `JOURNEY@PERIOD`.
pub fn journey_period(text: &str) -> Result<(String, Period), String> {
    let text = text.to_lowercase();
    let (journey, name) = text.split_once('@').unwrap_or((&text, Period::Worst.name()));
    let periods = Period::ALL.iter().copied();
    match periods.clone().find(|period| period.name() == name) {
        Some(period) => Ok((journey.to_owned(), period)),
        None => Err(suggest::allowed(name, periods.map(Period::name))),
    }
}

/// Parses a digest or its first digits.
pub fn digest(text: &str) -> Result<String, String> {
    let digest = text.to_ascii_lowercase();
    let hexadecimal = digest.bytes().all(|byte| byte.is_ascii_hexdigit());
    if hexadecimal && (8..=32).contains(&digest.len()) {
        return Ok(digest);
    }
    Err("a digest is 32 hexadecimal digits; the first 8 are enough".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_is_a_decimal_or_hexadecimal_number() {
        assert_eq!(seed("0x47131"), Ok(0x47131));
        assert_eq!(seed("18446744073709551615"), Ok(u64::MAX));
        for wrong in ["", "x", "-1", "1.5", "18446744073709551616", "0x", "+-1"] {
            assert!(seed(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn range_is_half_open_and_not_empty() {
        assert_eq!(range("0..200"), Ok(0..200));
        assert_eq!(count_or_range("5"), Ok(0..5));
        assert_eq!(count_or_range("5..6"), Ok(5..6));
        for wrong in ["", "5", "5..", "..5", "5..5", "6..5", "0..=5", "a..b"] {
            assert!(range(wrong).is_err(), "{wrong}");
        }
        assert!(count_or_range("0").is_err());
    }

    #[test]
    fn shards_contain_every_item_once() {
        let part = |text: &str| Shard::of(Some(shard(text).expect("a shard")), 0..7);
        assert_eq!(part("0/3").collect::<Vec<_>>(), [0, 3, 6]);
        assert_eq!(part("2/3").collect::<Vec<_>>(), [2, 5]);
        assert_eq!(part("8/9").count(), 0);
        assert_eq!(Shard::of(None, 0..7).count(), 7);
        for wrong in ["", "1", "3/3", "0/0", "-1/3", "1/2/3", "a/b"] {
            assert!(shard(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn digest_can_be_shortened_to_eight_digits() {
        assert_eq!(digest("0123ABCD"), Ok("0123abcd".to_owned()));
        assert!(digest("0123abc").is_err());
        assert!(digest("0123abcx").is_err());
    }
}
