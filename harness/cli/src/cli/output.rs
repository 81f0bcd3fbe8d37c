//! Writes results, messages and progress bars.
//!
//! Styles are removed if the stream is not a terminal or `NO_COLOR` is set. A failed write is
//! reported when the command ends, so that it still prints its result and saves its other files.
//! A closed pipe is not an error: `anatomy list | head` succeeds.

use std::fs::File;
use std::io::{ErrorKind, IsTerminal, Seek, SeekFrom, Write};
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::Once;
use std::time::Duration;

use harness_env::Lock;
use harness_scenario::escape;
use indicatif::{ProgressBar, ProgressStyle};

use super::error::CliError;
use super::request;

/// Seconds between two lines of progress if standard error is not a terminal.
pub const LINE_INTERVAL: f64 = 60.0;

/// The errors to report when the command ends.
static DEFERRED: Lock<Vec<CliError>> = Lock::new(Vec::new());
/// Completed by the first failed write to standard output.
static STDOUT_FAILURE: Once = Once::new();

/// Returns the value of a write. If the write failed, the command continues and fails at its end.
pub fn defer<T>(written: Result<T, CliError>) -> Option<T> {
    written.map_err(|error| DEFERRED.lock().push(error)).ok()
}

/// Writes the file of an output option, and returns whether that worked. An error is [`defer`]red.
pub fn save(option: &str, path: &Path, bytes: &[u8]) -> bool {
    defer(write(path, bytes).map_err(|error| request::unwritable(option, path, &error))).is_some()
}

/// Prints the deferred errors, and returns their highest exit status, or 0.
pub fn report_deferred() -> u8 {
    let errors = std::mem::take(&mut *DEFERRED.lock());
    errors.iter().for_each(CliError::print);
    errors.iter().map(CliError::code).max().unwrap_or(0)
}

/// Completes a write to standard output, and defers the first error.
pub fn finish_write(written: std::io::Result<()>) {
    // Without the flush, an unfinished line would appear after later messages.
    let Err(error) = written.and_then(|()| std::io::stdout().flush()) else { return };
    STDOUT_FAILURE.call_once(|| {
        if error.kind() != ErrorKind::BrokenPipe {
            let message = format!("cannot write to standard output: {error}");
            DEFERRED.lock().push(CliError::Usage(message));
        }
    });
}

/// Returns whether all writes to standard output have succeeded.
pub fn is_stdout_open() -> bool {
    !STDOUT_FAILURE.is_completed()
}

/// Moves a redirected stream past what an option such as `--events /dev/stdout` has appended to its file.
fn seek_to_end(stream: impl AsFd) {
    let _ =
        stream.as_fd().try_clone_to_owned().and_then(|it| File::from(it).seek(SeekFrom::End(0)));
}

/// Writes a result to standard output.
pub fn print_result(text: &str) {
    seek_to_end(std::io::stdout());
    finish_write(anstream::stdout().write_all(text.as_bytes()));
}

/// Writes a message to standard error.
pub fn print_message(text: &str) {
    seek_to_end(std::io::stderr());
    let _ = anstream::stderr().write_all(text.as_bytes());
}

/// Writes a message without styles to standard error, after a label such as `error`. It can quote
/// users' text.
pub fn print_labelled(label: &str, text: &str) {
    let lines: Vec<String> = text.lines().map(escape::terminal).collect();
    print_message(&format!("{label}: {}\n", lines.join("\n")));
}

/// Replaces a file in one step, or writes to standard output if the path is `-`.
pub fn write(path: &Path, bytes: &[u8]) -> std::io::Result<()> {
    if path.as_os_str() == "-" {
        seek_to_end(std::io::stdout());
        finish_write(std::io::stdout().write_all(bytes));
        return Ok(());
    }
    harness_env::real::replace_file(path, bytes)
}

/// Creates a progress bar with `len` steps, their rate and the time left. If standard
/// error is not a terminal, it prints a line every minute.
pub fn bar(len: usize, message: &str) -> ProgressBar {
    followed_bar(len, message, "{msg} {wide_bar} {pos}/{len} · {per_sec:1} · {eta} left")
}

/// As [`bar`], for steps whose cost differs too much for an estimate.
pub fn uneven_bar(len: usize, message: &str) -> ProgressBar {
    followed_bar(len, message, "{msg} {wide_bar} {pos}/{len} · {elapsed}")
}

fn followed_bar(len: usize, message: &str, template: &str) -> ProgressBar {
    let bar = styled_bar(len, message, template);
    if !std::io::stderr().is_terminal() {
        let interval = Duration::from_secs_f64(LINE_INTERVAL);
        follow(&bar, format!("{message}: "), len, interval, |line| print_message(&line));
    }
    bar
}

/// Counts a finished step of a [`bar`].
pub fn advance(bar: &ProgressBar) {
    bar.inc(1);
    super::release_hint::print_if_due(bar, bar.elapsed().as_secs_f64());
}

/// Describes a bar after each `interval`, until it has ended.
#[expect(clippy::disallowed_methods, reason = "progress does not influence a run")]
fn follow(
    bar: &ProgressBar,
    start: String,
    len: usize,
    interval: Duration,
    print: impl Fn(String) + Send + 'static,
) {
    let bar = bar.downgrade();
    std::thread::spawn(move || {
        for round in 1.. {
            std::thread::sleep(interval);
            let Some(bar) = bar.upgrade().filter(|bar| !bar.is_finished()) else { return };
            let time = harness_report::terminal::duration((interval * round).as_secs_f64());
            print(format!(
                "{}{} of {len} after {time}\n",
                escape::terminal(&start),
                bar.position()
            ));
        }
    });
}

/// Creates a progress bar for one of several parts of a task.
pub fn part_bar(len: usize, message: &str) -> ProgressBar {
    styled_bar(len, message, "{msg} {wide_bar} {pos}/{len}")
}

/// Creates a line that shows the time of a task without steps.
pub fn spinner(message: &str) -> ProgressBar {
    styled_bar(1, message, "{msg} {spinner} {elapsed}")
}

fn styled_bar(len: usize, message: &str, template: &str) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let bar = ProgressBar::new(len as u64);
    if let Ok(style) = ProgressStyle::with_template(template) {
        bar.set_style(style);
    }
    bar.set_message(escape::terminal(message));
    bar.enable_steady_tick(Duration::from_millis(500));
    bar
}

#[test]
fn hidden_bar_is_described_until_it_has_ended() {
    let (bar, (sender, lines)) = (ProgressBar::hidden(), std::sync::mpsc::channel());
    bar.inc(2);
    follow(&bar, "fuzzing: ".to_owned(), 5, Duration::from_millis(1), move |it| {
        _ = sender.send(it)
    });
    assert!(lines.recv().expect("a line").starts_with("fuzzing: 2 of 5 after "));
    bar.finish();
    assert!(lines.iter().all(|line| line.ends_with('\n')));
}
