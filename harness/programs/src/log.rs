//! Keeps the last lines of a program, and finds the one that explains its end.

use std::collections::VecDeque;
use std::time::Duration;

use harness_env::WallTime;

use crate::ansi;

/// The traceback of a crash can be long.
const LINES_MAX: usize = 500;
const LINE_BYTES_MAX: usize = 4096;
/// The lines of an excerpt, and those of them before the cause.
const EXCERPT_LINES: usize = 16;
const LINES_BEFORE: usize = 4;
/// The lines that a message quotes, and the characters of each.
const QUOTED_LINES: usize = 6;
const QUOTED_MAX: usize = 1000;
const MESSAGE_MAX: usize = 200;
/// The beginnings of the message with which a runtime ends a program. A traceback follows.
const LAST_WORDS: [&str; 4] = ["panic: ", "fatal error: ", "Exception in thread ", "=== REDIS BUG"];
/// Other words of such a message. They count only at the end, because a program can also go on after them.
const CAUSES: [&str; 8] = [
    "panicked at",
    "assertion",
    "got signal",
    "fatal",
    "segmentation fault",
    "terminate called",
    "sanitizer:",
    "stack smashing",
];
/// How long before the last line that end begins.
const END: Duration = Duration::from_secs(1);

/// A line without its escape sequences.
#[derive(Clone, Debug)]
pub struct Line {
    /// The true time at which it was printed.
    pub at: WallTime,
    /// Its text.
    pub text: String,
}

impl Line {
    /// Returns a short form. Of a record in JSON, that is only the message.
    pub fn message(&self) -> String {
        let record = serde_json::from_str(&self.text).unwrap_or(serde_json::Value::Null);
        let keys = ["msg", "message", "error"];
        let parts = Vec::from_iter(keys.iter().filter_map(|key| record[key].as_str()));
        let text = if parts.is_empty() { self.text.trim().to_owned() } else { parts.join(": ") };
        text.chars().take(MESSAGE_MAX).collect()
    }
}

/// The last lines of a program.
#[derive(Clone, Debug, Default)]
pub struct Log(VecDeque<Line>);

impl Log {
    /// Adds a line, and returns its text.
    pub(crate) fn push(&mut self, at: WallTime, line: &str) -> &str {
        if self.0.len() == LINES_MAX {
            self.0.pop_front();
        }
        let text = ansi::strip(line);
        let text = text[..text.floor_char_boundary(LINE_BYTES_MAX)].to_owned();
        &self.0.push_back_mut(Line { at, text }).text
    }

    /// Returns all of them.
    pub fn lines(&self) -> impl DoubleEndedIterator<Item = &Line> {
        self.0.iter()
    }

    /// Returns the last line that is not empty.
    pub fn last(&self) -> Option<&Line> {
        self.lines().rfind(|line| !line.text.trim().is_empty())
    }

    /// Returns the message of a crash, if a traceback has followed it.
    pub fn cause(&self) -> Option<&Line> {
        Some(&self.0[self.position_of_cause()?])
    }

    /// Returns the lines around the [cause](Self::cause), or else the last ones.
    pub fn excerpt(&self) -> impl Iterator<Item = &Line> {
        let last = self.0.len().saturating_sub(EXCERPT_LINES);
        let cause = self.position_of_cause();
        let first = cause.map_or(last, |at| at.saturating_sub(LINES_BEFORE).min(last));
        self.lines().skip(first).take(EXCERPT_LINES)
    }

    /// Returns the end of a sentence that quotes the last lines. It is empty if there are none.
    pub fn after_printing(&self) -> String {
        let quote = |line: &Line| String::from_iter(line.text.chars().take(QUOTED_MAX));
        let texts = self.lines().rev().filter(|line| !line.text.trim().is_empty()).map(quote);
        let mut texts = Vec::from_iter(texts.take(QUOTED_LINES));
        texts.reverse();
        if let Some(cause) = self.cause().map(quote).filter(|cause| !texts.contains(cause)) {
            texts.splice(..0, [cause, "…".to_owned()]);
        }
        match &texts[..] {
            [] => String::new(),
            [line] => format!(", after printing: {line}"),
            lines => format!(", after printing:\n  {}", lines.join("\n  ")),
        }
    }

    fn position_of_cause(&self) -> Option<usize> {
        let end = self.0.back()?.at;
        let is_start = |line: &Line| LAST_WORDS.iter().any(|words| line.text.starts_with(words));
        let is_cause = |line: &Line| {
            end.since(line.at) < END
                && CAUSES.iter().any(|word| line.text.to_lowercase().contains(word))
        };
        // A few last lines have their cause at the end, as the traceback of Python does.
        let is_long = |at: &usize| self.0.len() - at > EXCERPT_LINES;
        self.0
            .iter()
            .position(is_start)
            .or_else(|| self.0.iter().position(is_cause).filter(is_long))
    }
}

#[test]
fn long_backtrace_is_shown_from_its_cause() {
    let log = |cause: &str, frames: usize| {
        let mut log = Log::default();
        log.push(WallTime::from_unix(1), "FATAL: no such role");
        log.push(WallTime::from_unix(9), cause);
        for frame in 0..frames {
            log.push(WallTime::from_unix(9), &format!("frame {frame}"));
        }
        log
    };
    for cause in
        ["mysqld got signal 6", "thread 'a' panicked at a.rs:1", "InnoDB: Assertion failure"]
    {
        let long = log(cause, 50);
        assert_eq!(long.cause().map(Line::message).as_deref(), Some(cause));
        assert_eq!(long.excerpt().nth(1).map(Line::message).as_deref(), Some(cause));
        let quoted = format!(", after printing:\n  {cause}\n  …\n  frame 44\n");
        assert!(long.after_printing().starts_with(&quoted), "{}", long.after_printing());
        assert!(log(cause, 3).cause().is_none());
    }
}
