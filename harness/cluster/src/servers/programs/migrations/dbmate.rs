//! Finds the parts of a dbmate migration that apply it. A fuzz target includes this file, so it
//! imports nothing from this crate.

/// The text from the line `-- migrate:up` to the line `-- migrate:down`.
#[derive(Debug, PartialEq, Eq)]
pub struct Section {
    pub sql: String,
    pub is_transaction: bool,
}

/// Returns the sections, or why dbmate rejects the file.
pub fn sections(text: &str) -> Result<Vec<Section>, &'static str> {
    let lines = Vec::from_iter(text.split_inclusive('\n'));
    let find = |marker| {
        Vec::from_iter((0..lines.len()).filter(|at| words(lines[*at]).next() == Some(marker)))
    };
    let (ups, downs) = (find("migrate:up"), find("migrate:down"));
    let alternates = ups.iter().zip(&downs).flat_map(|(up, down)| [up, down]).is_sorted();
    if ups.is_empty() || ups.len() != downs.len() || !alternates {
        return Err("dbmate needs one `-- migrate:down` after each `-- migrate:up`");
    }
    let mut before = lines[..ups[0]].iter().map(|line| line.trim_ascii());
    if before.any(|line| !line.is_empty() && !line.starts_with("--")) {
        return Err("dbmate allows no statement before `-- migrate:up`");
    }
    let section = |(up, down): (usize, usize)| {
        let values = words(lines[up]).filter_map(|option| option.strip_prefix("transaction:"));
        let last = values.rev().find(|value| !value.contains(':'));
        Section { sql: lines[up..down].concat(), is_transaction: last != Some("false") }
    };
    Ok(ups.into_iter().zip(downs).map(section).collect())
}

/// Returns the words of a comment that starts its line.
fn words(line: &str) -> impl DoubleEndedIterator<Item = &str> {
    line.strip_prefix("--").unwrap_or_default().split_ascii_whitespace()
}
