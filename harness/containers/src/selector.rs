//! The names that select an image.

use std::fmt;

use harness_env::pattern::matches_pattern;
use mini_apiserver::kubelet::repository;

/// The last part of an image's path without its tag, or a whole reference in which `*` stands for any text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selector(pub String);

impl Selector {
    /// Returns the short name of an image.
    pub fn of(reference: &str) -> Self {
        Selector(repository(reference).rsplit('/').next().unwrap_or_default().to_owned())
    }

    /// Whether it selects an image. A reference without a tag selects every tag.
    pub fn matches(&self, reference: &str) -> bool {
        [reference, repository(reference), &Selector::of(reference).0]
            .iter()
            .any(|name| matches_pattern(&self.0, name))
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[test]
fn selector_is_the_last_part_of_a_path_or_a_whole_reference() {
    let image = "host:5000/team/postgres:16";
    for (selector, expected) in [
        ("postgres", true),
        ("host:5000/team/postgres", true),
        ("*/postgres:16", true),
        ("host*", true),
        ("*/postgres:15", false),
        ("team/postgres", false),
        ("gres", false),
    ] {
        assert_eq!(Selector(selector.into()).matches(image), expected, "{selector}");
    }
    assert_eq!(Selector::of("a/b/c@sha256:0f").0, "c");
}
