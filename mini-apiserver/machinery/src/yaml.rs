//! YAML bodies as JSON values, by the rules of Kubernetes: those of YAML 1.1, so that `yes` is a
//! boolean and `0x10` a number.

pub(crate) mod odd_spaces;
mod write;

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use granit_parser::{Event, Parser, ScalarStyle, Span, Tag};
use serde_json::{Map, Number, Value};

use crate::bounds::{ADDED_BYTES_MAX, ObjectCount, text_bytes, warn};
use crate::decode;
use crate::nesting::{DEPTH_MAX, is_deeper};

pub use write::write;

/// Parses the first document of a body in YAML or JSON. The last value of a repeated key counts,
/// and each repetition adds a message to `faults`.
///
/// # Errors
/// The text is not YAML, or it exceeds a limit of nesting, objects or aliases.
pub fn parse(text: &[u8], faults: &mut Vec<String>) -> Result<Value, String> {
    let mut repeated = Vec::new();
    if let Ok(value) = decode::parse(text, &mut repeated)
        && repeated.is_empty()
    {
        return Ok(value);
    }
    let text = harness_env::text::decode(text).map_err(|error| format!("yaml: {error}"))?;
    let parser = Parser::new_from_str(&text);
    let mut reader = Reader {
        parser,
        anchors: BTreeMap::new(),
        anchored_bytes: 0,
        repeated_bytes: 0,
        objects: ObjectCount::default(),
        anchored_objects: ObjectCount::default(),
        faults,
    };
    loop {
        match reader.next()? {
            (Event::StreamStart { .. } | Event::DocumentStart { .. }, _) => {}
            (Event::StreamEnd { .. } | Event::DocumentEnd { .. }, _) => return Ok(Value::Null),
            event => return reader.value(event, 0),
        }
    }
}

struct Reader<'a, 'b> {
    parser: Parser<'a, granit_parser::StrInput<'a>>,
    anchors: BTreeMap<usize, Value>,
    /// The size of the values in `anchors`. An anchor inside of another one counts twice.
    anchored_bytes: usize,
    /// The size of the values that aliases have repeated.
    repeated_bytes: usize,
    /// The mappings of the document, with those that aliases have repeated.
    objects: ObjectCount,
    anchored_objects: ObjectCount,
    faults: &'b mut Vec<String>,
}

impl<'a> Reader<'a, '_> {
    fn next(&mut self) -> Result<(Event<'a>, Span), String> {
        match self.parser.next_event() {
            Some(Ok(event)) => Ok(event),
            Some(Err(error)) => {
                Err(format!("yaml: line {}: {}", error.marker().line(), error.info()))
            }
            None => Err("yaml: unexpected end of stream".to_owned()),
        }
    }

    fn value(&mut self, (event, span): (Event<'a>, Span), depth: usize) -> Result<Value, String> {
        if depth > DEPTH_MAX {
            return Err(format!("yaml: line {}: exceeded max depth", span.start.line()));
        }
        let (value, anchor) = match event {
            Event::Alias { anchor_id: anchor, .. } => {
                let value = self.anchors.get(&anchor).unwrap_or(&Value::Null);
                count_copy(value, &mut self.repeated_bytes)?;
                self.objects.add_those_in(value)?;
                if is_deeper(value, DEPTH_MAX - depth) {
                    return Err(format!("yaml: line {}: exceeded max depth", span.start.line()));
                }
                return Ok(value.clone());
            }
            Event::Scalar { value, anchor_id, tag: Some(tag), .. } if is_type(&tag, "binary") => {
                (binary(&value)?, anchor_id)
            }
            Event::Scalar { value, style, anchor_id, tag, .. } => {
                let is_text = !matches!(style, ScalarStyle::Plain { .. })
                    || tag.is_some_and(|tag| is_type(&tag, "str"));
                (if is_text { value.into() } else { plain_scalar(&value) }, anchor_id)
            }
            Event::SequenceStart { anchor_id: anchor, .. } => {
                let mut items = Vec::new();
                loop {
                    match self.next()? {
                        (Event::SequenceEnd { .. } | Event::StreamEnd { .. }, _) => break,
                        event => items.push(self.value(event, depth + 1)?),
                    }
                }
                (Value::Array(items), anchor)
            }
            Event::MappingStart { anchor_id: anchor, .. } => (self.mapping(depth)?, anchor),
            _ => (Value::Null, 0),
        };
        if anchor != 0 {
            count_copy(&value, &mut self.anchored_bytes)?;
            self.anchored_objects.add_those_in(&value)?;
            self.anchors.insert(anchor, value.clone());
        }
        Ok(value)
    }

    fn mapping(&mut self, depth: usize) -> Result<Value, String> {
        self.objects.add()?;
        let (mut fields, mut merged) = (Map::new(), Vec::new());
        loop {
            let (event, span) = match self.next()? {
                (Event::MappingEnd { .. } | Event::StreamEnd { .. }, _) => break,
                event => event,
            };
            let is_merge = matches!(event.scalar(), Some(("<<", ScalarStyle::Plain { .. })));
            let key = match self.value((event, span), depth + 1)? {
                Value::String(text) => text,
                Value::Null => "null".to_string(),
                Value::Array(_) | Value::Object(_) => {
                    return Err(format!("yaml: line {}: invalid map key", span.start.line()));
                }
                scalar => scalar.to_string(),
            };
            let event = self.next()?;
            let value = self.value(event, depth + 1)?;
            if is_merge {
                merged.push(value);
            } else if fields.insert(key.clone(), value).is_some() {
                let line = span.start.line();
                warn(self.faults, || format!("line {line}: key {key:?} already set in map"));
            }
        }
        for value in merged {
            let maps = if let Value::Array(maps) = value { maps } else { vec![value] };
            for (key, value) in maps.into_iter().filter_map(into_object).flatten() {
                fields.entry(key).or_insert(value);
            }
        }
        Ok(fields.into())
    }
}

