//! Writes YAML as Kubernetes does (sigs.k8s.io/yaml): keys are ordered, and a list is not indented
//! below its key.

use serde_json::Value;

/// The length of a key that needs no `?` before it. YAML limits how far a parser looks for the colon.
const IMPLICIT_KEY_BYTES_MAX: usize = 1000;

/// Returns a value as a YAML document.
pub fn write(value: &Value) -> String {
    let mut out = String::new();
    node(value, 0, &mut out);
    out
}

/// Appends a value to the current line, and what follows with an indentation.
fn node(value: &Value, indent: usize, out: &mut String) {
    let start = |index: usize, out: &mut String| {
        if index > 0 {
            out.push_str(&" ".repeat(indent));
        }
    };
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            for (index, (name, value)) in fields.iter().enumerate() {
                start(index, out);
                match inline(name) {
                    key if key.len() <= IMPLICIT_KEY_BYTES_MAX => out.push_str(&key),
                    key => out.push_str(&format!("? {key}\n{}", " ".repeat(indent))),
                }
                out.push(':');
                let inner = match value {
                    Value::Array(items) if !items.is_empty() => indent,
                    Value::Object(fields) if !fields.is_empty() => indent + 2,
                    _ => {
                        out.push(' ');
                        node(value, indent + 2, out);
                        continue;
                    }
                };
                out.push('\n');
                out.push_str(&" ".repeat(inner));
                node(value, inner, out);
            }
        }
        Value::Array(items) if !items.is_empty() => {
            for (index, item) in items.iter().enumerate() {
                start(index, out);
                out.push_str("- ");
                node(item, indent + 2, out);
            }
        }
        // Without indentation, a line `---` would end the document.
        Value::String(text) if indent > 0 && is_literal(text) => literal(text, indent, out),
        Value::String(text) => {
            out.push_str(&inline(text));
            out.push('\n');
        }
        other => {
            out.push_str(&other.to_string());
            out.push('\n');
        }
    }
}

/// Whether a text is written as a block of lines.
fn is_literal(text: &str) -> bool {
    let is_plain = |c: char| c == '\n' || !c.is_control() && !needs_escape(c);
    text.trim_end_matches('\n').contains(|c| c != '\n')
        && text.contains('\n')
        && !text.starts_with([' ', '\n'])
        && !text.contains(" \n")
        && !text.ends_with(' ')
        && text.chars().all(is_plain)
}

