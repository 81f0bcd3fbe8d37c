//! What the tested programs leave behind besides their requests: log lines, exits and crashes.

use std::time::Duration;

use harness_programs::Crash;

/// A line of a program's log.
#[derive(Clone, Debug)]
pub(crate) struct OutputLine {
    pub at: Duration,
    /// `None` for a remark about the log itself.
    pub program: Option<String>,
    pub text: String,
}

impl OutputLine {
    pub fn new(at: Duration, program: &str, text: impl Into<String>) -> Self {
        OutputLine { at, program: Some(program.to_owned()), text: text.into() }
    }

    /// Returns the line as a timeline shows it.
    pub fn describe(&self) -> String {
        self.describe_as(&self.text)
    }

    /// As [`OutputLine::describe`], with a summary in place of the text.
    pub fn describe_as(&self, summary: &str) -> String {
        match &self.program {
            Some(program) => format!("{program} | {summary}"),
            None => summary.to_owned(),
        }
    }
}

/// A crash of a real program.
#[derive(Clone)]
pub(crate) struct ProgramCrash {
    pub at: Duration,
    /// The executable or the image, which has the same name in every run.
    pub program: String,
    /// Whether its first process has gone on.
    pub is_of_worker: bool,
    pub crash: Crash,
}

/// An exit that no fault caused, or the panic of a task.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ProgramExit {
    pub at: Duration,
    /// The line for the timeline.
    pub text: String,
    /// The machine or container whose process ended; `None` if only a task did.
    pub process: Option<String>,
    pub is_panic: bool,
    /// The program's error or panic message, if it has one.
    pub message: Option<String>,
}

impl ProgramExit {
    pub fn ended(at: Duration, process: &str, message: Option<String>) -> Self {
        let text = match &message {
            Some(message) => format!("{process} ended: {message}"),
            None => format!("{process} ended"),
        };
        ProgramExit { at, text, process: Some(process.to_owned()), is_panic: false, message }
    }

    pub fn panicked(at: Duration, process: &str, message: String) -> Self {
        let text = format!("{process} panicked: {message}");
        ProgramExit { text, is_panic: true, ..Self::ended(at, process, Some(message)) }
    }

    pub fn task_panicked(at: Duration, text: String) -> Self {
        ProgramExit { at, message: Some(text.clone()), text, process: None, is_panic: true }
    }
}