fn into_object(value: Value) -> Option<Map<String, Value>> {
    if let Value::Object(fields) = value { Some(fields) } else { None }
}

/// Adds the size of a value to `bytes`, before the value is copied.
fn count_copy(value: &Value, bytes: &mut usize) -> Result<(), String> {
    *bytes += text_bytes(value);
    if *bytes > ADDED_BYTES_MAX {
        let limit = ADDED_BYTES_MAX >> 20;
        return Err(format!(
            "yaml: document contains excessive aliasing: the limit is {limit} MiB"
        ));
    }
    Ok(())
}

/// Whether a tag is `!!NAME`. The parser's own check knows only YAML 1.2's types, which lack `binary`.
fn is_type(tag: &Tag, name: &str) -> bool {
    tag.suffix_in_namespace("tag:yaml.org,2002:").is_some_and(|suffix| suffix == name)
}

/// Decodes base64 to a text, in which each byte that is not UTF-8 is replaced.
fn binary(text: &str) -> Result<Value, String> {
    let bytes = STANDARD.decode(text.replace(['\r', '\n'], ""));
    let bytes = bytes.map_err(|_| "yaml: !!binary value contains invalid base64 data")?;
    let parts = bytes.utf8_chunks();
    let parts = parts.map(|it| it.valid().to_string() + &"\u{fffd}".repeat(it.invalid().len()));
    Ok(parts.collect::<String>().into())
}

fn plain_scalar(text: &str) -> Value {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "y" | "Y" | "yes" | "Yes" | "YES" | "true" | "True" | "TRUE" | "on" | "On" | "ON" => {
            true.into()
        }
        "n" | "N" | "no" | "No" | "NO" | "false" | "False" | "FALSE" | "off" | "Off" | "OFF" => {
            false.into()
        }
        text => number(text).map_or_else(|| text.into(), Value::Number),
    }
}