/// Whether YAML 1.1 forbids a character, or takes it for a line break or a byte order mark.
fn needs_escape(c: char) -> bool {
    matches!(c, '\u{85}' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

fn literal(text: &str, indent: usize, out: &mut String) {
    let (body, chomping) = match text.strip_suffix('\n') {
        None => (text, "|-\n"),
        Some(body) if body.ends_with('\n') => (body, "|+\n"),
        Some(body) => (body, "|\n"),
    };
    out.push_str(chomping);
    for line in body.split('\n') {
        if !line.is_empty() {
            out.push_str(&" ".repeat(indent));
            out.push_str(line);
        }
        out.push('\n');
    }
}

/// Returns a text in the simplest style in which it is read as the same text.
fn inline(text: &str) -> String {
    let is_special = text.chars().any(|c| c.is_control() || needs_escape(c));
    let is_other_type =
        text == "<<" || !super::plain_scalar(text).is_string() || is_time(text) || is_base_60(text);
    if is_special || is_other_type {
        // JSON escapes all but a few characters that YAML does not print.
        let escape = |c: char| match c {
            c if needs_escape(c) || ('\u{7f}'..='\u{9f}').contains(&c) => {
                format!("\\u{:04x}", c as u32)
            }
            c => c.to_string(),
        };
        return Value::from(text).to_string().chars().map(escape).collect();
    }
    let is_indicator = |c: char| ",[]{}#&*!|>'\"%@`".contains(c);
    let begins_mark = text.starts_with(['-', '?', ':'])
        && text[1..].chars().next().is_none_or(|c| c == ' ' || ",[]{}".contains(c));
    let is_quoted = text.starts_with(is_indicator)
        || begins_mark
        || text.starts_with([' ', '='])
        || text.ends_with([' ', ':'])
        || text.contains(": ")
        || text.contains(" #")
        || text.starts_with("---")
        || text.starts_with("...");
    if is_quoted { format!("'{}'", text.replace('\'', "''")) } else { text.to_string() }
}

/// Whether YAML 1.1 can take a text for a time.
fn is_time(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_digit())
        && text.find('-') == Some(4)
        && text.chars().all(|c| c.is_ascii_digit() || "-:.+TtZ ".contains(c))
}

/// Whether YAML 1.1 takes a text for a number such as `1:30` (go-yaml `base60float`).
fn is_base_60(text: &str) -> bool {
    let has_digits = |text: &str| text.chars().all(|c| c.is_ascii_digit() || c == '_');
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let Some((first, rest)) = whole.split_once(':') else { return false };
    let first = first.trim_prefix(['-', '+']);
    let is_minute = |part: &str| {
        part.len() <= 2 && has_digits(part) && part.parse::<u8>().is_ok_and(|number| number < 60)
    };
    first.starts_with(|c: char| c.is_ascii_digit())
        && has_digits(first)
        && rest.split(':').all(is_minute)
        && has_digits(fraction)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    #[test]
    fn long_key_is_read_back() {
        let key = "k".repeat(2000);
        for value in [json!(1), json!("a\nb\n"), json!([1, 2]), json!({ "a": 1, "b": [] })] {
            let document = json!({ &key: value, "list": [{ &key: value, "z": 1 }] });
            let text = write(&document);
            assert_eq!(super::super::parse(text.as_bytes(), &mut Vec::new()), Ok(document));
        }
    }

    #[test]
    fn text_with_a_document_marker_is_read_back() {
        let text = write(&json!("---\nf"));
        assert_eq!(super::super::parse(text.as_bytes(), &mut Vec::new()), Ok(json!("---\nf")));
    }

    #[test]
    fn characters_that_yaml_forbids_are_escaped() {
        assert_eq!(
            write(&json!(["a\u{fffe}", "\u{ffff}\nb"])),
            "- \"a\\ufffe\"\n- \"\\uffff\\nb\"\n"
        );
    }

    #[test]
    fn document_has_the_form_of_kubernetes() {
        let value = json!({
            "a": { "b": [{ "c": "1", "d": "x" }, {}, []], "empty": {} },
            "lines": "one\ntwo\n",
            "no": null,
            "time": "2001-01-01T00:00:00Z",
            "port": "1:30",
            "server": "10.0.0.1:6443",
            "star": "*",
            "uid": "13b9740f-a241",
        });
        let expected = "a:\n  b:\n  - c: \"1\"\n    d: x\n  - {}\n  - []\n  empty: {}\nlines: |\n  \
                        one\n  two\n\"no\": null\nport: \"1:30\"\nserver: 10.0.0.1:6443\nstar: '*'\n\
                        time: \"2001-01-01T00:00:00Z\"\nuid: 13b9740f-a241\n";
        assert_eq!(write(&value), expected);
    }

    fn any_value() -> impl Strategy<Value = Value> {
        let text = prop_oneof!["[-a-c0-9:{}\\[\\],&*!'\"|>?#%@` \\n\\t.~<=]{0,12}", ".{0,5}"];
        let leaf = prop_oneof![
            text.clone().prop_map(Value::from),
            any::<i64>().prop_map(Value::from),
            any::<bool>().prop_map(Value::from),
            Just(Value::Null),
        ];
        leaf.prop_recursive(4, 20, 4, move |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                prop::collection::btree_map(text.clone(), inner, 0..4)
                    .prop_map(|fields| Value::Object(fields.into_iter().collect())),
            ]
        })
    }

    proptest! {
        #[test]
        fn written_value_is_read_as_the_same_value(value in any_value()) {
            let text = write(&value);
            let mut faults = Vec::new();
            prop_assert_eq!(super::super::parse(text.as_bytes(), &mut faults), Ok(value), "{}", text);
        }
    }
}
