//! Writes the timeline of a forked run line by line, so that a crash of its process does not lose it.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use harness_sim::posix::unsimulated;

use harness_wire::hide;

pub(super) const TITLE: &str = "faults and notes";
pub(super) const SHOWN_ENTRIES: usize = 40;
/// Without chaos, only the end of the run is of interest.
pub(super) const LAST_MESSAGES: usize = 10;

static JOURNAL: OnceLock<File> = OnceLock::new();

pub(super) fn line(at: Duration, text: &str) -> String {
    format!("{:9.3}s {}\n", at.as_secs_f64(), hide(text))
}

/// Makes this process write its timeline to a file as it happens.
pub(crate) fn keep_journal(path: &Path) {
    if let Ok(file) = File::create(path) {
        _ = JOURNAL.set(file);
    }
}

pub(super) fn journal(at: Duration, text: impl FnOnce() -> String) {
    if let Some(mut file) = JOURNAL.get() {
        _ = unsimulated(|| file.write_all(line(at, &text()).as_bytes()));
    }
}

/// Returns the last faults and notes of a journal, and its last messages.
pub(crate) fn of_crashed_run(journal: &str) -> String {
    let mut room = [SHOWN_ENTRIES, LAST_MESSAGES];
    let mut lines = Vec::new();
    for line in journal.split_inclusive('\n').rev() {
        let is_message = line.split_once("s ").is_some_and(|(_, text)| text.starts_with("  "));
        let room = &mut room[usize::from(is_message)];
        if *room > 0 {
            *room -= 1;
            lines.push(line);
        }
    }
    lines.reverse();
    if lines.is_empty() {
        String::new()
    } else {
        format!("{TITLE}, up to the crash:\n{}", lines.concat())
    }
}
