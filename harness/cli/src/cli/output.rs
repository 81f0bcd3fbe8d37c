//! Writes results, messages and progress bars.
//!
//! Styles are removed if the stream is not a terminal or `NO_COLOR` is set. Write errors are
//! ignored, so that `anatomy list | head` succeeds.

use std::io::{IsTerminal, Write};
use std::path::Path;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

/// Writes a result to standard output.
pub fn print_result(text: &str) {
    let _ = anstream::stdout().write_all(text.as_bytes());
}

/// Writes a message to standard error.
pub fn print_message(text: &str) {
    let _ = anstream::stderr().write_all(text.as_bytes());
}

/// Writes bytes to a file, or to standard output if the path is `-`.
pub fn write(path: &Path, bytes: &[u8]) -> std::io::Result<()> {
    if path.as_os_str() == "-" {
        print_result(&String::from_utf8_lossy(bytes));
        return Ok(());
    }
    std::fs::write(path, bytes)
}

/// Creates a progress bar with `len` steps, their rate and the time left. It is hidden if standard
/// error is not a terminal.
pub fn bar(len: usize, message: &str) -> ProgressBar {
    styled_bar(len, message, "{msg} {wide_bar} {pos}/{len} · {per_sec} · {eta} left")
}

/// Creates a progress bar for one of several parts of a task.
pub fn part_bar(len: usize, message: &str) -> ProgressBar {
    styled_bar(len, message, "{msg} {wide_bar} {pos}/{len}")
}

fn styled_bar(len: usize, message: &str, template: &str) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let bar = ProgressBar::new(len as u64);
    if let Ok(style) = ProgressStyle::with_template(template) {
        bar.set_style(style);
    }
    bar.set_message(message.to_owned());
    bar.enable_steady_tick(Duration::from_millis(500));
    bar
}
