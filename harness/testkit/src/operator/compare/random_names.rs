//! Finds objects to which the program gives random names.
//!
//! After a restart the program draws other names, so such objects are compared by number and content,
//! like those with `generateName`.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The keys of objects with random names.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(crate) struct RandomNames {
    /// The parts of these keys before and after the random characters.
    patterns: BTreeSet<(String, String)>,
    /// Keys that are not random, although they may match a pattern.
    fixed: BTreeSet<String>,
}

impl RandomNames {
    /// Compares the keys of two runs without faults that have different seeds.
    pub fn find(one: &BTreeSet<&str>, two: &BTreeSet<&str>) -> Self {
        let patterns = one.difference(two).filter_map(|key| {
            two.difference(one).filter_map(|other| common_words(key, other)).max_by_key(length)
        });
        RandomNames {
            patterns: patterns.collect(),
            fixed: one.intersection(two).map(|key| (*key).to_owned()).collect(),
        }
    }

    /// Returns each key, with `*` for its random part.
    pub fn patterns(&self) -> impl Iterator<Item = String> {
        self.patterns.iter().map(|(prefix, suffix)| format!("{prefix}*{suffix}"))
    }

    /// Replaces the random part of a key by `*`.
    pub fn hide(&self, key: String) -> String {
        let matches = |(prefix, suffix): &&(String, String)| {
            key.strip_prefix(prefix).is_some_and(|rest| rest.ends_with(suffix))
        };
        match self.patterns.iter().filter(matches).max_by_key(|pattern| length(pattern)) {
            Some((prefix, suffix)) if !self.fixed.contains(&key) => format!("{prefix}*{suffix}"),
            _ => key,
        }
    }
}

fn length((prefix, suffix): &(String, String)) -> usize {
    prefix.len() + suffix.len()
}

/// Returns the common beginning and end of two keys of one resource and namespace. They consist of whole
/// words, because random characters can be equal by chance, and have no placeholder such as `<uid of …>`.
fn common_words(key: &str, other: &str) -> Option<(String, String)> {
    let head = key.split('<').next()?;
    let name = head.rfind('/')?;
    let ends = head.rmatch_indices(['/', '-', '.']).take_while(|(end, _)| *end >= name);
    let prefix = ends.map(|(end, _)| &head[..=end]).find(|prefix| other.starts_with(prefix))?;
    let tail = key[prefix.len()..].rsplit('>').next()?;
    let mut suffixes = tail.match_indices(['-', '.']).map(|(start, _)| &tail[start..]);
    let suffix = suffixes.find(|suffix| other.ends_with(suffix)).unwrap_or_default();
    Some((prefix.to_owned(), suffix.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fixed_ends_of_names_stay_and_uids_count_as_random() {
        let one = ["x/d/db-a1-primary", "x/d/db-a1-replica", "y/d/of-<uid of x/d/p-q>-a1"];
        let two = ["x/d/db-b2-primary", "x/d/db-b2-replica", "y/d/of-<uid of x/d/p-q>-b2"];
        let patterns: Vec<_> = RandomNames::find(&one.into(), &two.into()).patterns().collect();
        assert_eq!(patterns, ["x/d/db-*-primary", "x/d/db-*-replica", "y/d/of-*"]);
    }

    #[test]
    fn only_names_that_differ_between_seeds_are_hidden() {
        let one = ["jobs/d/db-ab12", "jobs/d/db-old-77", "jobs/d/db-main", "pods/d/alone"];
        let two = ["jobs/d/db-ax93", "jobs/d/db-old-51", "jobs/d/db-main"];
        let names = RandomNames::find(&one.into(), &two.into());
        for (key, expected) in [
            ("jobs/d/db-zzzz", "jobs/d/db-*"),
            ("jobs/d/db-old-13", "jobs/d/db-old-*"),
            ("jobs/d/db-main", "jobs/d/db-main"),
            ("jobs/e/db-zzzz", "jobs/e/db-zzzz"),
            ("pods/d/alone", "pods/d/alone"),
        ] {
            assert_eq!(names.hide(key.to_owned()), expected);
        }
    }
}
