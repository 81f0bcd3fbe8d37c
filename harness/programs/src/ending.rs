//! How a program has ended. What that means for a test is up to its owner.

use std::time::Duration;

use harness_vtime::Exit;

use crate::crashes::{Crash, Panic};
use crate::log::{Line, Log};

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

    /// Returns its exit, with that line.
    pub fn describe(&self) -> String {
        let line = self.error_line().map_or_default(|line| format!(": {line}"));
        format!("{}{line}", self.exit)
    }
}
