//! The JSON text of stored objects. These functions are not generic, so they are optimised with this crate.

use serde::ser::{Serialize, SerializeMap, Serializer};
use serde_json::{Map, Value};

/// The deepest nesting that [`decode`] reads. Earlier releases stored objects beyond the 127 levels
/// that `serde_json` reads.
const DEPTH_MAX: usize = 1000;

/// Parses a document.
///
/// # Errors
/// If it is no valid JSON, or has more than 1,000 levels.
pub fn decode(text: &[u8]) -> serde_json::Result<Value> {
    serde_json::from_slice(text).or_else(|error| {
        let mut rest = text;
        let value = decode_deep(&mut rest, DEPTH_MAX);
        value.filter(|_| after_space(rest).is_empty()).ok_or(error)
    })
}

/// Takes a value from the start of a text. It leaves only scalars to `serde_json`.
fn decode_deep(rest: &mut &[u8], levels: usize) -> Option<Value> {
    let (mut value, end) = if skip(rest, b'[') {
        (Value::Array(Vec::new()), b']')
    } else if skip(rest, b'{') {
        (Value::Object(Map::new()), b'}')
    } else {
        return decode_scalar(rest);
    };
    let levels = levels.checked_sub(1)?;
    let mut is_first = true;
    while !skip(rest, end) {
        (std::mem::take(&mut is_first) || skip(rest, b',')).then_some(())?;
        if let Value::Array(items) = &mut value {
            items.push(decode_deep(rest, levels)?);
        } else {
            let name = decode_scalar(rest).filter(|_| skip(rest, b':'))?;
            value[name.as_str()?] = decode_deep(rest, levels)?;
        }
    }
    Some(value)
}

fn decode_scalar(rest: &mut &[u8]) -> Option<Value> {
    let mut values = serde_json::Deserializer::from_slice(rest).into_iter();
    let value = values.next()?.ok()?;
    *rest = &rest[values.byte_offset()..];
    Some(value)
}

/// Takes a byte from the start of a text, and returns whether it was there.
fn skip(rest: &mut &[u8], byte: u8) -> bool {
    after_space(rest).strip_prefix(&[byte]).map(|after| *rest = after).is_some()
}

/// Skips JSON's white space, which has no form feed, unlike that of ASCII.
fn after_space(text: &[u8]) -> &[u8] {
    &text[text.iter().take_while(|byte| b" \t\r\n".contains(byte)).count()..]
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
fn object_that_an_earlier_release_nested_too_deeply_is_read() {
    let nest = |pairs| {
        format!("{}[1.5,\"]\",null,{{}},[]]{}", r#"{"a":["#.repeat(pairs), "]}".repeat(pairs))
    };
    let text = nest(200);
    assert_eq!(decode(text.as_bytes()).expect("JSON").to_string(), text);
    for wrong in
        [nest(50_000), text.replace("null", "null,"), text.replace(",{}", "{}"), text + "]"]
    {
        assert!(decode(wrong.as_bytes()).is_err());
    }
}

#[test]
fn form_feed_is_no_white_space() {
    for wrong in [" 21\n\n\x0c", "\x0c[]", "[1\x0c]", "{\"a\"\x0c:1}"] {
        assert!(decode(wrong.as_bytes()).is_err(), "{wrong:?}");
    }
}

#[test]
fn only_the_field_at_the_path_is_left_out() {
    let object = decode(br#"{"a":{"b":1,"c":{"b":2}},"b":3}"#).expect("JSON");
    assert_eq!(encode_without(&object, &["a", "b"]), br#"{"a":{"c":{"b":2}},"b":3}"#);
}
