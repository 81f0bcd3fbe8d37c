//! The timeline of a run: requests, events, exits and the program's own log.
//!
//! The short form selects what leads from the faults to the violation: the entries of the objects that are wrong,
//! failed requests, and then whatever the program did not do routinely.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::time::Duration;

use super::RunResult;
use super::history::Entry;

/// The number of requests and events of a short timeline, apart from the neighbours of faults.
const ENTRIES_MAX: usize = 36;
/// The number of entries before and after a fault that are always shown.
const NEIGHBOURS: usize = 4;
/// The number of equal entries at the beginning, and at the end, of those that a short timeline shows.
const REPEATS: usize = 2;
/// The number of log lines, and of exits, at each end of those that a short timeline shows.
const LOG_LINES: usize = 15;
const EXITS: usize = 2;
/// The number of characters at each end of a log line that a short timeline shows.
const LOG_ENDS: usize = 120;
/// The time before an entry from which log lines belong to it.
const LOG_LEAD: Duration = Duration::from_millis(100);

/// Returns the timeline of a run.
pub(crate) fn describe(outcome: &RunResult, is_short: bool) -> String {
    let history = &outcome.history;
    let shown = if is_short { select(outcome) } else { (0..history.len()).collect() };
    let mut lines: Vec<(Duration, String)> = Vec::new();
    let mut next = 0;
    for index in shown.iter().copied().chain([history.len()]) {
        if index > next {
            lines.push((history[next].at, format!("… {} more", index - next)));
        }
        lines.extend(history.get(index).map(|entry| (entry.at, line(entry, &outcome.machines))));
        next = index + 1;
    }
    if is_short {
        let log = select_log(outcome, &shown).into_iter().map(|index| &outcome.log[index]);
        lines.extend(log.map(|(at, line)| (*at, abridge(line))));
        lines.extend(ends(&outcome.exits, EXITS).cloned());
    } else {
        lines.extend(outcome.log.iter().chain(&outcome.exits).cloned());
    }
    lines.sort_by_key(|(at, _)| *at);
    lines.iter().fold(String::new(), |mut text, (at, line)| {
        let _ = writeln!(text, "  {:>9.3} s  {line}", at.as_secs_f64());
        text
    })
}

/// Leaves out the middle of a long line. Structured logs have the message first, and the error last.
fn abridge(line: &str) -> String {
    let mut starts = line.char_indices().map(|(at, _)| at);
    match (starts.nth(LOG_ENDS), starts.nth_back(LOG_ENDS)) {
        (Some(head), Some(tail)) => format!("{} … {}", &line[..head], &line[tail..]),
        _ => line.to_owned(),
    }
}

/// Returns the first and the last `count` items.
fn ends<T>(items: &[T], count: usize) -> impl Iterator<Item = &T> {
    let (first, rest) = items.split_at(count.min(items.len()));
    first.iter().chain(&rest[rest.len().saturating_sub(count)..])
}

/// Returns the indices of the entries of a short timeline.
fn select(outcome: &RunResult) -> BTreeSet<usize> {
    let history = &outcome.history;
    let faults: Vec<usize> = (0..history.len()).filter(|it| history[*it].fault.is_some()).collect();
    let first = faults.first().copied().unwrap_or(0);
    let subjects = outcome.violation.as_ref().map_or(&[][..], |violation| &violation.subjects);
    let is_subject = |object: &str| {
        subjects.iter().any(|subject| match subject.split_once('*') {
            Some((prefix, _)) => object.starts_with(prefix),
            None => {
                object.strip_prefix(subject).is_some_and(|it| it.is_empty() || it.starts_with('/'))
            }
        })
    };
    let mut equal: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (index, entry) in history.iter().enumerate() {
        let status = entry.request().map(|request| request.status);
        equal
            .entry((index >= first, entry.sender.process(), entry.name(), status))
            .or_default()
            .push(index);
    }
    let mut ranked = Vec::new();
    for ((is_later, _, _, status), indices) in equal {
        let has_failed = status.is_some_and(|status| status.is_none_or(|status| status >= 400));
        let entry = &history[indices[0]];
        if is_subject(&entry.moment.object) && (is_later || entry.is_accepted_write()) {
            ranked.extend(ends(&indices, REPEATS).map(|index| (0, *index)));
        } else if is_later {
            ranked.extend(
                indices.iter().take(REPEATS).map(|it| (if has_failed { 1 } else { 2 }, *it)),
            );
        }
    }
    ranked.sort_unstable();
    let around = |index: usize| {
        index.saturating_sub(NEIGHBOURS)..(index + NEIGHBOURS + 1).min(history.len())
    };
    // Without a fault, the last entries show what the program was doing.
    let centres = if faults.is_empty() { vec![history.len()] } else { faults };
    let ranked = ranked.into_iter().take(ENTRIES_MAX).map(|(_, index)| index);
    centres.into_iter().flat_map(around).chain(ranked).collect()
}

