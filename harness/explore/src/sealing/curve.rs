//! Chooses the instants whose futures are executed.
//!
//! A bisection finds the last instant with a future that escapes the severity. It looks at few futures of
//! each instant, and at all of its two ends. If one of those escapes at the later end, it continues from there with
//! all futures. Further bisections locate earlier rises.

use std::collections::{BTreeMap, BTreeSet};

use super::SCREENING_FUTURES;
use harness_analysis::stats::Interval;

/// Earlier rises are located to this part of the run.
const RISE_PARTS: u64 = 40;

/// Whether the intervals of two shares show a rise.
pub(super) fn is_rise(before: &Interval, after: &Interval) -> bool {
    before.high < after.low
}

/// Returns the shares at the chosen seconds from 0 to `last`. `share` executes a number of futures of a second.
pub(super) fn measure(
    last: u64,
    futures: usize,
    mut share: impl FnMut(u64, usize) -> Result<Interval, String>,
) -> Result<BTreeMap<u64, Interval>, String> {
    let mut shares = BTreeMap::from([(0, share(0, futures)?)]);
    let mut screening = SCREENING_FUTURES.min(futures);
    // A share omits inconclusive futures, so its size does not tell whether all were executed.
    let mut complete = BTreeSet::from([0]);
    while let Some((second, count)) = next(&shares, &complete, last, screening, futures) {
        let found = share(second, count)?;
        complete.extend((count == futures).then_some(second));
        let before = shares.insert(second, found);
        if before.is_some_and(|few| few.hits == few.runs) && found.hits < found.runs {
            screening = futures;
        }
    }
    Ok(shares)
}

/// Returns the next second and the number of its futures.
fn next(
    shares: &BTreeMap<u64, Interval>,
    complete: &BTreeSet<u64>,
    last: u64,
    screening: usize,
    futures: usize,
) -> Option<(u64, usize)> {
    let is_full = |second: &u64| complete.contains(second);
    let (&open, _) = shares.iter().rfind(|(_, share)| share.hits < share.runs)?;
    let sealed = shares.range(open + 1..).next().map(|(second, _)| *second);
    // The second after the last one stands for the end of the run.
    let gap = sealed.unwrap_or(last + 1) - open;
    if gap > 1 {
        return Some((open + gap / 2, screening));
    }
    if let Some(end) = sealed.into_iter().chain([open]).find(|end| !is_full(end)) {
        return Some((end, futures));
    }
    let full: Vec<u64> = shares.keys().copied().filter(is_full).collect();
    let is_wide = |pair: &&[u64]| pair[1] - pair[0] > (last / RISE_PARTS).max(1);
    let mut wide = full.windows(2).filter(is_wide);
    let rise = wide.find(|pair| is_rise(&shares[&pair[0]], &shares[&pair[1]]))?;
    Some((rise[0].midpoint(rise[1]), futures))
}

#[cfg(test)]
mod tests {
    use super::*;
    use harness_analysis::stats::wilson;

    /// Measures 1,000 seconds with 20 futures. The first `failing(second)` futures fail.
    fn measured(failing: impl Fn(u64) -> u64) -> BTreeMap<u64, Interval> {
        let share =
            |second, count: usize| Ok(wilson(failing(second).min(count as u64), count as u64));
        measure(1000, 20, share).expect("no error")
    }

    fn counts(shares: &BTreeMap<u64, Interval>, second: u64) -> (u64, u64) {
        (shares[&second].hits, shares[&second].runs)
    }

    #[test]
    fn jump_is_found_to_the_second_with_all_futures_only_at_its_ends() {
        for jump in [1, 2, 377, 1000] {
            let shares = measured(|second| if second < jump { 2 } else { 20 });
            assert_eq!((counts(&shares, jump - 1), counts(&shares, jump)), ((2, 20), (20, 20)));
            assert!(shares.values().map(|share| share.runs).sum::<u64>() <= 3 * 20 + 10 * 3);
        }
    }

    #[test]
    fn search_continues_if_few_futures_have_hidden_an_escape() {
        let shares =
            measured(|second| [1, 17, 20][usize::from(second >= 200) + usize::from(second >= 700)]);
        assert_eq!((counts(&shares, 699), counts(&shares, 700)), ((17, 20), (20, 20)));
        let is_full = |(_, share): &(&u64, &Interval)| share.runs == 20;
        let (before, after) =
            (shares.range(..200).rfind(is_full), shares.range(200..).find(is_full));
        let gap = after.expect("a later instant").0 - before.expect("an earlier instant").0;
        assert!(gap <= 1000 / RISE_PARTS, "the earlier rise is located too: {gap}");
    }

    #[test]
    fn run_can_be_sealed_from_its_start_or_never() {
        assert_eq!(measured(|_| 20).len(), 1);
        assert_eq!(counts(&measured(|_| 0), 1000), (0, 20));
    }
}
