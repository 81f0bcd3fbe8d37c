//! Shows a message of Protocol Buffers without its schema, as `{1: "ann", 2: 10}`.

use crate::text::{HIDDEN, printable};

const FIELDS_SHOWN: usize = 6;
const DEPTH_MAX: usize = 3;

#[derive(Clone, Copy)]
pub(super) enum Value<'a> {
    Integer(u64),
    Float(f32),
    Double(f64),
    /// A string, bytes or a message.
    Bytes(&'a [u8]),
}

/// Returns the fields at the start of a message, and whether that is all of it. The last one can be cut off.
pub(super) fn fields(mut bytes: &[u8]) -> (Vec<(u64, Value<'_>)>, bool) {
    let mut all = Vec::new();
    while !bytes.is_empty() {
        let Some((number, value, is_whole)) = next_field(&mut bytes) else { return (all, false) };
        all.push((number, value));
        if !is_whole {
            return (all, false);
        }
    }
    (all, true)
}

fn next_field<'a>(bytes: &mut &'a [u8]) -> Option<(u64, Value<'a>, bool)> {
    let (key, mut is_whole) = (varint(bytes)?, true);
    let value = match key & 7 {
        0 => Value::Integer(varint(bytes)?),
        1 => Value::Double(f64::from_le_bytes(*bytes.split_off(..8)?.as_array()?)),
        5 => Value::Float(f32::from_le_bytes(*bytes.split_off(..4)?.as_array()?)),
        2 => {
            let size = usize::try_from(varint(bytes)?).ok()?;
            is_whole = size <= bytes.len();
            Value::Bytes(bytes.split_off(..size.min(bytes.len()))?)
        }
        _ => return None,
    };
    (key >> 3 > 0).then_some((key >> 3, value, is_whole))
}

fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let last = bytes.iter().take(10).position(|byte| *byte < 0x80)?;
    let digits = bytes.split_off(..=last)?.iter().rev();
    Some(digits.fold(0, |number, digit| number << 7 | u64::from(digit & 0x7f)))
}

/// Returns the strings of a message, including those of its nested messages.
pub(super) fn strings(bytes: &[u8]) -> Vec<&str> {
    let (mut found, mut messages) = (Vec::new(), vec![bytes]);
    while let Some(message) = messages.pop() {
        for (_, value) in fields(message).0 {
            let Value::Bytes(bytes) = value else { continue };
            match as_text(bytes) {
                Some(text) => found.push(text),
                None => messages.push(bytes),
            }
        }
    }
    found
}

fn as_text(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes).ok().filter(|text| !text.contains(char::is_control))
}

/// `is_cut` says that these are only its first bytes.
pub(super) fn text(bytes: &[u8], is_cut: bool, hides_strings: bool) -> String {
    match fields(bytes) {
        (all, is_whole) if is_whole || is_cut && !all.is_empty() => {
            list(&all, is_cut, hides_strings, 1)
        }
        // gRPC also carries JSON and other formats.
        _ if hides_strings => HIDDEN.to_owned(),
        _ => printable(bytes),
    }
}

fn list(all: &[(u64, Value<'_>)], is_cut: bool, hides_strings: bool, depth: usize) -> String {
    let show = |(number, value): &(u64, Value<'_>)| match *value {
        // A negative number has all 64 bits.
        Value::Integer(value) => format!("{number}: {}", value.cast_signed()),
        // The wire does not tell these from integers of a fixed size, which would be tiny as floats.
        Value::Float(value) if !value.is_normal() => format!("{number}: {}", value.to_bits()),
        Value::Double(value) if !value.is_normal() => format!("{number}: {}", value.to_bits()),
        Value::Float(value) => format!("{number}: {value:?}"),
        Value::Double(value) => format!("{number}: {value:?}"),
        Value::Bytes(bytes) => format!("{number}: {}", nested(bytes, hides_strings, depth)),
    };
    let mut texts = Vec::from_iter(all.iter().take(FIELDS_SHOWN).map(show));
    texts.extend((is_cut || all.len() > FIELDS_SHOWN).then(|| "…".to_owned()));
    format!("{{{}}}", texts.join(", "))
}

fn nested(bytes: &[u8], hides_strings: bool, depth: usize) -> String {
    let is_text = as_text(bytes).is_some();
    match fields(bytes) {
        (all, true) if !is_text && depth < DEPTH_MAX => list(&all, false, hides_strings, depth + 1),
        (_, true) if !is_text => "{…}".to_owned(),
        _ if hides_strings => HIDDEN.to_owned(),
        _ if is_text => format!("\"{}\"", printable(bytes)),
        _ => printable(bytes),
    }
}

#[test]
fn message_shows_its_numbers_strings_and_nested_messages() {
    let negative = b"\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01";
    for (bytes, expected) in [
        (&b"\x0a\x03ann\x10\x0a"[..], r#"{1: "ann", 2: 10}"#),
        (b"", "{}"),
        (negative, "{1: -1}"),
        (b"\x1a\x04\x08\x96\x01\x10", "{3: (4 bytes)}"),
        (b"\x1a\x03\x08\x96\x01\x25\0\0\xc0\x3f\x2d\x07\0\0\0", "{3: {1: 150}, 4: 1.5, 5: 7}"),
        (b"\x0a\x06\x0a\x04\x0a\x02\x08\x01", "{1: {1: {1: {…}}}}"),
        (br#"{"id": 1}"#, r#"{"id": 1}"#),
    ] {
        assert_eq!(text(bytes, false, false), expected);
    }
    assert_eq!(text(b"\x08\x01\x12\x40abc", true, false), r#"{1: 1, 2: "abc", …}"#);
    assert_eq!(text(b"\x0a\x03ann\x10\x0a", false, true), "{1: ***, 2: 10}");
}
