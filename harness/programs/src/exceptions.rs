//! Reads what Python and Java print when an uncaught exception ends a thread.
//!
//! A program that installs its own handler has dealt with the exception. The first thread's ends the program.

use crate::crashes::Panic;

const START: &str = "Exception in thread ";

/// Follows the output of a program.
#[derive(Default)]
pub(crate) enum Exceptions {
    #[default]
    Idle,
    /// It has named the exception, and the next line is the innermost frame.
    Java(String),
    /// It lists its frames, the innermost last, and then names the exception.
    Python(Option<String>),
}

impl Exceptions {
    /// Returns an exception at the line that completes it.
    pub fn read(&mut self, line: &str) -> Option<Panic> {
        match std::mem::take(self) {
            Exceptions::Idle => *self = Exceptions::start(line.strip_prefix(START)?)?,
            Exceptions::Java(message) => {
                let frame =
                    line.trim_start().strip_prefix("at ").and_then(|it| it.rsplit_once('('));
                let location = frame.map(|(_, place)| place.trim_end_matches(')').to_owned());
                return Some(Panic { message, location });
            }
            Exceptions::Python(location)
                if line.starts_with(' ') || line.starts_with("Traceback ") =>
            {
                let frame = line
                    .trim_start()
                    .strip_prefix("File \"")
                    .and_then(|it| it.split_once("\", line "));
                let frame = frame.map(|(file, rest)| {
                    format!("{file}:{}", rest.split(',').next().unwrap_or_default())
                });
                *self = Exceptions::Python(frame.or(location));
            }
            Exceptions::Python(location) => {
                return Some(Panic { message: line.to_owned(), location });
            }
        }
        None
    }

    fn start(rest: &str) -> Option<Self> {
        match rest.strip_prefix('"').and_then(|it| it.split_once("\" ")) {
            Some(("main", _)) => None,
            Some((_, message)) => Some(Exceptions::Java(message.to_owned())),
            None => rest.ends_with(':').then_some(Exceptions::Python(None)),
        }
    }
}

#[test]
fn default_handlers_give_the_exception_and_its_place() {
    let read = |output: &str| {
        let mut exceptions = Exceptions::default();
        let found = output.lines().filter_map(|line| exceptions.read(line));
        Vec::from_iter(
            found.map(|it| format!("{} at {}", it.message, it.location.unwrap_or_default())),
        )
    };
    let python = "Exception in thread Thread-1 (work):\nTraceback (most recent call last):\n  \
        File \"a.py\", line 1, in run\n    work()\n  File \"b.py\", line 7, in work\nKeyError: 'x'\nlater";
    assert_eq!(read(python), ["KeyError: 'x' at b.py:7"]);
    let java =
        "Exception in thread \"pool-1\" java.lang.Error: no\n\tat App.run(App.java:3)\n\tat x";
    assert_eq!(read(java), ["java.lang.Error: no at App.java:3"]);
    assert!(read(&java.replace("pool-1", "main")).is_empty());
    assert!(read("WARN Exception in thread pool:\nTraceback \nKeyError").is_empty());
}
