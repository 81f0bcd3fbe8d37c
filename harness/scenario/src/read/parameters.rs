//! Factors and numbers in braces, which stand for their value in a run: `retries = "{retries}"`.
//!
//! The values replace them before serde reads the file, so every check applies to them. A scenario
//! has the defaults, and a run reads the text again with its own settings. Analyses use the former,
//! so the keys by which they judge a run cannot have braces.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::document::CONDITION;
use crate::Settings;
use crate::error::{Problem, not_among, problem};

/// The keys of steps and journeys that can have braces, besides the tables of optional keys.
const NUMBERS: [&str; 3] = ["rate", "replicas", "times"];
const TEXTS: [&str; 5] = ["duration", "amount", "within", "every", "for"];

/// The value of each factor and number, and the names that were used so far.
#[derive(Default)]
pub(super) struct Parameters {
    values: BTreeMap<String, String>,
    pub used: RefCell<BTreeSet<String>>,
}

impl Parameters {
    /// Takes the values from `settings`, or else from the file. A later check reports a malformed table.
    pub fn of(root: &DeTable<'_>, settings: Option<&Settings>) -> Self {
        let tables =
            ["factor", "number"].into_iter().filter_map(|key| root.get(key)?.get_ref().as_array());
        let default = |table: &Spanned<DeValue<'_>>| {
            let get = |key: &str| Some(table.get_ref().get(key)?.get_ref());
            let first_level = || Some(get("levels")?.as_array()?.first()?.get_ref());
            let text = match get("default").or_else(first_level)? {
                DeValue::Integer(number) => number.to_string(),
                DeValue::Float(number) => number.to_string(),
                other => other.as_str()?.to_owned(),
            };
            Some((get("name")?.as_str()?.to_owned(), text))
        };
        let mut values: BTreeMap<_, _> =
            tables.flat_map(|all| all.iter()).filter_map(default).collect();
        let set = settings.into_iter().flat_map(Settings::iter);
        values.extend(set.map(|(name, value)| (name.to_owned(), value.to_string())));
        Parameters { values, used: RefCell::default() }
    }

    /// Returns the value of a factor or a number.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    /// Replaces the braces in the table under the key `name`.
    pub fn fill<'v>(&'v self, table: &mut DeTable<'v>, name: &str) -> Result<(), Problem> {
        table.iter_mut().try_for_each(|(key, value)| self.fill_value(value, name, key.get_ref()))
    }

    fn fill_value<'v>(
        &'v self,
        value: &mut Spanned<DeValue<'v>>,
        table: &str,
        key: &str,
    ) -> Result<(), Problem> {
        let is_open = match table {
            "service" => !["name", "role"].contains(&key),
            "nodes" | "control-plane" | "users" | "set" => true,
            "step" | "rule" | "journey" => NUMBERS.contains(&key) || TEXTS.contains(&key),
            _ => false,
        };
        let span = value.span();
        let text = match value.get_mut() {
            DeValue::Table(inner) => return self.fill(inner, key),
            DeValue::Array(items) => {
                return items.iter_mut().try_for_each(|it| self.fill_value(it, table, key));
            }
            DeValue::String(text) if is_open => text,
            _ => return Ok(()),
        };
        if ["rule", "set"].contains(&table) && crate::placeholder::is_in(text) {
            let help = "use the `patch` action with \"spec: {replicas: $(…)}\"";
            let help = (key == "replicas").then(|| help.to_owned());
            return Err(Problem { span, message: format!("`{key}` cannot have `$(…)`"), help });
        }
        if key == CONDITION {
            // CEL has braces of its own, in maps and regular expressions.
            for (name, to) in &self.values {
                let braced = format!("{{{name}}}");
                if text.contains(&braced) {
                    *text = text.replace(&braced, to).into();
                    self.used.borrow_mut().insert(name.clone());
                }
            }
            return Ok(());
        }
        let Some((before, rest)) = text.split_once('{') else { return Ok(()) };
        let (name, after) =
            rest.split_once('}').ok_or_else(|| problem(span.clone(), "missing `}`"))?;
        let (name, known) = (name.trim(), self.values.keys().map(String::as_str));
        let to = self
            .values
            .get(name)
            .ok_or_else(|| not_among(span, "the factor or number", name, known))?;
        self.used.borrow_mut().insert(name.to_owned());
        let is_number = NUMBERS.contains(&key) && before.is_empty() && after.is_empty();
        *value.get_mut() = match DeValue::parse(to) {
            Ok(number) if is_number => number.into_inner(),
            _ => DeValue::String(format!("{before}{to}{after}").into()),
        };
        Ok(())
    }
}
