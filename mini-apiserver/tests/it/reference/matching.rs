//! Compares a recorded body with an answer.
//!
//! Recorded strings contain placeholders such as `<uid-1>`. A numbered one stands for the same text
//! everywhere in a story; every other one stands for any text.

use std::collections::BTreeMap;

use serde_json::Value;

use super::cut::reshape;

/// The texts for which the numbered placeholders of a story stand.
#[derive(Clone, Debug, Default)]
pub struct Bindings {
    texts: BTreeMap<String, String>,
    lacks_managers: bool,
}

/// A part of a recorded string.
enum Part<'a> {
    Text(&'a str),
    Placeholder(&'a str),
}

fn parts(mut text: &str) -> Vec<Part<'_>> {
    let mut parts = Vec::new();
    while let Some(start) = text.find('<') {
        let Some(length) = text[start..].find('>') else { break };
        let name = &text[start + 1..start + length];
        if start > 0 {
            parts.push(Part::Text(&text[..start]));
        }
        parts.push(Part::Placeholder(name));
        text = &text[start + length + 1..];
    }
    if !text.is_empty() {
        parts.push(Part::Text(text));
    }
    parts
}

/// Whether a placeholder has a number. There is only one token in a story.
fn is_numbered(name: &str) -> bool {
    name == "jwt" || name.rsplit_once('-').is_some_and(|(_, number)| number.parse::<u32>().is_ok())
}

/// Whether a placeholder stands for the same text everywhere in a story. Times are whole seconds, so
/// that equal ones may be chance; later requests contain the last one.
fn is_bound(name: &str) -> bool {
    let kind = name.rsplit_once('-').map_or(name, |(kind, _)| kind);
    is_numbered(name) && !kind.ends_with("time")
}

impl Bindings {
    /// Returns no bindings. `lacks_managers` tells whether `managedFields` was removed from the whole
    /// recording.
    pub fn new(lacks_managers: bool) -> Self {
        Bindings { texts: BTreeMap::new(), lacks_managers }
    }

    /// Sets a numbered placeholder.
    pub fn set(&mut self, name: &str, value: impl ToString) {
        self.texts.insert(name.to_string(), value.to_string());
    }

    /// Replaces the placeholders of a request by their texts, and `<N times x>` by N letters.
    pub fn fill(&self, text: &str) -> String {
        let fill = |part| match part {
            Part::Text(text) => text.to_string(),
            Part::Placeholder(name) => match (self.texts.get(name), name.split_once(" times ")) {
                (Some(text), _) => text.clone(),
                (None, Some((count, letter))) if count.parse::<usize>().is_ok() => {
                    letter.repeat(count.parse().unwrap_or_default())
                }
                _ => format!("<{name}>"),
            },
        };
        parts(text).into_iter().map(fill).collect()
    }

    /// Replaces the placeholders in all strings of a request body.
    pub fn fill_value(&self, value: &Value) -> Value {
        match value {
            Value::String(text) => self.fill(text).into(),
            Value::Array(items) => items.iter().map(|item| self.fill_value(item)).collect(),
            Value::Object(fields) => Value::Object(
                fields
                    .iter()
                    .map(|(key, value)| (self.fill(key), self.fill_value(value)))
                    .collect(),
            ),
            other => other.clone(),
        }
    }

    /// Whether `found` is a text for which `expected` stands. Binds new placeholders.
    pub fn matches(&mut self, expected: &str, found: &str) -> bool {
        if let Some(start) = expected.strip_suffix('…') {
            // The recording is cut here.
            return found.starts_with(&self.fill(start.trim_end()));
        }
        let mut rest = found;
        let parts = parts(expected);
        for (at, part) in parts.iter().enumerate() {
            let name = match part {
                Part::Text(text) => match rest.strip_prefix(text) {
                    Some(after) => {
                        rest = after;
                        continue;
                    }
                    None => return false,
                },
                Part::Placeholder(name) => name,
            };
            if let Some(bound) = self.texts.get(*name).filter(|_| is_bound(name)) {
                match rest.strip_prefix(bound.as_str()) {
                    Some(after) => rest = after,
                    None => return false,
                }
                continue;
            }
            let end = match parts.get(at + 1) {
                Some(Part::Text(next)) => match rest.find(next) {
                    Some(end) => end,
                    None => return false,
                },
                _ => rest.len(),
            };
            if is_numbered(name) {
                self.texts.insert(name.to_string(), rest[..end].to_string());
            }
            rest = &rest[end..];
        }
        rest.is_empty()
    }

    /// Sorts a found list like the expected one, whose items can come in any order.
    pub fn sort(&self, expected: &Value, found: &mut Value) {
        let (Some(expected), Some(found)) = (expected.as_array(), found.as_array_mut()) else {
            return;
        };
        for (at, expected) in expected.iter().enumerate() {
            let is_equal = |found: &Value| {
                let mut differences = Vec::new();
                self.clone().compare(expected, found, &mut differences);
                differences.is_empty()
            };
            if let Some(equal) = (at..found.len()).find(|equal| is_equal(&found[*equal])) {
                found.swap(at, equal);
            }
        }
    }

    /// Compares a body and adds a line to `differences` for each field that differs.
    pub fn compare(&mut self, expected: &Value, found: &Value, differences: &mut Vec<String>) {
        self.compare_at(
            "",
            expected,
            &reshape(expected, found),
            is_complete(expected),
            differences,
        );
    }

    /// Returns a recorded body with the parts replaced in which `found` differs. The rest keeps its
    /// placeholders and cuts.
    pub fn refresh(&self, expected: &Value, found: &Value) -> Value {
        self.refresh_at(expected, &reshape(expected, found), is_complete(expected))
    }

