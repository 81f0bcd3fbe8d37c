//! Errors of the command line and their exit codes.

use harness_explore::workers::Failure;
use harness_scenario::{FindError, RunError, SettingsError};

/// Wrong usage (exit status 2) or a failure (1).
#[derive(Debug)]
pub enum CliError {
    /// An error of the argument parser, or a request for help.
    Arguments(Box<clap::Error>),
    /// An invalid or missing scenario.
    Scenario(Box<FindError>),
    /// An invalid value of `--set` or `--program`.
    Setting(Box<SettingsError>),
    /// Settings that are valid one by one, but not together. `origin` names their source.
    Combination { origin: String, why: String },
    /// Wrong usage.
    Usage(String),
    /// A failure.
    Failed(String),
}

/// A rejected question is wrong usage, and lost workers are not.
impl From<Failure> for CliError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Rejected(text) | Failure::CannotRun(text) => CliError::Usage(text),
            Failure::Lost(text) => CliError::Failed(text),
        }
    }
}

impl From<RunError> for CliError {
    fn from(error: RunError) -> Self {
        match error {
            RunError::CannotRun(_) => CliError::Usage(error.to_string()),
            RunError::Failed(text) => CliError::Failed(text),
        }
    }
}

/// The error of an analysis.
impl From<String> for CliError {
    fn from(text: String) -> Self {
        CliError::Failed(text)
    }
}

impl CliError {
    /// Returns the exit status.
    pub fn code(&self) -> u8 {
        match self {
            CliError::Arguments(error) => u8::try_from(error.exit_code()).unwrap_or(2),
            CliError::Scenario(_)
            | CliError::Setting(_)
            | CliError::Combination { .. }
            | CliError::Usage(_) => 2,
            CliError::Failed(_) => 1,
        }
    }

    /// Prints the error as one message.
    pub fn print(&self) {
        match self {
            CliError::Arguments(help) if !help.use_stderr() => {
                super::output::finish_write(help.print())
            }
            CliError::Arguments(error) => {
                let _ = error.print();
            }
            CliError::Scenario(error) => match &**error {
                FindError::Wrong(wrong) => super::output::print_message(&wrong.render()),
                other => super::output::print_labelled("error", &other.to_string()),
            },
            _ => super::output::print_labelled("error", &self.text()),
        }
    }

    /// Returns the message as text.
    pub fn text(&self) -> String {
        match self {
            CliError::Arguments(error) => error.to_string(),
            CliError::Scenario(error) => error.to_string(),
            CliError::Setting(error) => error.to_string(),
            CliError::Combination { origin, why } => format!("{origin}: {why}"),
            CliError::Usage(text) | CliError::Failed(text) => text.clone(),
        }
    }
}

impl From<clap::Error> for CliError {
    fn from(error: clap::Error) -> Self {
        CliError::Arguments(Box::new(error))
    }
}

impl From<FindError> for CliError {
    fn from(error: FindError) -> Self {
        CliError::Scenario(Box::new(error))
    }
}
