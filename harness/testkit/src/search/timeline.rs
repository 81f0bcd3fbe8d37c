//! Texts for a failing run and for a search without failures.

use std::fmt::Write;
use std::time::Duration;

use super::history::{Entry, Kind, Request};
use super::{FailedRun, RunResult, Summary};

/// The number of requests and events before and after a fault that a report shows.
const CONTEXT: usize = 4;
/// The number of last requests and events that the report of a run without faults shows.
const LATEST: usize = 20;
/// The number of requests without a fault that a summary lists.
const UNREACHED_MAX: usize = 8;

/// Describes a failing run. `test` is the name of the test.
pub(crate) fn describe_failure(failure: &FailedRun, test: &str) -> String {
    let FailedRun { schedule, outcome, runs } = failure;
    let mut text = String::new();
    let title = outcome.violation.as_ref().map_or("", |violation| &violation.title);
    let _ = writeln!(text, "{title}\n");
    for detail in outcome.violation.iter().flat_map(|violation| &violation.details) {
        let _ = writeln!(text, "  {detail}");
    }
    if schedule.0.is_empty() {
        let _ = writeln!(text, "\nno fault was injected");
    } else {
        let count = schedule.0.len();
        let _ = writeln!(text, "\nfaults (fewest: {count}, found in run {runs})");
        for injection in &schedule.0 {
            let _ = writeln!(text, "  {}", injection.describe());
        }
    }
    let _ = writeln!(text, "\ntimeline");
    text += &timeline(outcome, true);
    let _ = writeln!(text, "\nreplay with all requests");
    // The path of a request can contain a quote.
    let schedule = schedule.to_string().replace('\'', r"'\''");
    let _ =
        writeln!(text, "  ANATOMY_SCHEDULE='{schedule}' cargo test {test} -- --exact --nocapture");
    text
}

/// Returns the requests of the program. If `is_short`, it leaves out those far from the faults.
pub(crate) fn timeline(outcome: &RunResult, is_short: bool) -> String {
    let history = &outcome.history;
    let faults: Vec<usize> =
        (0..history.len()).filter(|index| history[*index].fault.is_some()).collect();
    let is_shown = |index: usize| {
        let is_near = |fault: &usize| fault.abs_diff(index) <= CONTEXT;
        let is_latest = faults.is_empty() && index + LATEST >= history.len();
        !is_short || is_latest || faults.iter().any(is_near)
    };
    let mut lines: Vec<(Duration, String)> = Vec::new();
    let mut skipped = 0;
    for (index, entry) in history.iter().enumerate() {
        if is_shown(index) {
            if skipped > 0 {
                lines.push((entry.at, format!("… {skipped} more")));
                skipped = 0;
            }
            lines.push((entry.at, describe(entry, &outcome.machines)));
        } else {
            skipped += 1;
        }
    }
    if skipped > 0 {
        lines.push((outcome.simulated, format!("… {skipped} more")));
    }
    lines.extend(outcome.exits.iter().cloned());
    lines.sort_by_key(|(at, _)| *at);
    lines.iter().fold(String::new(), |mut text, (at, line)| {
        let _ = writeln!(text, "  {:>9.3} s  {line}", at.as_secs_f64());
        text
    })
}

fn describe(entry: &Entry, machines: &[String]) -> String {
    let mut text = match &entry.kind {
        Kind::Event => format!("event {}", entry.moment),
        Kind::Request(Request { status: Some(status), .. }) => {
            format!("{} → {status}", entry.moment)
        }
        Kind::Request(_) => format!("{} → no answer", entry.moment),
    };
    if entry.sender.replica > 0 {
        text = format!("{}: {text}", machines[entry.sender.replica]);
    }
    if let Some(fault) = entry.fault {
        let _ = write!(text, "  ← {}", fault.name());
    }
    text
}

/// Describes a search without failures.
pub(crate) fn describe_summary(summary: &Summary, took: Duration) -> String {
    let Summary { single, possible, pairs, moments, missed, rejected, random, simulated, .. } =
        summary;
    let hours = simulated.as_secs_f64() / 3600.0;
    let mut text = format!(
        "no violation in {} runs: one fault in {single}, two in {pairs}, at {moments} moments\n\
         {hours:.1} simulated hours in {:.1} s\n",
        single + pairs + 1,
        took.as_secs_f64(),
    );
    if single < possible {
        let _ = writeln!(text, "{single} of {possible} possible runs with one fault were executed");
    }
    if !random.is_empty() {
        let _ =
            writeln!(text, "not compared, because the values are random: {}", random.join(", "));
    }
    if let Some(request) = rejected {
        let _ = writeln!(text, "warning: without faults, the apiserver rejects {request}");
    }
    if *missed > 0 {
        let _ =
            writeln!(text, "in {missed} runs, a fault was not injected: its moment did not occur");
    }
    let unreached: Vec<_> = summary.requests.iter().filter(|(_, reached)| !**reached).collect();
    let _ = match unreached.len() {
        0 => writeln!(text, "faults reached all {} requests", summary.requests.len()),
        count => writeln!(text, "no fault reached {count} of {} requests:", summary.requests.len()),
    };
    for (request, _) in unreached.iter().take(UNREACHED_MAX) {
        let _ = writeln!(text, "  {request}");
    }
    if unreached.len() > UNREACHED_MAX {
        let _ = writeln!(text, "  … {} more", unreached.len() - UNREACHED_MAX);
    }
    text
}