    fn refresh_at(&self, expected: &Value, found: &Value, is_complete: bool) -> Value {
        let mut differences = Vec::new();
        self.clone().compare_at("", expected, found, is_complete, &mut differences);
        match (expected, found) {
            _ if differences.is_empty() => expected.clone(),
            (Value::Object(expected), Value::Object(found)) => {
                let field = |(name, found): (&String, &Value)| match expected.get(name) {
                    Some(old) => Some((name.clone(), self.refresh_at(old, found, is_complete))),
                    None if is_complete && name != "managedFields" => {
                        Some((name.clone(), found.clone()))
                    }
                    None => None,
                };
                Value::Object(found.iter().filter_map(field).collect())
            }
            (Value::Array(expected), Value::Array(found)) => {
                let item = |(index, found): (usize, &Value)| match expected.get(index) {
                    Some(old) => self.refresh_at(old, found, is_complete),
                    None => found.clone(),
                };
                found.iter().enumerate().map(item).collect()
            }
            _ => found.clone(),
        }
    }

    fn compare_at(
        &mut self,
        at: &str,
        expected: &Value,
        found: &Value,
        is_complete: bool,
        differences: &mut Vec<String>,
    ) {
        match (expected, found) {
            (Value::String(expected), Value::String(found)) if self.matches(expected, found) => {}
            (Value::String(text), found)
                if text.starts_with('<') && text.ends_with('>') && !found.is_null() =>
            {
                if !found.is_string() && is_bound(&text[1..text.len() - 1]) {
                    self.texts.insert(text[1..text.len() - 1].to_string(), found.to_string());
                }
            }
            (Value::Object(expected), Value::Object(found)) => {
                // The recording of an object is also cut if its metadata has a name, but no time of
                // creation.
                let is_cut = expected.get("metadata").is_some_and(|metadata| {
                    metadata.get("name").is_some() && metadata.get("creationTimestamp").is_none()
                });
                let is_complete = is_complete && !is_cut;
                // The descriptions of columns are sentences of Kubernetes, which are not copied.
                let is_column = at.contains("columnDefinitions");
                for (name, value) in expected {
                    if is_column && name == "description" {
                        continue;
                    }
                    let at = format!("{at}.{name}");
                    match found.get(name) {
                        Some(found) => self.compare_at(&at, value, found, is_complete, differences),
                        None => {
                            differences.push(format!("{at}: missing, expected {}", short(value)))
                        }
                    }
                }
                for (name, value) in found {
                    let is_expected = expected.keys().any(|known| self.fill(known) == *name);
                    let is_removed = self.lacks_managers && name == "managedFields";
                    if is_complete && !is_expected && !is_removed {
                        differences.push(format!("{at}.{name}: unexpected {}", short(value)));
                    }
                }
            }
            (Value::Array(expected), Value::Array(found)) if expected.len() == found.len() => {
                let mut found: Vec<&Value> = found.iter().collect();
                if at.ends_with(".managedFields") {
                    // They are ordered by time, and most recorded steps took less than a second.
                    let name = |entry: &Value| entry["manager"].to_string();
                    let place = |entry: &&Value| {
                        expected.iter().position(|known| name(known) == name(entry))
                    };
                    found.sort_by_key(place);
                }
                for (index, (expected, found)) in expected.iter().zip(found).enumerate() {
                    let at = format!("{at}[{index}]");
                    self.compare_at(&at, expected, found, is_complete, differences);
                }
            }
            (expected, found) if expected == found => {}
            (expected, found) => {
                let expected = match expected {
                    Value::String(text) => self.fill(text).into(),
                    other => other.clone(),
                };
                let (expected, found) = (short(&expected), short(found));
                differences.push(format!("{at}: expected {expected}\n        found    {found}"));
            }
        }
    }
}

/// A body with type and metadata is complete, others are cut to the fields that matter.
fn is_complete(body: &Value) -> bool {
    body.get("kind").is_some() && body.get("apiVersion").is_some() && body["metadata"].is_object()
}

fn short(value: &Value) -> String {
    let text = value.to_string();
    match text.char_indices().nth(700) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

#[test]
fn placeholder_stands_for_the_same_text_in_a_story() {
    let mut bindings = Bindings::default();
    assert!(bindings.matches("pods \"<rand-1>\" at <time-1>", "pods \"abc\" at noon"));
    assert!(bindings.matches("<rand-1>", "abc"));
    assert!(!bindings.matches("<rand-1>", "abd"));
    assert!(bindings.matches("<time-1>", "midnight"));
    assert_eq!(bindings.fill("/x/<rand-1>/<3 times y>"), "/x/abc/yyy");
}

#[test]
fn complete_body_may_have_no_other_fields() {
    let object =
        |metadata| serde_json::json!({"kind": "A", "apiVersion": "v1", "metadata": metadata});
    let expected = object(serde_json::json!({"name": "a", "creationTimestamp": "<time-1>"}));
    let found = serde_json::json!({"name": "b", "creationTimestamp": "noon", "uid": "u"});
    let found = object(found);
    let mut differences = Vec::new();
    Bindings::default().compare(&expected, &found, &mut differences);
    assert_eq!(differences.len(), 2, "{differences:?}");
}

#[test]
fn refreshed_body_keeps_its_placeholders_and_cuts() {
    let recorded = serde_json::json!({"uid": "<uid-1>", "data": {"a": "1", "gone": "2"}});
    let found = serde_json::json!({"uid": "u", "data": {"a": "3"}, "cut": true});
    let fresh = serde_json::json!({"uid": "<uid-1>", "data": {"a": "3"}});
    assert_eq!(Bindings::default().refresh(&recorded, &found), fresh);
}
