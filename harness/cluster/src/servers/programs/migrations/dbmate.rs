//! Finds the part of a dbmate migration that applies it. A fuzz target includes this file, so it
//! imports nothing from this crate.

/// The text from the line `-- migrate:up` to the line `-- migrate:down`.
#[derive(Debug, PartialEq, Eq)]
pub struct Section {
    pub sql: String,
    pub is_transaction: bool,
}

/// Returns the section, or why dbmate rejects the file.
///
/// dbmate's manual allows further sections, but it then fails to record their version a second time.
pub fn section(text: &str) -> Result<Section, &'static str> {
    let lines = Vec::from_iter(text.split_inclusive('\n'));
    let find = |marker| {
        Vec::from_iter((0..lines.len()).filter(|at| words(lines[*at]).next() == Some(marker)))
    };
    let (up, down) = match (&find("migrate:up")[..], &find("migrate:down")[..]) {
        ([up], [down]) if up < down => (*up, *down),
        _ => {
            return Err("dbmate needs exactly one `-- migrate:up`, and then one `-- migrate:down`");
        }
    };
    let mut before = lines[..up].iter().map(|line| line.trim_ascii());
    if before.any(|line| !line.is_empty() && !line.starts_with("--")) {
        return Err("dbmate allows no statement before `-- migrate:up`");
    }
    let values = words(lines[up]).filter_map(|option| option.strip_prefix("transaction:"));
    let last = values.rev().find(|value| !value.contains(':'));
    Ok(Section { sql: lines[up..down].concat(), is_transaction: last != Some("false") })
}

/// Returns the words of a comment that starts its line.
fn words(line: &str) -> impl DoubleEndedIterator<Item = &str> {
    line.strip_prefix("--").unwrap_or_default().split_ascii_whitespace()
}
