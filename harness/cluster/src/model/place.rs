//! A *place* is a distinct statement, request or file. A search gives each one its first faults before it varies them.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct Place {
    pub kind: PlaceKind,
    /// Its server or its file's host, and its text, as in `db: update stock set count = *`.
    pub name: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum PlaceKind {
    Statement,
    Request,
    File,
}

impl Place {
    /// Returns whether its name has this part, in any case. A `*` stands for any text.
    pub fn matches(&self, pattern: &str) -> bool {
        let pattern = format!("*{}*", pattern.to_lowercase());
        harness_env::pattern::matches_pattern(&pattern, &self.name.to_lowercase())
    }
}
