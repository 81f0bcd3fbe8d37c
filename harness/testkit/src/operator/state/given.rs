//! The values that the users have written. The program does not choose them, so no control excuses another one.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::fields::text;

/// Each value with the names of its fields, in lower case, and with a mark in brackets for each list that has it.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(crate) struct Given(BTreeMap<String, BTreeSet<String>>);

impl Given {
    /// Adds all values of the field `name`.
    pub fn add(&mut self, name: &str, value: &Value) {
        match value {
            Value::Array(items) => {
                let names = Vec::from_iter(items.iter().map(|it| it.get("name").unwrap_or(it)));
                if let [first, .., last] = names[..] {
                    let mark = format!("[{:.40} {:.40}]", text(first), text(last));
                    names
                        .into_iter()
                        .filter(|it| it.is_string())
                        .for_each(|it| self.add(&mark, it));
                }
                items.iter().for_each(|item| self.add(name, item));
            }
            Value::Object(fields) => fields.iter().for_each(|(name, field)| self.add(name, field)),
            _ => _ = self.0.entry(text(value)).or_default().insert(name.to_lowercase()),
        }
    }

    pub fn has(&self, value: &str) -> bool {
        self.0.contains_key(value)
    }

    /// Returns whether a user has written both values into one list, from which the program can choose.
    pub fn lists(&self, one: &str, two: &str) -> bool {
        let both = self.0.get(one).zip(self.0.get(two));
        both.is_some_and(|(one, two)| one.intersection(two).any(|it| it.starts_with('[')))
    }

    /// Returns whether a user has written both values to the same setting. Names of objects are not settings.
    pub fn are_alternatives(&self, one: &str, two: &str) -> bool {
        let both = self.0.get(one).zip(self.0.get(two)).filter(|_| !self.lists(one, two));
        both.is_some_and(|(one, two)| {
            one.intersection(two).any(|it| !["name", "namespace", "kind"].contains(&it.as_str()))
        })
    }

    /// Returns whether a user has written this value to a field whose name is a part of that of `place`.
    pub fn has_at(&self, place: &str, value: &str) -> bool {
        let own = place.rsplit(['/', '~']).next().unwrap_or(place).to_lowercase();
        self.0.get(value).is_some_and(|names| names.iter().any(|name| own.contains(name)))
    }
}
