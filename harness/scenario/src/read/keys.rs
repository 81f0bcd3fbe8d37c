//! Checks a table of optional keys against its schema.

use super::document::CONDITION;
use super::file::WrittenKeys;
use super::values::time_text;
use crate::error::{Problem, not_among, problem};
use crate::platform::{Keys, Schema};

/// Checks the keys of a table.
pub(super) fn read<S: Schema>(written: &WrittenKeys) -> Result<Keys, Problem> {
    let (mut table, mut keys) = (S::default(), Keys::new());
    for (key, value) in written {
        let (name, text) = (key.get_ref(), time_text(value));
        let text = if name == CONDITION { text } else { with_usual_unit(&text) };
        if !S::KEYS.contains(&name.as_str()) {
            return Err(not_among(key.span(), "the key", name, S::KEYS.iter().copied()));
        }
        let wrong =
            |allowed| problem(value.span(), format!("`{name}` is {text}; expected {allowed}"));
        table.set(name, &text).map_err(wrong)?;
        keys.insert(name.clone(), text);
    }
    Ok(keys)
}

/// Returns the one spelling that pods receive: small letters, except in `M` and in the binary units.
fn with_usual_unit(text: &str) -> String {
    let small = text.to_lowercase();
    if small.starts_with(char::is_alphabetic) {
        // A name such as `uwsgi` ends like a unit.
        return small;
    }
    let restore = |unit: &&str| Some(small.strip_suffix(&unit.to_lowercase())?.to_owned() + unit);
    let mut units = ["Ki", "Mi", "Gi", "Ti"].iter().chain(text.ends_with('M').then_some(&"M"));
    units.find_map(restore).unwrap_or(small)
}
