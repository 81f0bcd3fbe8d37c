//! The paths of printer columns and selectable fields, for example `.spec.ports[*].name`.
//!
//! Supports the part of JSONPath that definitions use: fields, quoted fields, indexes, `*`, and
//! filters that compare one field with a text (`.status.conditions[?(@.type=="Ready")].status`).

use serde_json::Value;

/// A parsed path.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct JsonPath(Vec<Step>);

#[derive(Clone, Debug, PartialEq)]
enum Step {
    Field(String),
    Index(i64),
    All,
    Filter { field: JsonPath, equal: bool, value: Value },
}

impl JsonPath {
    /// Parses a path.
    ///
    /// # Errors
    /// The text is no path; the message has the expected part and its position.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut steps = Vec::new();
        let mut rest = text.trim_start_matches('$');
        while !rest.is_empty() {
            let at = text.len() - rest.len();
            let wrong = |expected: &str| format!("{text}: expected {expected} at byte {at}");
            if let Some(after) = rest.strip_prefix('[') {
                let end = end_of_bracket(after).ok_or_else(|| wrong("a closing bracket"))?;
                steps.push(bracket(&after[..end]).ok_or_else(|| wrong("an index or a filter"))?);
                rest = &after[end + 1..];
            } else {
                let after = rest.strip_prefix('.').ok_or_else(|| wrong("a dot"))?;
                let name = field(after);
                if after.is_empty() && steps.is_empty() {
                    break;
                }
                rest = &after[name.len()..];
                match name {
                    "" if rest.starts_with('[') => {}
                    "" => return Err(wrong("a name")),
                    "*" => steps.push(Step::All),
                    name => steps.push(Step::Field(name.replace("\\.", "."))),
                }
            }
        }
        Ok(JsonPath(steps))
    }

    /// Returns the values at the path, in order.
    pub fn find<'a>(&self, value: &'a Value) -> Vec<&'a Value> {
        let mut found = vec![value];
        for step in &self.0 {
            found = found.into_iter().flat_map(|value| step.apply(value)).collect();
        }
        found
    }
}

impl Step {
    fn apply<'a>(&self, value: &'a Value) -> Vec<&'a Value> {
        match (self, value) {
            (Step::Field(name), Value::Object(fields)) => fields.get(name).into_iter().collect(),
            (Step::Index(index), Value::Array(items)) => {
                let index = if *index < 0 { items.len() as i64 + index } else { *index };
                usize::try_from(index).ok().and_then(|index| items.get(index)).into_iter().collect()
            }
            (Step::All, Value::Array(items)) => items.iter().collect(),
            (Step::All, Value::Object(fields)) => fields.values().collect(),
            (Step::Filter { field, equal, value }, Value::Array(items)) => {
                let holds = |item: &&Value| (field.find(item).first() == Some(&value)) == *equal;
                items.iter().filter(holds).collect()
            }
            _ => Vec::new(),
        }
    }
}

/// Returns the name at the start of `text`; a backslash quotes a dot.
fn field(text: &str) -> &str {
    let mut quoted = false;
    let end = text.find(|c| {
        let ends = !quoted && matches!(c, '.' | '[');
        quoted = c == '\\';
        ends
    });
    &text[..end.unwrap_or(text.len())]
}

fn end_of_bracket(text: &str) -> Option<usize> {
    let mut quote = None;
    text.char_indices()
        .find(|(_, c)| match (quote, c) {
            (None, ']') => true,
            (None, '\'' | '"') => {
                quote = Some(*c);
                false
            }
            (Some(open), c) if open == *c => {
                quote = None;
                false
            }
            _ => false,
        })
        .map(|(at, _)| at)
}

fn bracket(text: &str) -> Option<Step> {
    if text == "*" {
        return Some(Step::All);
    }
    if let Some(name) = unquote(text) {
        return Some(Step::Field(name.to_string()));
    }
    if let Some(filter) = text.strip_prefix("?(").and_then(|text| text.strip_suffix(')')) {
        let (equal, operator) = if filter.contains("==") { (true, "==") } else { (false, "!=") };
        let (field, value) = filter.split_once(operator)?;
        let field = JsonPath::parse(field.trim().strip_prefix('@')?).ok()?;
        let value = match unquote(value.trim()) {
            Some(text) => text.into(),
            None => serde_json::from_str(value.trim()).ok()?,
        };
        return Some(Step::Filter { field, equal, value });
    }
    text.parse().ok().map(Step::Index)
}

fn unquote(text: &str) -> Option<&str> {
    let inner = |quote| text.strip_prefix(quote)?.strip_suffix(quote);
    inner('\'').or_else(|| inner('"'))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    #[test]
    fn path_finds_the_values_that_kubectl_shows() {
        let object = json!({
            "spec": {"a.b": 1, "list": [{"n": 1}, {"n": 2}]},
            "status": {"conditions": [{"type": "A", "status": "True"}, {"type": "B"}]},
        });
        for (path, expected) in [
            (".spec.list[*].n", json!([1, 2])),
            (".spec.list[1].n", json!([2])),
            (".spec.list[-1].n", json!([2])),
            (".spec.a\\.b", json!([1])),
            (".spec['a.b']", json!([1])),
            (".status.conditions[?(@.type==\"A\")].status", json!(["True"])),
            (".spec.none", json!([])),
        ] {
            let path = JsonPath::parse(path).expect(path);
            assert_eq!(json!(path.find(&object)), expected, "{path:?}");
        }
        for path in ["spec", ".a[", ".a..b", ".a[x]"] {
            assert!(JsonPath::parse(path).is_err(), "{path}");
        }
    }

    proptest! {
        #[test]
        fn parser_never_panics(text in "[.a\\[\\]()?@='\"*\\\\0-9 ]{0,20}") {
            let _ = JsonPath::parse(&text);
        }
    }
}
