//! Sets of completion indexes as text, for example `0-2,5`.

use std::collections::BTreeSet;

/// Parses a set; invalid parts are skipped.
pub(super) fn parse(text: &str) -> BTreeSet<i64> {
    let parts = text.split(',').filter_map(|part| {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        Some(first.parse().ok()?..=last.parse().ok()?)
    });
    parts.flatten().collect()
}

/// Writes a set.
pub(super) fn format(indexes: &BTreeSet<i64>) -> String {
    let mut ranges: Vec<(i64, i64)> = Vec::new();
    for index in indexes {
        match ranges.last_mut() {
            Some((_, last)) if *last + 1 == *index => *last = *index,
            _ => ranges.push((*index, *index)),
        }
    }
    let write = |(first, last): (i64, i64)| match last - first {
        0 => first.to_string(),
        1 => format!("{first},{last}"),
        _ => format!("{first}-{last}"),
    };
    ranges.into_iter().map(write).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn three_successive_indexes_become_a_range() {
        assert_eq!(format(&[0, 1, 2, 5, 7, 8].into()), "0-2,5,7,8");
    }

    proptest! {
        #[test]
        fn set_survives_its_text(indexes in prop::collection::btree_set(0..40i64, 0..20)) {
            prop_assert_eq!(parse(&format(&indexes)), indexes);
        }
    }
}
