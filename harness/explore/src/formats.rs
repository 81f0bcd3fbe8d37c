//! The versions of the data that analyses store, read or exchange.
//!
//! Each JSON object or TOML file has the key `format`. Data without it has the first format. Data of
//! a newer format is refused, and never overwritten.

use std::io::{self, ErrorKind};
use std::path::Path;

use harness_scenario::{Format, FormatError};

/// A file with `[[policy]]` tables.
pub const POLICY_FILE: Format = Format::new("policy file", 1);
/// A line of the run cache.
pub const STORED_RUN: Format = Format::new("stored run", 1);
/// The header of a digest trace in the run cache.
pub const DIGEST_TRACE: Format = Format::new("digest trace", 1);
/// A line of `sweep` or `cover`.
pub const ROW: Format = Format::new("row", 1);
/// `explanation.json`.
pub const EXPLANATION: Format = Format::new("explanation", 1);
/// `lattice-*.json`.
pub const CUT_SETS: Format = Format::new("result of `cutsets`", 1);
/// `league.json`.
pub const COMPARISON: Format = Format::new("comparison of policies", 1);
/// An element of the list that `fuzz` writes.
pub const FUZZ_RESULT: Format = Format::new("result of `fuzz`", 1);
/// `odds.json`.
pub const ODDS: Format = Format::new("result of `fuzz --odds`", 1);
/// `result.json` of `interactions`.
pub const INTERACTIONS: Format = Format::new("result of `interactions`", 1);
/// The question to a worker. Its answer has [`Format::OUTCOME`].
pub const QUESTION: Format = Format::new("question", 1);

/// Checks the version of the first line of `bytes`. The line may be incomplete: writers put the
/// version first.
///
/// # Errors
/// The version is newer than this program, or not a number.
pub fn check_line(format: Format, bytes: &[u8]) -> Result<(), FormatError> {
    let line = bytes.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let line = String::from_utf8_lossy(line);
    format.of_json(&line)?;
    line.split_once(',')
        .map_or(Ok(()), |(first, _)| format.of_json(&format!("{first}}}")).map(drop))
}

/// Checks that a file may be replaced: it is absent, or none of its JSON values has a newer format.
///
/// # Errors
/// The file cannot be read, or has a newer format.
pub fn check_replaceable(format: Format, path: &Path) -> io::Result<()> {
    // A device or a pipe stores nothing.
    if !path.is_file() {
        return Ok(());
    }
    let bytes = std::fs::read(path)?;
    let values = serde_json::Deserializer::from_slice(without_mark(&bytes));
    for value in values.into_iter::<serde_json::Value>().map_while(Result::ok) {
        for one in value.as_array().map_or(std::slice::from_ref(&value), Vec::as_slice) {
            if let Err(newer @ FormatError::Newer { .. }) = format.of_json(&one.to_string()) {
                return Err(io::Error::new(ErrorKind::InvalidData, newer));
            }
        }
    }
    Ok(())
}

/// Removes the byte order mark that some editors add to our JSON files.
///
/// `harness_env::text::decode` would refuse a whole file of rows if a kill has cut its last character, and a sweep
/// resumes at an offset in bytes.
pub fn without_mark(bytes: &[u8]) -> &[u8] {
    bytes.trim_prefix(b"\xef\xbb\xbf")
}

/// Returns whether a last line without a line end is whole. Editors remove that line end, and
/// killed programs leave a part of a line.
pub(crate) fn is_whole(line: &[u8]) -> bool {
    serde_json::from_slice::<serde::de::IgnoredAny>(line).is_ok()
}

/// Returns the error for a line of another version.
pub(crate) fn at_line(line: usize, error: &FormatError) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("line {line}: {error}"))
}
