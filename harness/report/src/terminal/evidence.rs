//! The lines that state the evidence and the assumptions of an analysis.

use std::fmt::Write as _;

use super::text::{Paint, paragraph};

/// Adds a paragraph of secondary text, and an empty line.
pub(super) fn note(page: &mut String, text: &str) {
    let _ = write!(page, "{}", Paint::DIM);
    paragraph(page, "  ", 2, text);
    let _ = writeln!(page, "{:#}", Paint::DIM);
}

/// Adds what the runs assume, if anything.
pub(super) fn assumed(page: &mut String, assumptions: &[String]) {
    if !assumptions.is_empty() {
        note(page, &format!("assumed by the author: {}", assumptions.join(", ")));
    }
}

/// Describes ascending seeds: `0 to 39`, or each of them if there are gaps.
pub(crate) fn seeds(seeds: &[u64]) -> String {
    const LISTED_MAX: usize = 20;
    match seeds {
        [first, _, .., last] if seeds.windows(2).all(|two| two[1] == two[0].wrapping_add(1)) => {
            format!("{first} to {last}")
        }
        [first, .., last] if seeds.len() > LISTED_MAX => format!("between {first} and {last}"),
        _ => seeds.iter().map(u64::to_string).collect::<Vec<_>>().join(", "),
    }
}
