//! The failure of a test, for callers that need more than its text.

use std::fmt::{self, Write};

use super::{FailedRun, Remedy, timeline};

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

    /// Returns the number of runs up to this one, of which those without faults count as two.
    pub fn runs(&self) -> usize {
        self.run.runs
    }

    /// Returns the name of the violated check: that of a general check, or the name that the test gave to its own.
    /// It is `workload` or `install` if these failed, and `host` if the program cannot run in the simulator.
    pub fn check(&self) -> &str {
        self.run.outcome.violation.as_ref().map_or("", |violation| &violation.check)
    }

    /// Returns the settings that together accept this run. There are none for the test's own checks.
    pub fn remedies(&self) -> &[Remedy] {
        self.run.outcome.violation.as_ref().map_or(&[], |violation| &violation.remedies)
    }

    /// Returns `false` if a second run of the schedule had other requests.
    pub fn is_repeatable(&self) -> bool {
        self.run.is_repeatable
    }

    /// Returns the requests and events of the run. If `is_short`, only those that lead to the violation.
    pub fn timeline(&self, is_short: bool) -> String {
        timeline::describe(&self.run.outcome, is_short)
    }

    /// Returns the report with another command that replays the run, and another wording of the remedies.
    pub fn report(&self, replay_command: &str, remedy: impl Fn(&Remedy) -> String) -> String {
        let FailedRun { schedule, runs, .. } = &*self.run;
        let mut text = format!("{}\n\n", self.title());
        for detail in self.details() {
            let _ = writeln!(text, "  {detail}");
        }
        if schedule.0.is_empty() {
            let _ = writeln!(text, "\nno fault was injected");
        } else {
            let _ = writeln!(text, "\nfaults (fewest: {}, found in run {runs})", schedule.0.len());
            for injection in &schedule.0 {
                let _ = writeln!(text, "  {}", injection.describe());
            }
        }
        let replay = match self.is_repeatable() {
            true => "replay with all requests",
            false => "two runs of this schedule differ, so this command may give another result",
        };
        let timeline = self.timeline(true);
        let heading = if timeline.is_empty() { "" } else { "\ntimeline\n" };
        let _ = writeln!(text, "{heading}{timeline}\n{replay}\n  {replay_command}");
        if !self.remedies().is_empty() {
            let words: Vec<_> = self.remedies().iter().map(remedy).collect();
            // Calls of methods form a chain, and flags a list.
            let separator = if words[0].starts_with('.') { "" } else { " " };
            let _ =
                writeln!(text, "\nif this is correct, accept it with\n  {}", words.join(separator));
        }
        text
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The path of a request can contain a quote.
        let (schedule, test) = (self.schedule().replace('\'', r"'\''"), &self.test);
        let command =
            format!("ANATOMY_SCHEDULE='{schedule}' cargo test {test} -- --exact --nocapture");
        f.write_str(&self.report(&command, Remedy::to_string))
    }
}

/// The report, because `unwrap` and a test that returns a `Result` print this form.
impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Failure {}
