//! Splits and compares JSON as text. `serde_json::Value` would round large numbers and reject lone surrogates.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use serde::de::IgnoredAny;
use serde_json::{Deserializer, Value};

/// Deeper values are compared as written.
const DEPTH_MAX: usize = 128;
/// A number that needs more zeros keeps its exponent.
const ZEROS_MAX: u64 = 400;

/// The members of an object, each with the JSON text of its value.
pub(super) type Members<'t> = BTreeMap<Cow<'t, str>, &'t str>;

pub(super) fn is_valid(text: &str) -> bool {
    serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// Returns whether a text is the beginning of a value.
pub(super) fn is_cut_off(text: &str) -> bool {
    serde_json::from_str::<IgnoredAny>(text).is_err_and(|it| it.is_eof())
}

/// Returns the items of a valid array, or the names and values of a valid object in turn.
pub(super) fn items(json: &str) -> impl Iterator<Item = &str> {
    let mut rest = json;
    std::iter::from_fn(move || {
        let after = rest.trim_start().strip_prefix(['[', '{', ',', ':'])?.trim_start();
        let mut values = Deserializer::from_str(after).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let item;
        (item, rest) = after.split_at(values.byte_offset());
        Some(item)
    })
}

/// Returns the members of a valid object.
pub(super) fn members(json: &str) -> Members<'_> {
    let mut items = items(json);
    std::iter::from_fn(|| Some((string(items.next()?)?, items.next()?))).collect()
}

/// Returns the content of a string. One with a lone surrogate keeps its escapes.
pub(super) fn string(json: &str) -> Option<Cow<'_, str>> {
    let text = json.strip_prefix('"')?.strip_suffix('"')?;
    let decoded = text.contains('\\').then(|| serde_json::from_str(json).ok()).flatten();
    Some(decoded.map_or(text.into(), Cow::Owned))
}

/// Returns a valid value without whitespace, and with sorted members.
pub(super) fn compact(json: &str) -> Cow<'_, str> {
    rewrite(json, |number| number.into(), 0)
}

/// Returns the form in which keys and values are compared, or `None` for `null`. Stores often return `"1"` or `1.0`
/// for `1`, so these are equal.
pub(super) fn plain(json: &str) -> Option<Cow<'_, str>> {
    (json != "null").then(|| string(json).unwrap_or_else(|| rewrite(json, decimal, 0)))
}

/// The numbers that were written to a key in another form than the plain one, such as `2.0`.
pub(super) struct Spellings<'t>(BTreeSet<&'t str>);

impl<'t> Spellings<'t> {
    pub fn new(written: impl Iterator<Item = &'t str>) -> Self {
        let is_number = |json: &str| json.starts_with(|it: char| it == '-' || it.is_ascii_digit());
        Spellings(written.filter(|it| is_number(it) && decimal(it) != *it).collect())
    }

    /// As [`plain`], but a string that repeats one of these numbers equals it.
    pub fn plain<'j>(&self, json: &'j str) -> Option<Cow<'j, str>> {
        let content = json.trim_matches('"');
        plain(if self.0.contains(content) { content } else { json })
    }
}

fn rewrite(json: &str, number: fn(&str) -> Cow<'_, str>, depth: usize) -> Cow<'_, str> {
    let inner = || items(json).map(|it| rewrite(it, number, depth + 1));
    match json.as_bytes().first() {
        _ if depth == DEPTH_MAX => json.into(),
        Some(b'[') => {
            let mut list = String::from("[");
            for (n, item) in inner().enumerate() {
                list.extend([if n == 0 { "" } else { "," }, &item]);
            }
            (list + "]").into()
        }
        Some(b'{') => {
            let mut items = inner();
            let sorted = BTreeMap::from_iter(std::iter::from_fn(|| items.next().zip(items.next())));
            let members = sorted.iter().map(|(name, value)| format!("{name}:{value}"));
            format!("{{{}}}", Vec::from_iter(members).join(",")).into()
        }
        Some(b'"') if json.contains('\\') => {
            serde_json::from_str(json).map_or(json.into(), |it: Value| it.to_string().into())
        }
        Some(b'-' | b'0'..=b'9') => number(json),
        _ => json.into(),
    }
}

/// Returns the one spelling that all equal numbers share.
fn decimal(number: &str) -> Cow<'_, str> {
    if number.bytes().all(|it| it.is_ascii_digit()) {
        return number.into();
    }
    let (sign, unsigned) = number.split_at(usize::from(number.starts_with('-')));
    let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let Ok(exponent) = exponent.parse::<i32>() else { return number.into() };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let all = [whole, fraction].concat();
    let power = i64::from(exponent) + whole.len() as i64 - all.trim_end_matches('0').len() as i64;
    let (digits, places) = (all.trim_matches('0'), power.unsigned_abs() as usize);
    Cow::Owned(match power {
        _ if digits.is_empty() => "0".to_owned(),
        _ if power.unsigned_abs() > ZEROS_MAX => format!("{sign}{digits}e{power}"),
        0.. => format!("{sign}{digits}{}", "0".repeat(places)),
        _ => {
            let padded = format!("{digits:0>0$}", places + 1);
            let (whole, fraction) = padded.split_at(padded.len() - places);
            format!("{sign}{whole}.{fraction}")
        }
    })
}

#[test]
fn values_are_equal_only_within_a_group() {
    let groups: [&[&str]; _] = [
        &["0", "-0", "0.0e7"],
        &["100", "100.00", "1e2", "0.1E+3", "\"100\"", r#""\u003100""#],
        &["-0.015", "-15e-3", "\"-0.015\""],
        &["\"100.0\""],
        &["18446744073709551616", "\"18446744073709551616\""],
        &["18446744073709551617"],
        &["0.1"],
        &["0.10000000000000000001"],
        &["1e999", "10e998"],
        &[r#"{"a": [1, "],"], "é": {}}"#, r#"{ "\u00e9" :{ } ,"a":[1.0 ,"],"]}"#],
        &["[18446744073709551616]"],
        &["[18446744073709551617]"],
        &[r#""\udc80""#],
        &[r#""\udc81""#],
    ];
    let all = || groups.iter().enumerate().flat_map(|(n, all)| all.iter().map(move |it| (n, *it)));
    for ((n, one), (m, other)) in all().flat_map(|one| all().map(move |other| (one, other))) {
        assert!(is_valid(one), "{one}");
        assert_eq!(plain(&compact(one)) == plain(other), n == m, "{one} and {other}");
    }
}
