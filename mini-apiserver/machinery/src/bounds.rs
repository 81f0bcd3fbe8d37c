//! Limits that keep the time and the memory of a request in proportion to its size.

use std::borrow::Cow;

use serde_json::Value;

/// The JSON text that aliases, copies or defaults may add to a document, in bytes. Kubernetes has
/// this limit for bodies and for the copies of a JSON patch (`JSONPatchMaxCopyBytes`).
pub const ADDED_BYTES_MAX: usize = 3 << 20;
/// The number of objects in a document. An object with one field needs over 600 bytes of memory.
pub const OBJECTS_MAX: usize = 250_000;
/// The number of faults that an answer lists, as for unknown fields in `sigs.k8s.io/json`.
pub const FAULTS_MAX: usize = 100;
/// The length of a name in the path of a fault, in bytes.
pub const NAME_BYTES_MAX: usize = 512;
/// The length of the message about one fault, in bytes.
pub const MESSAGE_BYTES_MAX: usize = 64 << 10;

/// Whether there are more faults than an answer lists, so that a check can stop.
pub fn is_full<T>(faults: &[T]) -> bool {
    faults.len() > FAULTS_MAX
}

/// Adds a warning unless there are enough.
pub fn warn(warnings: &mut Vec<String>, warning: impl FnOnce() -> String) {
    if warnings.len() < FAULTS_MAX {
        warnings.push(warning());
    }
}

/// Replaces the middle of a text by dots if it is longer than `max` bytes.
pub fn abridge(text: &str, max: usize) -> Cow<'_, str> {
    if text.len() <= max {
        return text.into();
    }
    let head = text.floor_char_boundary(max / 2);
    let tail = text.floor_char_boundary(text.len() - max / 2);
    format!("{}...{}", &text[..head], &text[tail..]).into()
}

/// Estimates the length of a value as JSON: escapes and the digits of numbers do not count.
pub fn text_bytes(value: &Value) -> usize {
    match value {
        Value::String(text) => 2 + text.len(),
        Value::Array(items) => 2 + items.iter().map(|item| 1 + text_bytes(item)).sum::<usize>(),
        Value::Object(fields) => {
            2 + fields.iter().map(|(name, value)| 4 + name.len() + text_bytes(value)).sum::<usize>()
        }
        _ => 1,
    }
}

/// Counts the objects of a document while it is parsed.
#[derive(Default)]
pub struct ObjectCount(usize);

impl ObjectCount {
    /// Counts one more.
    ///
    /// # Errors
    /// There are too many.
    pub fn add(&mut self) -> Result<(), String> {
        self.0 += 1;
        match self.0 > OBJECTS_MAX {
            true => Err(format!("the document has more than {OBJECTS_MAX} objects")),
            false => Ok(()),
        }
    }

    /// Counts the objects of a value before it is copied.
    pub(crate) fn add_those_in(&mut self, value: &Value) -> Result<(), String> {
        match value {
            Value::Array(items) => items.iter().try_for_each(|item| self.add_those_in(item)),
            Value::Object(fields) => {
                self.add()?;
                fields.values().try_for_each(|field| self.add_those_in(field))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests;
