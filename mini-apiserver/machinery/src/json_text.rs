//! The JSON text of stored objects. These functions are not generic, so they are optimised with this crate.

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
    encode_with_gap(object, path).0
}

/// As [`encode_without`]. Also returns the offset of the field that follows the one at `path`, or would
/// follow it; `None` if no field of its object does.
pub fn encode_with_gap(object: &Value, path: &[&str]) -> (Vec<u8>, Option<usize>) {
    let mut text = Vec::with_capacity(1024);
    let gap = write_object(object, path, &mut text);
    (text, gap)
}

fn write_object(object: &Value, path: &[&str], out: &mut Vec<u8>) -> Option<usize> {
    out.push(b'{');
    let (start, mut gap) = (out.len(), None);
    for (name, value) in object.as_object().into_iter().flatten() {
        if path == [name] {
            continue;
        }
        if out.len() > start {
            out.push(b',');
        }
        if gap.is_none() && matches!(path, [absent] if *absent < name.as_str()) {
            gap = Some(out.len());
        }
        write_string(name, out);
        out.push(b':');
        match path {
            [first, rest @ ..] if first == name => gap = write_object(value, rest, out),
            _ => write_value(value, out),
        }
    }
    out.push(b'}');
    gap
}

fn write_value(value: &Value, out: &mut Vec<u8>) {
    match value {
        Value::String(text) => write_string(text, out),
        Value::Object(_) => _ = write_object(value, &[], out),
        Value::Array(items) => {
            out.push(b'[');
            for (index, item) in items.iter().enumerate() {
                if index > 0 {
                    out.push(b',');
                }
                write_value(item, out);
            }
            out.push(b']');
        }
        _ => serde_json::to_writer(out, value).expect("a value always encodes"),
    }
}

/// `serde_json` examines one byte after the other. A search without an early exit is vectorised.
fn write_string(text: &str, out: &mut Vec<u8>) {
    let is_escaped = |byte: u8| (byte < b' ') | (byte == b'"') | (byte == b'\\');
    if text.bytes().fold(false, |found, byte| found | is_escaped(byte)) {
        return serde_json::to_writer(out, text).expect("a string always encodes");
    }
    out.push(b'"');
    out.extend_from_slice(text.as_bytes());
    out.push(b'"');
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

#[test]
fn gap_is_before_the_next_field() {
    let after_gap = |text: &str| {
        let (text, gap) = encode_with_gap(&decode(text.as_bytes()).expect("JSON"), &["m", "b"]);
        gap.map(|gap| String::from_utf8_lossy(&text[gap..]).into_owned())
    };
    for text in [r#"{"m":{"a":1,"b":2,"c":3,"d":4},"z":5}"#, r#"{"m":{"c":3,"d":4},"z":5}"#] {
        assert_eq!(after_gap(text).as_deref(), Some(r#""c":3,"d":4},"z":5}"#));
    }
    for text in [r#"{"m":{"a":{"c":1},"b":2},"z":5}"#, r#"{"m":{}}"#, r#"{"z":{"c":3}}"#] {
        assert_eq!(after_gap(text), None);
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    use super::*;

    fn text() -> impl Strategy<Value = String> {
        let letter =
            prop_oneof![30 => Just('a'), 2 => (0..128u8).prop_map(char::from), 1 => any::<char>()];
        vec(letter, 0..70).prop_map(String::from_iter)
    }

    fn value() -> impl Strategy<Value = Value> {
        let scalar = prop_oneof![
            any::<Option<bool>>().prop_map(Value::from),
            any::<i64>().prop_map(Value::from),
            any::<f64>().prop_map(Value::from),
            text().prop_map(Value::from),
        ];
        scalar.prop_recursive(4, 32, 4, |inner| {
            prop_oneof![
                vec(inner.clone(), 0..4).prop_map(Value::from),
                btree_map(text(), inner, 0..4).prop_map(Value::from_iter),
            ]
        })
    }

    proptest! {
        #[test]
        fn text_equals_that_of_serde_json_and_is_read_back(fields in btree_map(text(), value(), 0..4)) {
            let object = Value::from_iter(fields);
            let text = encode_without(&object, &[]);
            prop_assert_eq!(&text, &object.to_string().into_bytes());
            prop_assert_eq!(decode(&text).expect("JSON"), object);
        }
    }

    #[test]
    fn each_ascii_character_is_written_as_by_serde_json() {
        for letter in (0..128u8).map(char::from) {
            let object = serde_json::json!({ "a": letter });
            assert_eq!(encode_without(&object, &[]), object.to_string().into_bytes());
        }
    }
}
