//! How a process ended.

use std::fmt;

/// The signals from 1 on, as Linux numbers them on x86-64.
const NAMES: &str = "HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CONT STOP TSTP \
                     TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS";

/// Returns the name of a standard signal, without `SIG`.
pub fn signal_name(number: i32) -> Option<&'static str> {
    NAMES.split(' ').nth(usize::try_from(number).ok()?.checked_sub(1)?)
}

/// The end of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// It has exited with this status.
    Status(i32),
    /// This signal has killed it.
    Signal(i32),
}

impl Exit {
    /// Returns the status that a shell reports for it.
    pub fn code(self) -> i32 {
        match self {
            Exit::Status(status) => status,
            Exit::Signal(signal) => 128 + signal,
        }
    }

    /// Returns whether it is one of the signals with which the processor ends a program.
    pub fn is_crash(self) -> bool {
        use libc::{SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGTRAP};
        matches!(self, Exit::Signal(SIGSEGV | SIGBUS | SIGILL | SIGFPE | SIGTRAP))
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Exit::Status(status) => write!(f, "exit status {status}"),
            Exit::Signal(libc::SIGSYS) => f.write_str("signal SIGSYS: is it built for x86-64?"),
            Exit::Signal(signal) => match signal_name(*signal) {
                Some(name) => write!(f, "signal {signal} (SIG{name})"),
                None => write!(f, "signal {signal}"),
            },
        }
    }
}

#[test]
fn standard_signal_is_shown_with_its_name() {
    let texts = [1, 7, 30, 40, 0].map(|it| Exit::Signal(it).to_string());
    assert_eq!(
        texts,
        ["signal 1 (SIGHUP)", "signal 7 (SIGBUS)", "signal 30 (SIGPWR)", "signal 40", "signal 0"]
    );
}
