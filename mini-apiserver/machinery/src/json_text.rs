//! The JSON text of stored objects. These functions are not generic, so they are optimised with this crate.

use serde::ser::{Serialize, SerializeMap, Serializer};
use serde_json::Value;

/// Parses a document.
///
/// # Errors
/// If it is no valid JSON.
pub fn decode(text: &[u8]) -> serde_json::Result<Value> {
    serde_json::from_slice(text)
}

/// Encodes an object without the field at `path`, which names a field of each nested object.
pub fn encode_without(object: &Value, path: &[&str]) -> Vec<u8> {
    let mut text = Vec::with_capacity(1024);
    serde_json::to_writer(&mut text, &Without { object, path }).expect("a value always encodes");
    text
}

struct Without<'a> {
    object: &'a Value,
    path: &'a [&'a str],
}

impl Serialize for Without<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        for (name, object) in self.object.as_object().into_iter().flatten() {
            match self.path.split_first().filter(|(first, _)| *first == name) {
                Some((_, [])) => {}
                Some((_, path)) => map.serialize_entry(name, &Without { object, path })?,
                None => map.serialize_entry(name, object)?,
            }
        }
        map.end()
    }
}

#[test]
fn only_the_field_at_the_path_is_left_out() {
    let object = decode(br#"{"a":{"b":1,"c":{"b":2}},"b":3}"#).expect("JSON");
    assert_eq!(encode_without(&object, &["a", "b"]), br#"{"a":{"c":{"b":2}},"b":3}"#);
}
