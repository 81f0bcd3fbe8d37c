//! Ends a launcher when this process ends.
//!
//! A worker ends when its output has no reader. A launcher may not have started its worker yet, or may itself be that
//! reader, as `ssh` is. It gets SIGTERM and not SIGKILL, so that it can cancel its job.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

/// Waits for the end of its input, and then signals the process `$0` and its descendants. A stopped process cannot
/// start a child that would be missed.
const SCRIPT: &str = r#"end() {
    kill -s STOP "$1" || return
    for child in $(cat /proc/"$1"/task/*/children); do end "$child"; done
    kill -s TERM "$1"; kill -s CONT "$1"
}
read -r _; end "$0""#;

/// A process that ends a child of this process and the child's descendants, if this process dies.
///
/// Dropping it leaves the child alone.
pub struct Guard(Child);

impl Guard {
    /// Guards `child`.
    ///
    /// # Errors
    /// `sh` cannot be started.
    pub fn of(child: &Child) -> io::Result<Self> {
        let mut shell = Command::new("sh");
        // Signals for our group must not end it first.
        shell.args(["-c", SCRIPT, &child.id().to_string()]).process_group(0);
        shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().map(Guard)
    }

    /// Signals the child and its descendants now.
    pub(super) fn signal(mut self) {
        // This closes its input.
        let _ = self.0.wait();
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}
