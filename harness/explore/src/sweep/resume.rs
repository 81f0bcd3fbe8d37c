//! Opens the file of a sweep to continue or to read it.

use std::fs::{File, OpenOptions};
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::Path;

use serde::de::DeserializeOwned;

use super::line::SweepLine;
use crate::formats;
use harness_scenario::Format;

/// The reason why a sweep cannot continue a file.
#[derive(Debug, thiserror::Error)]
pub enum ResumeError {
    /// The file cannot be opened, read or truncated, or has a line of a newer format.
    #[error("{option} {path}: {error}")]
    Io {
        /// The option that names the file.
        option: &'static str,
        /// The file.
        path: String,
        /// The reason.
        error: std::io::Error,
    },
    /// A line has another format, so the file belongs to another program.
    #[error(
        "{option} {path}, line {line}: not a result from {what} ({error}); choose another file"
    )]
    OtherFormat {
        /// The option that names the file.
        option: &'static str,
        /// The file.
        path: String,
        /// The line, counted from 1.
        line: usize,
        /// The expected owner of the lines: `a sweep`.
        what: &'static str,
        /// The mistake.
        error: serde_json::Error,
    },
}

/// The lines of a file, and the file, positioned at its end.
#[derive(Debug)]
pub struct Lines<T> {
    /// The lines.
    pub all: Vec<T>,
    /// The file.
    pub file: File,
}

/// Opens or creates a file with lines of JSON, and reads them. Removes an incomplete last line,
/// which a killed program leaves behind. Errors name the `option` that selects the file and `what`
/// the lines belong to.
///
/// # Errors
/// See [`ResumeError`].
pub(crate) fn lines<T: DeserializeOwned>(
    path: &Path,
    option: &'static str,
    what: &'static str,
    format: Format,
) -> Result<Lines<T>, ResumeError> {
    let shown = path.display().to_string();
    let io = |error| ResumeError::Io { option, path: shown.clone(), error };
    // A pipe or a device stores nothing, and reading it may never end.
    if path.exists() && !path.is_file() {
        let file = OpenOptions::new().write(true).open(path).map_err(io)?;
        return Ok(Lines { all: Vec::new(), file });
    }
    let options = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path);
    let mut file = options.map_err(io)?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes).map_err(io)?;
    let (all, incomplete) = parse(&bytes, path, option, what, format)?;
    let complete = &bytes[..bytes.len() - incomplete];
    if incomplete > 0 {
        file.set_len(complete.len() as u64).map_err(io)?;
    }
    file.seek(SeekFrom::End(0)).map_err(io)?;
    if complete.last().is_some_and(|last| *last != b'\n') {
        file.write_all(b"\n").map_err(io)?;
    }
    Ok(Lines { all, file })
}

/// Returns the complete lines, and the length of an incomplete last one.
fn parse<T: DeserializeOwned>(
    bytes: &[u8],
    path: &Path,
    option: &'static str,
    what: &'static str,
    format: Format,
) -> Result<(Vec<T>, usize), ResumeError> {
    let shown = path.display().to_string();
    let io = |error| ResumeError::Io { option, path: shown.clone(), error };
    let (mut all, mut incomplete) = (Vec::new(), 0);
    for (text, line) in formats::without_mark(bytes).split_inclusive(|b| *b == b'\n').zip(1..) {
        if text.trim_ascii().is_empty() {
            continue;
        }
        formats::check_line(format, text).map_err(|error| io(formats::at_line(line, &error)))?;
        // An incomplete line begins with a brace. Anything else belongs to another program.
        if !text.ends_with(b"\n") && text.starts_with(b"{") && !formats::is_whole(text) {
            incomplete = text.len();
            break;
        }
        let path = shown.clone();
        let other = |error| ResumeError::OtherFormat { option, path, line, what, error };
        all.push(serde_json::from_slice(text).map_err(other)?);
    }
    Ok((all, incomplete))
}

/// Reads the complete lines of a sweep, and leaves the file unchanged. Errors name `option`.
///
/// # Errors
/// See [`ResumeError`].
pub fn read(path: &Path, option: &'static str) -> Result<Vec<SweepLine>, ResumeError> {
    let io = |error| ResumeError::Io { option, path: path.display().to_string(), error };
    let bytes = std::fs::read(path).map_err(io)?;
    Ok(parse(&bytes, path, option, "a sweep", formats::ROW)?.0)
}

/// Opens or creates the file of a sweep, and reads all its lines.
///
/// # Errors
/// See [`ResumeError`].
pub fn open(path: &Path) -> Result<Lines<SweepLine>, ResumeError> {
    lines(path, "--out", "a sweep", formats::ROW)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sweep::RunKey;
    use harness_scenario::outcome::fixtures;

    fn path(name: &str) -> std::path::PathBuf {
        std::env::temp_dir().join(format!("anatomy-resume-{}-{name}", std::process::id()))
    }

    #[test]
    fn interrupted_sweep_continues_after_its_last_complete_line() {
        let path = path("killed");
        let request = fixtures::request();
        let key = RunKey::of(&request, "build");
        let line = SweepLine::of(key, &fixtures::outcome(&request));
        let text = serde_json::to_string(&line).expect("JSON");
        let other = text.replace("\"build\":\"build\"", "\"build\":\"another\"");
        std::fs::write(&path, format!("{text}\n{other}\n{}", &text[..40])).expect("a file");
        let mut existing = open(&path).expect("a sweep");
        let builds = Vec::from_iter(existing.all.iter().map(|line| &line.key.build));
        assert_eq!(builds, ["build", "another"]);
        writeln!(existing.file, "{text}").expect("written");
        drop(existing);
        assert_eq!(open(&path).expect("a sweep").all.len(), 3);
        std::fs::remove_file(&path).expect("the file");
    }

    #[test]
    fn file_as_an_editor_saves_it_keeps_all_its_lines() {
        let (path, request) = (path("edited"), fixtures::request());
        let key = RunKey::of(&request, "build");
        let line = SweepLine::of(key, &fixtures::outcome(&request));
        let text = serde_json::to_string(&line).expect("JSON");
        std::fs::write(&path, format!("\u{feff}{text}\r\n\r\n{text}")).expect("a file");
        writeln!(open(&path).expect("a sweep").file, "{text}").expect("written");
        assert_eq!(open(&path).expect("a sweep").all.len(), 3);
        std::fs::remove_file(&path).expect("the file");
    }

    #[test]
    fn file_with_other_contents_is_rejected_and_unchanged() {
        let path = path("other");
        for text in ["hello\n", "hello", "{}\n"] {
            std::fs::write(&path, text).expect("a file");
            let error = open(&path).expect_err(text);
            assert!(error.to_string().contains("line 1: not a result from a sweep"), "{error}");
            assert_eq!(std::fs::read_to_string(&path).expect("the file"), text);
        }
        std::fs::remove_file(&path).expect("the file");
    }
}
