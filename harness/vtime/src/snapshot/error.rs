//! Why programs cannot be copied, and the limit on each wait for one of their threads.

use std::time::Duration;
use std::{fmt, io};

use syscalls::x86_64::Sysno;

use crate::clock::real_time;
use crate::kernel::{Stop, Tracee, await_stop};

/// The real time for one step of a thread. Even the fork of a large process on a busy machine needs far less.
const STEP_LIMIT: Duration = Duration::from_secs(30);
/// The real time after which we look for a stop whose signal we have missed.
pub(crate) const PATIENCE: Duration = Duration::from_millis(5);

pub(crate) type Result<T> = std::result::Result<T, SnapshotError>;

/// The reason why a [`Snapshot`](crate::Snapshot) cannot be taken or used. It prints one sentence.
#[derive(Debug)]
pub struct SnapshotError {
    /// Such as "postgres on db".
    subject: Option<String>,
    pub(crate) cause: Cause,
}

#[derive(Debug)]
pub(crate) enum Cause {
    /// The subject has or does something that a copy would lack. The text is the rest of that sentence.
    Refused(String),
    /// A call that we had one of its threads make has failed.
    Call(Sysno, io::Error),
    /// One of our own calls has failed.
    System(io::Error),
    Killed,
    /// A thread has not reached its next stop in time.
    Stuck,
}

impl<E: Into<io::Error>> From<E> for SnapshotError {
    fn from(error: E) -> Self {
        SnapshotError::new(Cause::System(error.into()))
    }
}

impl SnapshotError {
    pub(crate) fn new(cause: Cause) -> Self {
        SnapshotError { subject: None, cause }
    }
}

impl fmt::Display for SnapshotError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subject = self.subject.as_deref().unwrap_or("a program");
        match &self.cause {
            Cause::Refused(reason) => write!(f, "{subject} {reason}"),
            Cause::Call(call, error) => {
                write!(f, "{subject} cannot be copied, because `{call}` fails: {error}")
            }
            Cause::System(error) => write!(f, "{subject} cannot be copied: {error}"),
            Cause::Killed => write!(f, "{subject} was killed during a copy"),
            Cause::Stuck => write!(f, "{subject} has a thread that did not respond during a copy"),
        }
    }
}

/// Returns the error for something that cannot be copied. [`about`] adds the subject of the sentence.
pub(crate) fn refuse<T>(reason: impl Into<String>) -> Result<T> {
    Err(SnapshotError::new(Cause::Refused(reason.into())))
}

pub(crate) fn killed() -> SnapshotError {
    SnapshotError::new(Cause::Killed)
}

pub(crate) fn about<T>(subject: &str, result: Result<T>) -> Result<T> {
    result.map_err(|error| SnapshotError { subject: Some(subject.to_owned()), ..error })
}

/// The end of the real time for one step.
#[derive(Clone, Copy)]
pub(crate) struct Deadline(Duration);

impl Deadline {
    pub fn of_step() -> Self {
        Deadline(real_time() + STEP_LIMIT)
    }

    pub fn check(self) -> Result<()> {
        if real_time() < self.0 { Ok(()) } else { Err(SnapshotError::new(Cause::Stuck)) }
    }

    /// Waits for the next stop of a thread that has to stay alive.
    pub fn stop_of(self, tracee: Tracee) -> Result<Stop> {
        loop {
            self.check()?;
            match tracee.poll() {
                Some(Stop::Ended(_)) => return Err(killed()),
                Some(stop) => return Ok(stop),
                None => await_stop(PATIENCE),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn refusal_and_failure_have_their_subject() {
        let failed: Result<()> = Err(io::Error::other("no room").into());
        let errors = [refuse("uses AIO"), about("db", refuse("uses AIO")), about("db", failed)];
        assert_eq!(
            errors.map(|result| result.unwrap_err().to_string()),
            ["a program uses AIO", "db uses AIO", "db cannot be copied: no room"]
        );
    }

    #[test]
    #[expect(clippy::zombie_processes, reason = "the wait reaps it")]
    fn wait_ends_if_a_thread_never_stops_or_is_killed() {
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        let tracee = Tracee(child.id() as i32);
        let soon = Deadline(real_time() + 2 * PATIENCE);
        assert_matches!(soon.stop_of(tracee).unwrap_err().cause, Cause::Stuck);
        child.kill().unwrap();
        assert_matches!(Deadline::of_step().stop_of(tracee).unwrap_err().cause, Cause::Killed);
    }
}
