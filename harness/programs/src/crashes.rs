//! Decides what counts as a crash, for every kind of test.
//!
//! | event | result |
//! |---|---|
//! | the processor or `abort` ends the first process | [`Ending::crash`](crate::Ending::crash) |
//! | the main thread panics, and the exit status is 0 | the same |
//! | a thread panics, and the program exits with an error | [`Ending::panic`](crate::Ending::panic) |
//! | a thread panics, and the program goes on | [a worker's crash](crate::Owner::worker_crash) |
//! | an uncaught exception ends a thread of Python or Java, other than the first | the same |
//! | the processor ends a subprocess | the same |

use harness_vtime::Exit;

use crate::log::Log;

/// The most lines of a panic's message.
const LINES_MAX: usize = 10;

/// Something that no correct program does, whatever fault it meets.
#[derive(Clone, Debug)]
pub struct Crash {
    /// What has happened.
    pub cause: Cause,
    /// The last lines at that time.
    pub log: Log,
}

/// The kind of a [`Crash`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// This signal has ended the first process.
    Signal(i32),
    /// It has ended another process.
    Subprocess(i32),
    /// A thread of a Rust program has panicked.
    Panic(Panic),
    /// An uncaught exception has ended a thread of a Python or Java program.
    Exception(Panic),
}

/// What a runtime's default hook has printed. Both parts are empty after another hook.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Panic {
    /// Its message.
    pub message: String,
    /// Such as `src/main.rs:2:5`.
    pub location: Option<String>,
}

impl Cause {
    /// Returns a sentence about the program with this name.
    pub fn describe(&self, program: &str) -> String {
        match self {
            Cause::Signal(signal) => format!("{program} has ended with {}", Exit::Signal(*signal)),
            Cause::Subprocess(signal) => {
                format!("a subprocess of {program} has ended with {}", Exit::Signal(*signal))
            }
            Cause::Panic(Panic { message, location: Some(location) }) => {
                format!("{program} panicked: {message} ({location})")
            }
            Cause::Panic(_) => format!("{program} panicked"),
            Cause::Exception(Panic { message, location }) => {
                let place = location.as_ref().map_or_default(|it| format!(" ({it})"));
                format!("{program} has lost a thread to {message}{place}")
            }
        }
    }

    /// Like [`describe`](Self::describe), without what varies between runs and builds. Accepted findings have this text.
    pub fn identify(&self, program: &str) -> String {
        if let Cause::Exception(Panic { message, .. }) = self {
            return format!(
                "{program} has lost a thread to {}",
                message.split(':').next().unwrap_or_default()
            );
        }
        let Cause::Panic(_) = self else { return self.describe(program) };
        let file = self.location().and_then(|location| location.rsplitn(3, ':').last());
        format!("{program} panicked{}", file.map_or_default(|file| format!(" in {file}")))
    }

    /// Returns the source location, if it is known.
    pub fn location(&self) -> Option<&str> {
        match self {
            Cause::Panic(panic) | Cause::Exception(panic) => panic.location.as_deref(),
            Cause::Signal(_) | Cause::Subprocess(_) => None,
        }
    }
}

impl Crash {
    /// Like [`Cause::describe`], with the last lines unless the cause has its own message.
    pub fn describe(&self, program: &str) -> String {
        let printed = self.cause.location().is_none().then(|| self.log.after_printing());
        self.cause.describe(program) + &printed.unwrap_or_default()
    }
}

/// Follows the panics of a program, through its breakpoints and its output.
#[derive(Default)]
pub(crate) struct Panics {
    /// Set between a panic and the decision on it.
    pending: Option<Thread>,
    /// Whether it has run a Rust program whose panics show only in the output.
    is_stripped: bool,
    printed: Printed,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Thread {
    Other,
    Main,
}

/// What a program's end has been, apart from its exit.
pub(crate) enum Verdict {
    Orderly,
    /// It has exited with an error after this panic.
    GaveUp(Panic),
    /// It has succeeded after the panic of a worker.
    Survived(Panic),
    Crashed(Cause),
}

impl Panics {
    pub fn note(&mut self, is_in_main_thread: bool) {
        let thread = if is_in_main_thread { Thread::Main } else { Thread::Other };
        self.pending = self.pending.max(Some(thread));
    }

