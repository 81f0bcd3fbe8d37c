//! Shows parameters and columns. A binary value whose type is not listed here shows its size.

use bytes::Buf;
use jiff::Timestamp;

use crate::text::{HIDDEN, is_harmless, printable, shorten};

const VALUE_MAX: usize = 40;
const SHOWN_VALUES: usize = 8;
/// PostgreSQL counts from the year 2000.
const EPOCH_MICROS: i64 = 946_684_800_000_000;

// The IDs of built-in types never change (`pg_type.dat`).
const BOOL: u32 = 16;
const INT8: u32 = 20;
const INT2: u32 = 21;
const INT4: u32 = 23;
const FLOAT4: u32 = 700;
const FLOAT8: u32 = 701;
const NUMERIC: u32 = 1700;
const UUID: u32 = 2950;
const JSONB: u32 = 3802;
const TIMESTAMPS: [u32; 2] = [1114, 1184];
/// `name`, `text`, `json`, `char` and `varchar`.
const TEXTS: [u32; 5] = [19, 25, 114, 1042, 1043];
/// Those of `int2`, `int4`, `text`, `varchar`, `int8` and `uuid`.
const ARRAYS: [u32; 6] = [1005, 1007, 1009, 1015, 1016, 2951];

fn size(bytes: &[u8]) -> String {
    format!("({} bytes)", bytes.len())
}

/// Lists values. `formats` are those of a `Bind` message: none for text, one for all, or one for each.
pub(super) fn list(
    values: &[Option<&[u8]>],
    types: &[u32],
    formats: &[i16],
    is_secret: &dyn Fn(usize) -> bool,
) -> String {
    let text = |(index, value): (usize, &Option<&[u8]>)| {
        let is_binary = formats.get(index).or(formats.first()) == Some(&1);
        let text = match *value {
            _ if index == SHOWN_VALUES => return "…".to_owned(),
            None => "null".to_owned(),
            Some(bytes) if is_binary => {
                types.get(index).and_then(|id| binary(*id, bytes)).unwrap_or_else(|| size(bytes))
            }
            Some(bytes) => printable(bytes),
        };
        if is_secret(index) && !is_harmless(text.as_bytes()) { HIDDEN.to_owned() } else { text }
    };
    Vec::from_iter(values.iter().enumerate().take(SHOWN_VALUES + 1).map(text)).join(", ")
}

/// Splits the values of a row or an array, each of which follows its length.
pub(super) fn split(mut bytes: &[u8]) -> Vec<Option<&[u8]>> {
    let next = || match usize::try_from(bytes.try_get_i32().ok()?) {
        Ok(length) => bytes.split_off(..length).map(Some),
        Err(_) => Some(None),
    };
    std::iter::from_fn(next).take(SHOWN_VALUES + 1).collect()
}

fn binary(type_id: u32, mut bytes: &[u8]) -> Option<String> {
    Some(match type_id {
        BOOL => (bytes.try_get_u8().ok()? != 0).to_string(),
        INT2 => bytes.try_get_i16().ok()?.to_string(),
        INT4 => bytes.try_get_i32().ok()?.to_string(),
        INT8 => bytes.try_get_i64().ok()?.to_string(),
        FLOAT4 => format!("{:?}", bytes.try_get_f32().ok()?),
        FLOAT8 => format!("{:?}", bytes.try_get_f64().ok()?),
        NUMERIC => numeric(bytes)?,
        UUID => format!("{:032x}", bytes.try_get_u128().ok()?),
        JSONB => printable(bytes.get(1..)?),
        _ if TEXTS.contains(&type_id) => printable(bytes),
        _ if TIMESTAMPS.contains(&type_id) => {
            let micros = bytes.try_get_i64().ok()?.checked_add(EPOCH_MICROS)?;
            Timestamp::from_microsecond(micros).ok()?.to_string()
        }
        _ if ARRAYS.contains(&type_id) => {
            let [dimensions, _has_nulls, element] = [(); 3].map(|()| bytes.try_get_u32().ok());
            let element = element.filter(|element| !ARRAYS.contains(element))?;
            let elements = split(bytes.get(8 * usize::try_from(dimensions?).ok()?..)?);
            format!("{{{}}}", list(&elements, &vec![element; elements.len()], &[1], &|_| false))
        }
        _ => return None,
    })
}

/// Its digits have the base 10,000, and `weight` is the exponent of the first.
fn numeric(mut bytes: &[u8]) -> Option<String> {
    let [_count, weight, sign, scale] = [(); 4].map(|()| bytes.try_get_i16().ok());
    let (weight, scale) = (i32::from(weight?), usize::try_from(scale?).ok()?);
    let sign = match sign? {
        0 => "",
        0x4000 => "-",
        _ => return None,
    };
    let digit = |exponent: i32| {
        let mut rest = bytes.get(2 * usize::try_from(weight - exponent).ok()?..)?;
        rest.try_get_u16().ok()
    };
    let group = |exponent| format!("{:04}", digit(exponent).unwrap_or(0));
    let whole = String::from_iter((0..=weight).rev().map(group));
    let fraction = String::from_iter((1..).take(scale.div_ceil(4)).map(|place| group(-place)));
    let text = format!("{sign}{:0>1}.{}", whole.trim_start_matches('0'), &fraction[..scale]);
    Some(shorten(text.trim_end_matches('.'), VALUE_MAX))
}

#[test]
fn binary_values_are_shown_as_psql_would() {
    // The bytes are from `numeric_send` and `array_send`.
    for (type_id, bytes, text) in [
        (NUMERIC, &b"\0\x03\0\x01\x40\0\0\x02\0\x01\x09\x29\x1a\x2c"[..], "-12345.67"),
        (NUMERIC, b"\0\x01\xff\xfe\0\0\0\x05\x03\xe8", "0.00001"),
        (NUMERIC, b"\0\x01\0\x01\0\0\0\0\0\x01", "10000"),
        (NUMERIC, b"\0\0\0\0\0\0\0\0", "0"),
        (1009, b"\0\0\0\x01\0\0\0\0\0\0\0\x19\0\0\0\x01\0\0\0\x01\0\0\0\x03tea", "{tea}"),
        (1184, &[0; 8], "2000-01-01T00:00:00Z"),
        (INT4, b"abcd", "1633837924"),
        (600, &[0; 16], "(16 bytes)"),
    ] {
        assert_eq!(list(&[Some(bytes)], &[type_id], &[1], &|_| false), text);
    }
}
