//! Writes JSON values as block-style YAML.

use serde_json::Value;

/// The words that YAML 1.1, and therefore kubectl, does not read as strings.
const KEYWORDS: [&str; 9] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null"];

/// Returns one document for each value.
pub(super) fn documents(values: &[Value]) -> String {
    Vec::from_iter(values.iter().map(|it| lines(it).join("\n") + "\n")).join("---\n")
}

fn lines(value: &Value) -> Vec<String> {
    match value {
        Value::Object(fields) if is_block(value) => {
            fields.iter().flat_map(|(key, value)| field(key, value)).collect()
        }
        Value::Array(items) if is_block(value) => items.iter().flat_map(item).collect(),
        Value::String(text) => vec![string(text)],
        _ => vec![value.to_string()],
    }
}

fn is_block(value: &Value) -> bool {
    value.get(0).is_some() || value.as_object().is_some_and(|it| !it.is_empty())
}

fn field(key: &str, value: &Value) -> Vec<String> {
    if !is_block(value) {
        return vec![format!("{}: {}", string(key), lines(value).concat())];
    }
    let nested = lines(value).into_iter().map(|it| format!("  {it}"));
    [format!("{}:", string(key))].into_iter().chain(nested).collect()
}

fn item(value: &Value) -> Vec<String> {
    let prefixes = ["- "].into_iter().chain(std::iter::repeat("  "));
    prefixes.zip(lines(value)).map(|(prefix, line)| format!("{prefix}{line}")).collect()
}

fn string(text: &str) -> String {
    let is_plain = text.starts_with(|it: char| it.is_ascii_alphabetic() || it == '/')
        && text.chars().all(|it| it.is_ascii_alphanumeric() || "-_./".contains(it))
        && !KEYWORDS.contains(&text.to_lowercase().as_str());
    if is_plain {
        text.to_owned()
    } else {
        Value::from(text).to_string().chars().map(escape).collect()
    }
}

/// Escapes the characters that JSON allows in a string, but that YAML forbids or reads as a line break.
fn escape(character: char) -> String {
    match character {
        '\u{7f}'..='\u{9f}' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}' => {
            format!("\\u{:04x}", u32::from(character))
        }
        _ => character.to_string(),
    }
}