    pub fn note_stripped(&mut self) {
        self.is_stripped = true;
        self.infer();
    }

    pub fn read(&mut self, line: &str) {
        self.printed.read(line);
        self.infer();
    }

    /// Only its output shows the panic of a stripped program. Any other one can just be quoting a panic.
    fn infer(&mut self) {
        if self.is_stripped && self.printed.location.is_some() {
            self.note(self.printed.is_in_main_thread);
        }
    }

    pub fn is_pending(&self) -> bool {
        self.pending.is_some()
    }

    /// Returns the pending panic, and starts to look for the next one.
    pub fn take(&mut self) -> Option<Panic> {
        self.pending.take()?;
        let Printed { location, lines, .. } = std::mem::take(&mut self.printed);
        Some(Panic { message: lines.join("\n"), location })
    }

    /// `fault` is the signal that a runtime has turned into this exit.
    pub fn judge(&mut self, exit: Exit, fault: Option<i32>) -> Verdict {
        let is_in_main_thread = self.pending == Some(Thread::Main);
        let signal = match exit {
            Exit::Signal(signal) if exit.is_crash() => Some(signal),
            // With `panic = "abort"`, only a panic of the main thread stands for an unsuccessful exit.
            Exit::Signal(libc::SIGABRT) if !is_in_main_thread => Some(libc::SIGABRT),
            _ => fault,
        };
        match (self.take(), signal) {
            (None, None) => Verdict::Orderly,
            (None, Some(signal)) => Verdict::Crashed(Cause::Signal(signal)),
            (Some(panic), None) if exit != Exit::Status(0) => Verdict::GaveUp(panic),
            (Some(panic), None) if !is_in_main_thread => Verdict::Survived(panic),
            (Some(panic), _) => Verdict::Crashed(Cause::Panic(panic)),
        }
    }
}

/// The first panic that a program has printed.
#[derive(Default)]
struct Printed {
    location: Option<String>,
    lines: Vec<String>,
    is_complete: bool,
    is_in_main_thread: bool,
}

impl Printed {
    fn read(&mut self, line: &str) {
        if self.location.is_none() {
            self.location = location(line).map(str::to_owned);
            self.is_in_main_thread = line.starts_with("thread 'main'");
            return;
        }
        let is_end = ["note: ", "stack backtrace:"].iter().any(|start| line.starts_with(start));
        self.is_complete |= is_end || line.is_empty() || self.lines.len() == LINES_MAX;
        if !self.is_complete {
            self.lines.push(line.to_owned());
        }
    }
}

/// Reads a line such as `thread 'main' (7) panicked at src/main.rs:2:5:`.
fn location(line: &str) -> Option<&str> {
    let (_, location) = line.strip_prefix("thread '")?.split_once(" panicked at ")?;
    let location = location.strip_suffix(':')?;
    let mut numbers = location.rsplitn(3, ':').take(2);
    numbers.all(|number| number.parse::<u32>().is_ok()).then_some(location)
}

#[test]
fn only_the_default_hook_gives_a_message() {
    let describe = |output: &str| {
        let mut panics = Panics::default();
        output.lines().for_each(|line| panics.read(line));
        panics.note(false);
        Cause::Panic(panics.take().expect("it has panicked")).describe("app")
    };
    let output = "up\nthread 'a b' (7) panicked at a.rs:2:5:\nleft\nright\nnote: run with\nlater";
    assert_eq!(describe(output), "app panicked: left\nright (a.rs:2:5)");
    for other in ["a peer's thread 'a' panicked at a.rs:2:5:", "thread 'a' panicked at noon:"] {
        assert_eq!(describe(other), "app panicked");
    }
}
