//! Finds objects to which the program gives random names.
//!
//! After a restart the program draws other names, so such objects are compared by number and content,
//! like those with `generateName`.

use std::collections::BTreeSet;

/// The keys of objects with random names.
#[derive(Clone, Debug, Default)]
pub(crate) struct RandomNames {
    /// The parts of these keys before the random characters.
    prefixes: BTreeSet<String>,
    /// Keys that are not random, although they may have such a prefix.
    fixed: BTreeSet<String>,
}

impl RandomNames {
    /// Compares the keys of two runs without faults that have different seeds.
    pub fn find(one: &BTreeSet<&str>, two: &BTreeSet<&str>) -> Self {
        let prefixes = one.difference(two).filter_map(|key| {
            let name = key.rfind('/')?;
            // Whole words only: random characters can be equal by chance.
            let ends = key.rmatch_indices(['/', '-', '.']).take_while(|(end, _)| *end >= name);
            let mut prefixes = ends.map(|(end, _)| &key[..=end]);
            prefixes.find(|prefix| two.difference(one).any(|other| other.starts_with(prefix)))
        });
        RandomNames {
            prefixes: prefixes.map(str::to_owned).collect(),
            fixed: one.intersection(two).map(|key| (*key).to_owned()).collect(),
        }
    }

    /// Returns each key, with `*` for its random part.
    pub fn patterns(&self) -> impl Iterator<Item = String> {
        self.prefixes.iter().map(|prefix| format!("{prefix}*"))
    }

    /// Replaces the random part of a key by `*`.
    pub fn hide(&self, key: String) -> String {
        match self.prefixes.iter().rfind(|prefix| key.starts_with(*prefix)) {
            Some(prefix) if !self.fixed.contains(&key) => format!("{prefix}*"),
            _ => key,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
