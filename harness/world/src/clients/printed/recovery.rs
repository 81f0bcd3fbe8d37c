//! Detects writes that stopped succeeding and never recovered.

use std::time::Duration;

use harness_scenario::outcome::history::{Ending, History, Operation};

use super::{Context, WRITES};

/// Failures for a shorter time count only if no write has succeeded since the last fault. A client's last write is
/// often cut off by the end of the run.
const STALL_MIN: Duration = Duration::from_secs(5);

/// Describes the unsuccessful writes at the end of a history.
pub(super) fn stalled_writes(all: &History, context: &Context) -> Option<String> {
    // A `cas` also fails in a healthy system.
    let is_write = |it: &&Operation| match all.text(it.f) {
        "cas" => it.ending() != Ending::Fail,
        f => WRITES.contains(&f),
    };
    let writes = || all.operations.iter().rev().filter(is_write);
    let end =
        |it: &Operation| it.end.map_or(context.stopped, |end| Duration::from_nanos(end.at.nanos));
    let last_success = writes().filter(|it| it.ending() == Ending::Ok).map(end).max();
    let attempts = Vec::from_iter(writes().take_while(|it| it.ending() != Ending::Ok));
    let from = Duration::from_nanos(attempts.last()?.called.nanos);
    let from = from.max(last_success.unwrap_or_default());
    let until = attempts.iter().copied().map(end).max()?;
    let clock = |at: Duration| all.clock_time(context.calendar, at.as_secs_f64());
    let fault = match context.last_fault {
        // The clients did not try again, so nothing is known.
        Some(fault) if until <= fault => return None,
        fault if last_success >= fault && until < from + STALL_MIN => return None,
        Some(fault) => format!(" The last fault ended at {}.", clock(fault)),
        None => String::new(),
    };
    let since = last_success.map_or_default(|at| format!(" since {}", clock(at)));
    Some(format!(
        "no write has succeeded{since} (attempts until {}: {}).{fault}",
        clock(until),
        attempts.len()
    ))
}
