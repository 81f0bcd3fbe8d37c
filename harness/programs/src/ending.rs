//! How a program has ended. What that means for a test is up to its owner.

use std::time::Duration;

use harness_vtime::Exit;

use crate::crashes::{Crash, Panic};
use crate::log::{Line, Log};

/// What test runners print in the line that names a failed test, and then what other commands print about a failure.
const FAILURE_MARKS: [&[&str]; 3] = [
    &["FAILED ", "FAIL: ", "ERROR: test", "not ok ", "✖ ", "✕ ", "✗ ", "● ", " FAIL ", "Failure:"],
    // pytest, also for an error in a fixture.
    &["E   "],
    &["Assert", "assert", "FAIL", "Error", "expected"],
];
const QUOTED_TEST_LINES: usize = 25;
const LINE_MAX: usize = 200;

/// The end of a program's first process.
#[derive(Clone, Debug)]
pub struct Ending {
    /// How it would have ended if it had not been process 1; see [`harness_vtime::Child::intended_exit`].
    pub exit: Exit,
    /// The exit code that a container runtime reports for it.
    pub code: i32,
    /// Whether it was told to stop, or was a command whose container has ended.
    pub is_asked: bool,
    /// The virtual time of its start.
    pub began: Duration,
    /// Set if no correct program ends like this.
    pub crash: Option<Crash>,
    /// The panic after which it has exited with an error. That is how `unwrap` gives up, so it is no crash.
    pub panic: Option<Panic>,
    /// Whether its end has killed another of its processes.
    pub has_orphans: bool,
    /// Its last lines.
    pub log: Log,
}

impl Ending {
    /// Returns whether it has exited with status 0, and not to hide a panic.
    pub fn is_success(&self) -> bool {
        self.exit == Exit::Status(0) && self.crash.is_none()
    }

    /// Returns whether it has a status with which `sh` says that it cannot execute or find a program.
    pub fn has_not_started(&self) -> bool {
        matches!(self.exit, Exit::Status(126 | 127))
    }

    /// Returns the line that best explains the exit.
    pub fn error_line(&self) -> Option<String> {
        self.log.cause().or(self.log.lines().next_back()).map(Line::message)
    }

    /// Describes the failure of a test runner called `name`. The first line tells it from other failures.
    pub fn describe_failed_tests(&self, name: &str) -> String {
        let lines = Vec::from_iter(
            self.log.lines().map(|line| line.text.trim_end()).filter(|it| !it.is_empty()),
        );
        let find = |marks: &[&str]| {
            lines.iter().position(|line| marks.iter().any(|mark| line.contains(mark)))
        };
        let marked = FAILURE_MARKS.iter().find_map(|marks| find(marks));
        let first = lines.len().saturating_sub(QUOTED_TEST_LINES);
        let first = marked.map_or(first, |marked| marked.min(first));
        let quoted = String::from_iter(
            lines
                .iter()
                .skip(first)
                .take(QUOTED_TEST_LINES)
                .map(|it| format!("\n  {}", shorten(it))),
        );
        match marked.map(|index| &lines[index]).or(lines.last()) {
            Some(title) => format!(
                "{}\n{name} has ended with {}, after printing:{quoted}",
                shorten(title.trim()),
                self.exit
            ),
            None => format!("{name} has ended with {}", self.exit),
        }
    }

    /// Returns the lines that name further failed tests, in the same way as that first line.
    pub fn further_failed_tests(&self) -> Vec<String> {
        let mut lines = self.log.lines().map(|line| &line.text);
        let mark =
            lines.find_map(|line| FAILURE_MARKS[0].iter().find(|mark| line.contains(**mark)));
        let further = lines.filter(|line| mark.is_some_and(|mark| line.contains(mark)));
        further.map(|line| shorten(line.trim())).collect()
    }

    /// Returns its exit, with that line.
    pub fn describe(&self) -> String {
        let line = self.error_line().map_or_default(|line| format!(": {line}"));
        format!("{}{line}", self.exit)
    }
}

/// The ellipsis shows that the line can end inside a secret.
fn shorten(line: &str) -> String {
    line.char_indices()
        .nth(LINE_MAX)
        .map_or(line.to_owned(), |(end, _)| format!("{}…", &line[..end]))
}
