//! What can happen to a program without showing in its exit status.

use std::path::PathBuf;

/// Something that a program has done or suffered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Incident {
    /// A thread of a Rust program has panicked, and its hook has returned or has ended the process.
    Panic {
        /// Whether it is the first thread of the first process.
        is_in_main_thread: bool,
    },
    /// A Rust program without symbols has started. It causes no [`Incident::Panic`].
    Stripped,
    /// The processor has ended a process, for example with `SIGSEGV`, and the program's exit does not show that.
    Crash {
        /// The signal.
        signal: i32,
        /// Whether it is the first process, whose runtime has turned the signal into an exit status.
        is_first: bool,
    },
    /// The end of the first process has killed another one, which did not wait for the end of its input.
    Orphan,
    /// A process has sent a signal to itself or to the first process, as it does with a PID from another container.
    OwnSignal {
        /// The name of the sender.
        program: String,
    },
    /// A failed sync has dropped the unsynced writes to this file.
    DroppedWrites(PathBuf),
    /// A process has opened the file of this time zone, such as `Europe/Berlin`.
    Zone(String),
    /// Lines of its output were too long or too many.
    LostLines,
    /// The [kept](crate::Launch::keep_output) bytes of its output were too many.
    LostBytes,
}