/// Reads a number as Go does: a prefix selects the base, and underscores may separate digits.
fn number(text: &str) -> Option<Number> {
    if !text.starts_with(|c: char| c.is_ascii_digit() || matches!(c, '+' | '-' | '.')) {
        return None;
    }
    let text = text.replace('_', "");
    let (is_negative, digits) = match text.strip_prefix('-') {
        Some(digits) => (true, digits),
        None => (false, text.trim_prefix('+')),
    };
    let lower = digits.to_ascii_lowercase();
    let (digits, base) = match lower.get(..2) {
        Some("0x") => (&lower[2..], 16),
        Some("0b") => (&lower[2..], 2),
        Some("0o") => (&lower[2..], 8),
        _ if lower.len() > 1 && lower.starts_with('0') => (&lower[1..], 8),
        _ => (&lower[..], 10),
    };
    if digits.starts_with(|c: char| c.is_ascii_alphanumeric())
        && let Ok(number) = u64::from_str_radix(digits, base)
    {
        return match is_negative {
            false => Some(number.into()),
            true => 0i64.checked_sub_unsigned(number).map(Number::from),
        };
    }
    let is_float = lower.chars().all(|c| c.is_ascii_digit() || matches!(c, '.' | 'e' | '+' | '-'));
    let float: f64 = text.parse().ok().filter(|_| is_float)?;
    // Go writes a whole number without its decimals.
    if float.fract() == 0.0 && float.abs() < 1e15 {
        return Some((float as i64).into());
    }
    Number::from_f64(float)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    /// The expected values come from sigs.k8s.io/yaml.
    #[test]
    fn quoted_strings_and_flow_collections_need_no_indentation() {
        for (text, expected) in [
            ("a:\n  - \"x\n  y\"\n", r#"{"a":["x y"]}"#),
            ("a:\n  - 'x\n\n  '\n", r#"{"a":["x\n"]}"#),
            ("args:\n- \"echo \\\nb\"\n", r#"{"args":["echo b"]}"#),
            ("a:\n  b: 'x\n  y'\n", r#"{"a":{"b":"x y"}}"#),
            ("a: [\n\"x\ny\"]\n", r#"{"a":["x y"]}"#),
        ] {
            let value = parse(text.as_bytes(), &mut Vec::new()).expect(text);
            assert_eq!(value.to_string(), expected);
        }
    }

    fn read(text: &str) -> Value {
        parse(text.as_bytes(), &mut Vec::new()).expect(text)
    }

    #[test]
    fn scalars_have_the_types_of_yaml_1_1() {
        let text =
            "[yes, 'yes', 0x10, 010, 1_000, 1.50, 1.0, -3, ~, 1.2.3, !!str 5, 2001-01-01, on]";
        let expected =
            json!([true, "yes", 16, 8, 1000, 1.5, 1, -3, null, "1.2.3", "5", "2001-01-01", true]);
        assert_eq!(read(text), expected);
    }

    #[test]
    fn documents_with_anchors_and_blocks_become_json() {
        let text =
            "---\na: &x\n  b: 1\n  c: 2\nd:\n  <<: *x\n  c: 3\n1: |\n  text\n---\nsecond: 1\n";
        let expected = json!({"a": {"b": 1, "c": 2}, "d": {"b": 1, "c": 3}, "1": "text\n"});
        assert_eq!(read(text), expected);
        assert_eq!(read(""), Value::Null);
    }

    #[test]
    fn repeated_key_is_reported_with_its_line() {
        for text in ["a:\n  b: 1\n  b: 2\n", "{\"a\":\n{\"b\": 1,\n\"b\": 2}}"] {
            let mut faults = Vec::new();
            assert_eq!(parse(text.as_bytes(), &mut faults), Ok(json!({"a": {"b": 2}})));
            assert_eq!(faults, ["line 3: key \"b\" already set in map"]);
        }
    }

    #[test]
    fn nested_aliases_are_limited() {
        let mut text = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_string();
        for n in 1..12 {
            let items = vec![format!("*a{}", n - 1); 10].join(", ");
            text += &format!("a{n}: &a{n} [{items}]\n");
        }
        let error = parse(text.as_bytes(), &mut Vec::new()).unwrap_err();
        assert_eq!(error, "yaml: document contains excessive aliasing: the limit is 3 MiB");
        let chain: String = (1..200).map(|n| format!("a{n}: &a{n} [*a{}]\n", n - 1)).collect();
        let error = parse(("a0: &a0 [x]\n".to_string() + &chain).as_bytes(), &mut Vec::new());
        assert_eq!(error.unwrap_err(), "yaml: line 124: exceeded max depth");
        assert!(parse("[".repeat(5000).as_bytes(), &mut Vec::new()).is_err());
    }

    #[test]
    fn mappings_that_aliases_repeat_count_towards_the_limit_of_objects() {
        let text = |aliases| {
            format!("a: &a [{}]\nb: [{}]", ["{}"; 1000].join(","), vec!["*a"; aliases].join(","))
        };
        assert_eq!(read(&text(200))["b"][199][999], json!({}));
        let error = parse(text(250).as_bytes(), &mut Vec::new()).unwrap_err();
        assert_eq!(error, "the document has more than 250000 objects");
    }

    proptest! {
        #[test]
        fn any_text_is_read_without_panic(text in "[-a-c0-9:{}\\[\\],&*!'\"|>?#%@ \\n\\t.~<]{0,60}") {
            let _ = parse(text.as_bytes(), &mut Vec::new());
        }
    }
}
