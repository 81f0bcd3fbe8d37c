//! The timeline of a test of programs.
//!
//! Unlike an operator, a program need not repeat the baseline's writes, so a report shows only the failing run.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::text::counted;

/// The number of log lines in a report.
const LOGS_MAX: usize = 10;

/// Decides whether a report includes a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// Background traffic, such as a lease renewal. Only the full timeline has it.
    Detail,
    Log,
    Call,
    Write,
    /// A stale write, or the read or write that makes it stale.
    Conflict,
    /// An exit, a panic or a lease that was not renewed.
    Problem,
    /// The start or the end of a fault.
    Fault,
}

#[derive(Clone, Debug)]
pub(crate) struct Line {
    pub at: Duration,
    pub role: Role,
    pub text: String,
}

impl Line {
    fn render(&self) -> String {
        format!("  {:>9.3} s  {}\n", self.at.as_secs_f64(), self.text)
    }
}

/// What happened in a run.
#[derive(Default)]
pub(crate) struct Trace {
    /// Sorted by time.
    pub lines: Vec<Line>,
    /// A sentence for each fault.
    pub faults: Vec<String>,
}

/// The parts of a [`Trace`] that a report shows.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Excerpt {
    pub faults: Vec<String>,
    pub timeline: String,
    pub logs: String,
}

impl Trace {
    /// Returns all lines.
    pub fn describe(&self) -> String {
        self.lines.iter().map(Line::render).collect()
    }

    pub fn excerpt(&self) -> Excerpt {
        let lines = self.lines.iter().filter(|it| it.role != Role::Detail);
        let (logs, lines): (Vec<_>, Vec<_>) = lines.partition(|it| it.role == Role::Log);
        let (mut timeline, mut next) = (String::new(), 0);
        for index in select(&lines) {
            match index - next {
                0 => {}
                1 => timeline += &lines[next].render(),
                gap => _ = writeln!(timeline, "{:15}… {}", "", counted(gap, "line")),
            }
            timeline += &lines[index].render();
            next = index + 1;
        }
        let logs = logs[logs.len().saturating_sub(LOGS_MAX)..].iter().map(|it| it.render());
        Excerpt { faults: self.faults.clone(), timeline, logs: logs.collect() }
    }
}

/// Returns the indices of the lines around the faults, of the first problems, and of the end of the run.
fn select(lines: &[&Line]) -> BTreeSet<usize> {
    let with = |role, from| (from..lines.len()).filter(move |it: &usize| lines[*it].role == role);
    let mut shown = BTreeSet::from_iter(lines.len().saturating_sub(4)..lines.len());
    for fault in with(Role::Fault, 0) {
        shown.extend(fault.saturating_sub(1)..lines.len().min(fault + 3));
        shown.extend(with(Role::Write, fault).take(2));
        shown.extend(with(Role::Problem, fault).take(2));
    }
    shown.extend(with(Role::Conflict, 0).rev().take(6));
    shown.extend(with(Role::Problem, 0).take(1));
    shown.extend(with(Role::Write, 0).rev().take(2));
    shown
}

#[test]
fn excerpt_of_a_long_run_keeps_the_fault_the_conflict_and_the_last_logs() {
    let role = |second| match second {
        100 => Role::Fault,
        300 => Role::Conflict,
        900.. => Role::Log,
        _ => Role::Call,
    };
    let line = |it| Line { at: Duration::from_secs(it), role: role(it), text: format!("<{it}>") };
    let excerpt = Trace { lines: (0..1000).map(line).collect(), faults: Vec::new() }.excerpt();
    for part in ["… 99 lines", "<100>", "<300>", "<899>"] {
        assert!(excerpt.timeline.contains(part), "{part}: {}", excerpt.timeline);
    }
    assert_eq!(excerpt.timeline.lines().count(), 12);
    assert_eq!(excerpt.logs.lines().count(), LOGS_MAX);
    assert!(excerpt.logs.ends_with("<999>\n"));
}
