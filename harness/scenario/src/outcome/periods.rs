//! Finds the periods in which requests failed for a minute, and describes them.

use std::ops::Range;

use super::Edges;
use super::buckets::{MINUTE, WIDTH};
use crate::lists::shorten;
use crate::{Calendar, describe_duration};

/// The number of periods that a description lists.
const LISTED_MAX: usize = 4;

/// The relation of a bucket to the periods of failures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mark {
    /// It belongs to no period.
    Outside,
    /// It is a break between the failures of a period.
    Break,
    /// It belongs to the failures of a period.
    Down,
}

/// Marks the periods in which `window` consecutive buckets contain a minute of bad ones. `bad` is
/// `None` for a bucket without requests, which neither ends a period nor adds to it.
pub(super) fn mark(starts: &[i64], bad: &[Option<bool>], window: usize) -> Vec<Mark> {
    let mut marks = vec![Mark::Outside; bad.len()];
    for stretch in stretches(starts) {
        let counted = stretch.filter(|n| bad[*n].is_some()).enumerate();
        // The place of each bad bucket among those with requests, and among all.
        let failures: Vec<(usize, usize)> =
            counted.filter(|(_, n)| bad[*n] == Some(true)).collect();
        for minute in failures.windows(MINUTE) {
            let (first, last) = (minute[0], minute[MINUTE - 1]);
            if last.0 - first.0 >= window {
                continue;
            }
            let mut is_down = true;
            for n in first.1..=last.1 {
                is_down = bad[n].unwrap_or(is_down);
                marks[n] = if is_down { Mark::Down } else { Mark::Break };
            }
        }
    }
    marks
}

/// Divides buckets wherever there was no request for a minute, as between acts.
fn stretches(starts: &[i64]) -> impl Iterator<Item = Range<usize>> {
    let chunks = starts.chunk_by(|one, next| next - one <= MINUTE as i64 * WIDTH);
    chunks.scan(0, |end, chunk| {
        *end += chunk.len();
        Some(*end - chunk.len()..*end)
    })
}

/// A marked period with its exact times.
pub(super) struct Span {
    pub times: Range<i64>,
    /// The starts of its buckets that are breaks.
    pub breaks: Vec<i64>,
    /// Whether any request follows it.
    pub has_ended: bool,
}

/// Returns the marked periods. Two become one if the first lasts until the second begins.
pub(super) fn spans(starts: &[i64], marks: &[Mark], edges: &Edges) -> Vec<Span> {
    let mut spans: Vec<Span> = Vec::new();
    for stretch in stretches(starts) {
        let buckets: Vec<usize> = stretch.collect();
        for period in buckets.split(|n| marks[*n] == Mark::Outside) {
            let (Some(first), Some(last)) = (period.first(), period.last()) else { continue };
            let breaks = period.iter().filter(|n| marks[**n] == Mark::Break);
            let mut span = Span {
                times: edges.refine(starts[*first]..starts[*last] + WIDTH),
                breaks: breaks.map(|n| starts[*n]).collect(),
                has_ended: last + 1 < starts.len(),
            };
            if let Some(earlier) = spans.pop_if(|earlier| earlier.times.end >= span.times.start) {
                span.times = earlier.times.start..span.times.end.max(earlier.times.end);
                span.breaks.splice(0..0, earlier.breaks);
            }
            spans.push(span);
        }
    }
    spans
}

/// Describes periods, each with its own duration and times. None if there is no period.
pub(super) fn describe(spans: &[Span], calendar: &Calendar) -> Option<String> {
    let mut periods: Vec<String> = Vec::new();
    for Span { times, breaks, .. } in spans {
        let seconds = times.end - times.start - breaks.len() as i64 * WIDTH;
        let lasted = describe_duration(seconds as f64);
        let from = calendar.time_and_day(times.start as f64);
        let to = calendar.time(times.end as f64);
        periods.push(match breaks.len() {
            0 => format!("for {lasted} from {from} to {to}"),
            _ => format!("with breaks, for {lasted} in all, between {from} and {to}"),
        });
    }
    shorten(&mut periods, LISTED_MAX, |more| format!("in {more} later periods"));
    (!periods.is_empty()).then(|| periods.join(", and "))
}
