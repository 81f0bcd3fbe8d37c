//! Go's notations: values as `fmt` prints them in error messages of Kubernetes, and durations.

use jiff::SignedDuration;
use serde_json::Value;

use crate::schema::{Schema, Type};

/// Returns a value in the notation `%v`, for example `map[a:1 b:[x y]]`.
pub fn plain(value: &Value) -> String {
    match value {
        Value::Null => "<nil>".to_string(),
        Value::String(text) => text.clone(),
        Value::Array(items) => {
            format!("[{}]", items.iter().map(plain).collect::<Vec<_>>().join(" "))
        }
        Value::Object(fields) => {
            let entry = |(key, value): (&String, &Value)| format!("{key}:{}", plain(value));
            format!("map[{}]", fields.iter().map(entry).collect::<Vec<_>>().join(" "))
        }
        scalar => scalar.to_string(),
    }
}

/// Returns a value in the notation `%#v`, for example `map[string]interface {}{"a":1}`.
pub fn syntax(value: &Value) -> String {
    match value {
        Value::Null => "interface {}(nil)".to_string(),
        Value::Array(items) => {
            let items: Vec<String> = items.iter().map(syntax).collect();
            format!("[]interface {{}}{{{}}}", items.join(", "))
        }
        Value::Object(fields) => {
            let entry = |(key, value): (&String, &Value)| format!("{key:?}:{}", syntax(value));
            let fields: Vec<String> = fields.iter().map(entry).collect();
            format!("map[string]interface {{}}{{{}}}", fields.join(", "))
        }
        scalar => scalar.to_string(),
    }
}

/// Returns a value as JSON in Go's order: the fields of a struct as its schema lists them, and the
/// entries of a map by name. Objects that are also in `sorted` are written like maps.
pub fn json(schema: &Schema, ty: Option<&Type>, value: &Value, sorted: Option<&Value>) -> String {
    match value {
        Value::Array(items) => {
            let ty = if let Some(Type::List(list)) = ty { Some(&list.item) } else { None };
            let items = items.iter().map(|item| json(schema, ty, item, None));
            format!("[{}]", items.collect::<Vec<_>>().join(","))
        }
        Value::Object(fields) => {
            let ty_of = |name: &str| match ty {
                Some(Type::Struct(index)) => schema.get(*index).field(name).map(|field| &field.ty),
                Some(Type::Map(of)) => Some(&**of),
                _ => None,
            };
            let mut names: Vec<&String> = fields.keys().collect();
            if let (Some(Type::Struct(index)), false) = (ty, sorted.is_some_and(Value::is_object)) {
                names.sort_by_key(|name| schema.get(*index).position(name));
            }
            let entry = |name: &String| {
                let sorted = sorted.and_then(|sorted| sorted.get(name));
                let text = json(schema, ty_of(name), &fields[name], sorted);
                format!("{}:{text}", Value::from(name.as_str()))
            };
            format!("{{{}}}", names.into_iter().map(entry).collect::<Vec<_>>().join(","))
        }
        scalar => scalar.to_string(),
    }
}

/// Returns the type of a decoded value (`%T`).
pub(crate) fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "<nil>",
        Value::Bool(_) => "bool",
        Value::Number(number) if number.is_f64() => "float64",
        Value::Number(_) => "int64",
        Value::String(_) => "string",
        Value::Array(_) => "[]interface {}",
        Value::Object(_) => "map[string]interface {}",
    }
}

/// Parses a duration such as `1h30m`, like `time.ParseDuration`.
///
/// The parser of `jiff` would answer requests differently from Kubernetes: it rejects `0`, `.5s` and `30s1m`, and
/// accepts `1 hour`, `1,5s` and `PT1H`.
pub fn parse_duration(text: &str) -> Option<SignedDuration> {
    let is_number = |c: char| c.is_ascii_digit() || c == '.';
    let mut rest = text.trim_prefix(['+', '-']);
    if rest == "0" {
        return Some(SignedDuration::ZERO);
    }
    let mut nanos: i128 = 0;
    loop {
        let (number, after) = rest.split_at(rest.find(|c| !is_number(c))?);
        let (unit, after) = after.split_at(after.find(is_number).unwrap_or(after.len()));
        let unit: i128 = match unit {
            "h" => 3_600_000_000_000,
            "m" => 60_000_000_000,
            "s" => 1_000_000_000,
            "ms" => 1_000_000,
            "us" | "µs" | "μs" => 1000,
            "ns" => 1,
            _ => return None,
        };
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        if number == "." || number.is_empty() || fraction.contains('.') {
            return None;
        }
        // As in Go, only the fraction is a floating-point number.
        let fraction = &fraction[..fraction.len().min(19)];
        let [whole, digits] = [whole, fraction].map(|digits| format!("0{digits}").parse::<u64>());
        let scale = 10_u64.pow(fraction.len() as u32) as f64;
        let part = (digits.ok()? as f64 * (unit as f64 / scale)) as i128;
        nanos = nanos.checked_add(i128::from(whole.ok()?) * unit + part)?;
        rest = after;
        if rest.is_empty() {
            let signed = if text.starts_with('-') { -nanos } else { nanos };
            return i64::try_from(signed).ok().map(SignedDuration::from_nanos);
        }
    }
}

/// The expected values are those of Go 1.26.
#[test]
fn durations_equal_those_of_go() {
    for (text, nanos) in [
        ("0", 0),
        ("-0", 0),
        ("+5s", 5_000_000_000),
        ("-1.5h", -5_400_000_000_000),
        ("1h30m", 5_400_000_000_000),
        ("30s1m", 90_000_000_000),
        ("1s1s", 2_000_000_000),
        (".5s", 500_000_000),
        ("5.s", 5_000_000_000),
        ("1.5h30m", 7_200_000_000_000),
        ("1µs1μs1us", 3_000),
        ("0.1ms", 100_000),
        ("1.9ns", 1),
        ("0.3333333333333333333333h", 1_200_000_000_000),
        ("9223372036854775807ns", 9_223_372_036_854_775_807),
        ("-9223372036854775808ns", -9_223_372_036_854_775_808),
    ] {
        assert_eq!(parse_duration(text), Some(SignedDuration::from_nanos(nanos)), "{text}");
    }
    for wrong in [
        "",
        "-",
        "5",
        "00",
        "s",
        ".s",
        "1h30",
        "1.2.3s",
        "1.0000000000000000000.1s",
        "1 hour",
        "1H",
        "1d",
        "1,5s",
        "PT1H",
        "1h-5m",
        "--1s",
        "9223372036854775808ns",
        "2562048h",
    ] {
        assert_eq!(parse_duration(wrong), None, "{wrong}");
    }
}

#[test]
fn nested_values_equal_those_of_go() {
    let value = serde_json::json!({"b": [1, "x"], "a": {"c": null}});
    assert_eq!(plain(&value), "map[a:map[c:<nil>] b:[1 x]]");
    let expected = "map[string]interface {}{\"a\":map[string]interface {}{\"c\":interface \
                    {}(nil)}, \"b\":[]interface {}{1, \"x\"}}";
    assert_eq!(syntax(&value), expected);
}
