//! Versions of stored formats: the top-level key `format` in TOML and JSON.
//!
//! Data without the key has the first format. A reader checks the number before anything else,
//! because data of a newer format need not parse as an older one.

use serde::{Deserialize, Serialize};

use crate::mark::{self, Marked};

/// A kind of stored data, and the latest version of its format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Format {
    what: &'static str,
    latest: u32,
}

/// A version that this program cannot read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    /// A later release wrote the data.
    #[error(
        "this {what} has format {found}, which is newer than this program: it reads formats up to \
         {latest}; use a later release of anatomy"
    )]
    Newer {
        /// The kind of data.
        what: &'static str,
        /// Its version.
        found: u64,
        /// The latest version that this program reads.
        latest: u32,
    },
    /// The value of `format` is not a version.
    #[error("`format` of this {what} is {found}; expected a positive integer")]
    Invalid {
        /// The kind of data.
        what: &'static str,
        /// The value.
        found: String,
    },
}

/// A struct or map that is serialized with the key `format` and the [`mark`] before its own keys.
#[derive(Debug, Serialize)]
pub struct Stamped<'a, T> {
    format: u32,
    #[serde(flatten)]
    data: Marked<'a, T>,
}

/// The only key that all versions have in common.
#[derive(Deserialize)]
struct Head {
    format: Option<serde_json::Value>,
}

impl Format {
    /// Scenario files, and the files that they include.
    pub const SCENARIO: Format = Format::new("scenario file", 1);
    /// Outcomes as JSON.
    pub const OUTCOME: Format = Format::new("outcome", 1);

    /// Returns a format. `what` is a noun for messages: `policy file`.
    pub const fn new(what: &'static str, latest: u32) -> Self {
        Format { what, latest }
    }

    /// Returns the version that this program writes.
    pub const fn latest(self) -> u32 {
        self.latest
    }

    /// Adds the latest version and the mark to `data`, which must serialize as a struct or map.
    pub fn stamp<T: Serialize>(self, data: &T) -> Stamped<'_, T> {
        Stamped { format: self.latest, data: mark::json(data) }
    }

    /// Returns the version of a JSON object. Other text counts as the first version, so that its
    /// parser reports the mistake.
    ///
    /// # Errors
    /// The version is newer than this program, or not a number.
    pub fn of_json(self, text: &str) -> Result<u32, FormatError> {
        let is_object = text.trim_start().starts_with('{');
        self.check(is_object.then(|| serde_json::from_str(text).ok()).flatten())
    }

    /// Returns the version of a TOML document, like [`Format::of_json`].
    ///
    /// # Errors
    /// The version is newer than this program, or not a number.
    pub fn of_toml(self, text: &str) -> Result<u32, FormatError> {
        self.check(toml::from_str(text).ok())
    }

    fn check(self, head: Option<Head>) -> Result<u32, FormatError> {
        let value = head.and_then(|head| head.format);
        value.map_or(Ok(1), |value| self.of_number(value.as_u64(), &value.to_string()))
    }

    /// Checks the value of `format`: its number, if it is one, and its text.
    pub(crate) fn of_number(self, number: Option<u64>, text: &str) -> Result<u32, FormatError> {
        let Format { what, latest } = self;
        match number.filter(|found| *found > 0) {
            Some(found) if found <= u64::from(latest) => Ok(found as u32),
            Some(found) => Err(FormatError::Newer { what, found, latest }),
            None => Err(FormatError::Invalid { what, found: text.to_owned() }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROW: Format = Format::new("row", 2);

    #[test]
    fn data_without_a_version_has_the_first() {
        for text in ["{\"seed\": 1}", "[3]", "{ torn"] {
            assert_eq!(ROW.of_json(text), Ok(1), "{text}");
        }
        assert_eq!(ROW.of_toml("seed = 1\n[table]\nformat = 9"), Ok(1));
    }

    #[test]
    fn stamped_data_begins_with_the_latest_version() {
        let text = serde_json::to_string(&ROW.stamp(&serde_json::json!({"seed": 1})));
        assert_eq!(text.expect("JSON"), r#"{"format":2,"generated_by":"anatomy","seed":1}"#);
        assert_eq!(ROW.of_json(r#"{"format":2,"seed":1}"#), Ok(2));
    }

    #[test]
    fn newer_or_invalid_version_is_refused() {
        for found in [ROW.of_json(r#"{"new": [], "format": 3}"#), ROW.of_toml("format = 3")] {
            let message = found.expect_err("a newer version").to_string();
            assert!(message.starts_with("this row has format 3, which is newer"), "{message}");
        }
        for text in ["format = 0", "format = -1", "format = 1.5", "format = \"1\""] {
            std::assert_matches!(ROW.of_toml(text), Err(FormatError::Invalid { .. }), "{text}");
        }
    }
}
