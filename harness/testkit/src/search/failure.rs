//! The failure of a test, for callers that need more than its text.

use std::fmt;

use super::{FailedRun, report};

/// A run that violates a check. [`Test::run`](super::Test::run) returns it, and it prints the whole report.
pub struct Failure {
    run: Box<FailedRun>,
    /// The name of the test, for the command that replays the run.
    test: String,
}

impl Failure {
    /// Describes a failing run of the test on this thread.
    pub(crate) fn new(run: Box<FailedRun>) -> Self {
        Failure { run, test: std::thread::current().name().unwrap_or_default().to_owned() }
    }

    /// Returns the violation in one sentence.
    pub fn title(&self) -> &str {
        self.run.outcome.violation.as_ref().map_or("", |violation| &violation.title)
    }

    /// Returns the observations that show the violation, for example the objects that differ.
    pub fn details(&self) -> &[String] {
        self.run.outcome.violation.as_ref().map_or(&[], |violation| &violation.details)
    }

    /// Returns the fewest faults, as [`Test::replay`](super::Test::replay) takes them. The text is empty if the
    /// run without faults fails.
    pub fn schedule(&self) -> String {
        self.run.schedule.to_string()
    }

    /// Returns the names of these faults, for example `kill`.
    pub fn faults(&self) -> Vec<&'static str> {
        self.run.schedule.0.iter().map(|injection| injection.fault.name()).collect()
    }

    /// Returns the number of runs up to this one, including those without faults.
    pub fn runs(&self) -> usize {
        self.run.runs
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&report::describe_failure(&self.run, &self.test))
    }
}

/// The report, because `unwrap` and a test that returns a `Result` print this form.
impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Failure {}