/// Returns the indices of the log lines of a short timeline: those near its entries, and those before an exit.
fn select_log(outcome: &RunResult, shown: &BTreeSet<usize>) -> BTreeSet<usize> {
    let log = &outcome.log;
    let is_near =
        |at: Duration| shown.iter().any(|it| outcome.history[*it].at.abs_diff(at) <= LOG_LEAD);
    // Go prints a frame of a stack as a function, and then its place.
    let is_place = |index: usize| {
        log.get(index).is_some_and(|(_, line)| line.contains("|  /") && line.contains(".go:"))
    };
    let is_frame = |index: usize| is_place(index) || is_place(index + 1);
    let near: Vec<usize> =
        (0..log.len()).filter(|it| is_near(log[*it].0) && !is_frame(*it)).collect();
    let first_exit = outcome.exits.first().map(|(at, _)| *at);
    let until = first_exit.or(shown.is_empty().then_some(Duration::MAX));
    let before = (0..log.len()).rev().filter(|it| until.is_some_and(|until| log[*it].0 <= until));
    ends(&near, LOG_LINES).copied().chain(before.take(LOG_LINES)).collect()
}

fn line(entry: &Entry, machines: &[String]) -> String {
    let mut text = match entry.request().map(|request| request.status) {
        None => format!("event {}", entry.moment),
        Some(Some(status)) => format!("{} → {status}", entry.moment),
        Some(None) => format!("{} → no answer", entry.moment),
    };
    if entry.sender.replica > 0 {
        text = format!("{}: {text}", machines[entry.sender.replica]);
    }
    if let Some(fault) = entry.fault {
        let _ = write!(text, "  ← {}", fault.name());
        if !entry.has_effect {
            text += " (no effect)";
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::search::{History, Kind, Request, Sender, Violation};

    #[test]
    fn short_timeline_has_the_late_requests_that_lead_to_the_difference() {
        let mut history = History::new(&"kill@PUT leases/d/l#3".parse().expect("a schedule"));
        for second in 0..500 {
            let (object, status) = match second {
                200 => ("secrets/d/s", 409),
                400 => ("pods/d/wrong/status", 200),
                _ => ("leases/d/l", 200),
            };
            let request = Request { is_write: true, status: Some(status), ..Request::default() };
            history.add(
                Duration::from_secs(second),
                Sender::default(),
                "PUT",
                object,
                Kind::Request(request),
            );
        }
        let subjects = vec!["pods/d/wrong".to_owned()];
        let log = [(200, "it conflicts"), (300, "routine")];
        let outcome = RunResult {
            history: history.entries,
            violation: Some(Violation { subjects, ..Violation::new("check", "title", Vec::new()) }),
            log: log.map(|(at, line)| (Duration::from_secs(at), line.to_owned())).into(),
            ..RunResult::default()
        };
        let text = describe(&outcome, true);
        for part in ["#3 → 200  ← kill", "secrets/d/s → 409", "pods/d/wrong/status", "it conflicts"]
        {
            assert!(text.contains(part), "{text}");
        }
        assert!(text.lines().count() < 15 && !text.contains("routine"), "{text}");
        assert_eq!(describe(&outcome, false).lines().count(), 502);
    }
}
