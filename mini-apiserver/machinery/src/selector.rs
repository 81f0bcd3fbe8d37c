//! Label and field selectors of lists and watches.

use std::borrow::Borrow;

use serde_json::Value;

use crate::{Resource, Status};

/// One condition on a label, with the key of the label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Label {
    /// The label has one of the values.
    In(String, Vec<String>),
    /// The label is absent or has none of the values.
    NotIn(String, Vec<String>),
    /// The label has any value.
    Exists(String),
    /// The label is absent.
    Absent(String),
    /// The label is a greater number.
    Greater(String, i64),
    /// The label is a smaller number.
    Less(String, i64),
}

impl Label {
    /// Parses the parameter `labelSelector` of a URL.
    ///
    /// # Errors
    /// The message of Kubernetes.
    pub fn parse_all(text: &str) -> Result<Vec<Label>, String> {
        labels::parse(text)
    }

    /// Converts an item of `matchExpressions`.
    pub fn new(key: String, operator: &str, values: Vec<String>) -> Label {
        match operator {
            "In" => Label::In(key, values),
            "NotIn" => Label::NotIn(key, values),
            "Exists" => Label::Exists(key),
            _ => Label::Absent(key),
        }
    }

    /// Whether the condition holds. `value` returns the value of a label by its key.
    pub fn matches<'v>(&self, value: impl Fn(&str) -> Option<&'v str>) -> bool {
        let number = |key| value(key).and_then(|value| value.parse::<i64>().ok());
        let is_in = |key, values: &[String]| values.iter().any(|one| value(key) == Some(one));
        match self {
            Label::In(key, values) => is_in(key, values),
            Label::NotIn(key, values) => !is_in(key, values),
            Label::Exists(key) => value(key).is_some(),
            Label::Absent(key) => value(key).is_none(),
            Label::Greater(key, than) => number(key).is_some_and(|number| number > *than),
            Label::Less(key, than) => number(key).is_some_and(|number| number < *than),
        }
    }
}

/// One condition on a field.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Field {
    /// The path, for example `spec.nodeName`.
    path: String,
    equal: bool,
    value: String,
    /// The value of the field in an object that lacks it.
    absent: &'static str,
}

/// Conditions on labels and fields; all must hold.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selector {
    labels: Vec<Label>,
    fields: Vec<Field>,
}

impl Selector {
    /// Parses the two selector parameters of a URL for objects of a resource.
    ///
    /// # Errors
    /// 400 with the invalid part.
    pub fn parse(labels: &str, fields: &str, resource: &Resource) -> Result<Selector, Status> {
        let labels = labels::parse(labels).map_err(Status::bad_request)?;
        let mut is_escaped = false;
        let is_separator = |c: char| {
            let was_escaped = std::mem::replace(&mut is_escaped, false);
            is_escaped = c == '\\' && !was_escaped;
            c == ',' && !was_escaped
        };
        let parts = fields.split(is_separator).filter(|part| !part.is_empty());
        let fields =
            parts.map(|part| parse_field(fields, part, resource)).collect::<Result<_, _>>();
        labels.iter().try_for_each(check_values).map_err(Status::bad_request)?;
        Ok(Selector { labels, fields: fields.map_err(Status::bad_request)? })
    }

    /// Returns a selector of the object with this name.
    pub fn of_name(name: &str) -> Selector {
        let field =
            Field { path: "metadata.name".into(), equal: true, value: name.into(), absent: "" };
        Selector { labels: Vec::new(), fields: vec![field] }
    }

    /// Converts a `LabelSelector` of an object's spec. An empty one selects everything.
    pub fn of_labels(selector: &Value) -> Selector {
        let mut labels = Vec::new();
        for (key, value) in selector["matchLabels"].as_object().into_iter().flatten() {
            labels.push(Label::In(key.clone(), vec![text(value)]));
        }
        for wanted in selector["matchExpressions"].as_array().into_iter().flatten() {
            let key = text(&wanted["key"]);
            let values = wanted["values"].as_array().into_iter().flatten().map(text).collect();
            labels.push(Label::new(key, &text(&wanted["operator"]), values));
        }
        Selector { labels, fields: Vec::new() }
    }

    /// Whether the selector selects everything.
    pub fn is_empty(&self) -> bool {
        self.labels.is_empty() && self.fields.is_empty()
    }

    /// Whether all conditions hold.
    pub fn matches(&self, object: &Value) -> bool {
        self.matches_labels(&object["metadata"]["labels"])
            && self.matches_fields(|path| Selector::field(object, path))
    }

    /// Whether the conditions on fields hold. `value` returns [`Selector::field`] for a path.
    pub fn matches_fields<V: Borrow<Value>>(&self, value: impl Fn(&str) -> V) -> bool {
        self.fields.iter().all(|field| field.matches(value(&field.path).borrow()))
    }

    /// Whether it has a condition on labels.
    pub fn has_labels(&self) -> bool {
        !self.labels.is_empty()
    }

    /// Returns the value of an object that a condition on a path compares.
    pub fn field<'a>(object: &'a Value, path: &str) -> &'a Value {
        let found = path.split('.').fold(object, |value, name| &value[name]);
        let is_source = path == "source.component" && found.is_null();
        if is_source { &object["reportingComponent"] } else { found }
    }

    /// Whether the conditions on labels hold for `labels`, a JSON object or null.
    pub fn matches_labels(&self, labels: &Value) -> bool {
        self.labels.iter().all(|label| label.matches(|key| labels.get(key)?.as_str()))
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_string()
}

impl Field {
    fn matches(&self, found: &Value) -> bool {
        let is = match found {
            Value::String(text) => *text == self.value,
            Value::Null => self.value == self.absent,
            other => format!("{other}") == self.value,
        };
        is == self.equal
    }
}

/// Returns a value of a field selector, in which `\`, `,` and `=` follow a backslash.
fn unescape(text: &str) -> Result<String, String> {
    let (mut value, mut chars) = (String::new(), text.chars());
    while let Some(c) = chars.next() {
        value.push(match (c, (c == '\\').then(|| chars.next()).flatten()) {
            ('\\', Some(escaped @ ('\\' | ',' | '='))) => escaped,
            ('\\', other) => {
                let other = String::from_iter(other);
                return Err(format!("invalid field selector: invalid escape sequence: \\{other}"));
            }
            ('=', _) => {
                return Err("invalid field selector: unescaped character in value: 61".into());
            }
            (c, _) => c,
        });
    }
    Ok(value)
}

fn parse_field(whole: &str, part: &str, resource: &Resource) -> Result<Field, String> {
    let Some((name, value)) = part.split_once('=') else {
        return Err(format!("invalid selector: '{whole}'; can't understand '{part}'"));
    };
    let (name, equal, value) = match name.strip_suffix('!') {
        Some(name) => (name, false, unescape(value)?),
        None => (name, true, unescape(value.trim_prefix('='))?),
    };
    let own = &resource.selectable_fields;
    let is_default = own.is_empty() && !resource.is_custom();
    let path = match own.iter().find(|(known, _)| known == name) {
        Some((_, path)) => path,
        None if name == "metadata.name"
            || name == "metadata.namespace" && (resource.is_namespaced || is_default) =>
        {
            name
        }
        None if !resource.is_custom() && resource.kind == "Job" => {
            return Err(format!("field label {name:?} not supported for Job"));
        }
        None if resource.id() == ("resource.k8s.io", "resourceslices") => {
            let (version, kind) = (resource.api_version(), &resource.kind);
            return Err(format!("field label not supported for {version}, Kind={kind}: {name}"));
        }
        None if is_default => {
            let known = "\"metadata.name\", \"metadata.namespace\"";
            return Err(format!("{name:?} is not a known field selector: only {known}"));
        }
        None => return Err(format!("field label not supported: {name}")),
    };
    let absent = match name {
        _ if resource.is_custom() => "",
        "spec.hostNetwork" | "spec.unschedulable" => "false",
        "status.replicas" | "status.successful" => "0",
        _ => "",
    };
    Ok(Field { path: path.to_string(), equal, value, absent })
}

fn check_values(label: &Label) -> Result<(), String> {
    let (Label::In(key, values) | Label::NotIn(key, values)) = label else { return Ok(()) };
    for (at, value) in values.iter().enumerate() {
        let faults = crate::validate::formats::label_value(value).join("; ");
        if !faults.is_empty() {
            let cause = format!("values[{at}][{key}]: Invalid value: {value:?}: {faults}");
            return Err(format!("unable to parse requirement: {cause}"));
        }
    }
    Ok(())
}

/// The grammar of label selectors (k8s.io/apimachinery/pkg/labels/selector.go).
mod labels {
    use super::Label;
    use crate::validate::formats::qualified_name;

    #[derive(Clone, Debug, PartialEq)]
    enum Token {
        Word(String),
        Symbol(&'static str),
        End,
    }

    impl Token {
        /// The token as messages show it.
        fn shown(&self) -> &str {
            match self {
                Token::Word(word) => word,
                Token::Symbol(symbol) => symbol,
                Token::End => "",
            }
        }
    }

    fn tokens(text: &str) -> Vec<Token> {
        const SYMBOLS: [&str; 9] = ["!=", "==", "=", "!", ",", "(", ")", ">", "<"];
        let mut rest = text.trim_start();
        let mut tokens = Vec::new();
        while !rest.is_empty() {
            if let Some(symbol) = SYMBOLS.into_iter().find(|symbol| rest.starts_with(symbol)) {
                tokens.push(Token::Symbol(symbol));
                rest = &rest[symbol.len()..];
            } else {
                let end = |c: char| c.is_whitespace() || "!=,()<>".contains(c);
                let end = rest.find(end).unwrap_or(rest.len());
                tokens.push(Token::Word(rest[..end].to_string()));
                rest = &rest[end..];
            }
            rest = rest.trim_start();
        }
        tokens.push(Token::End);
        tokens
    }

    /// Parses a label selector; an empty one has no conditions.
    ///
    /// # Errors
    /// The message of Kubernetes.
    pub(super) fn parse(text: &str) -> Result<Vec<Label>, String> {
        let mut parser = Parser { tokens: tokens(text), at: 0 };
        let mut labels = Vec::new();
        while *parser.peek() != Token::End {
            labels.push(parser.requirement()?);
            match parser.next() {
                Token::Symbol(",") if *parser.peek() != Token::End => {}
                Token::Symbol(",") => return Err("found '', expected: identifier after ','".into()),
                Token::End => break,
                other => {
                    let found = other.shown();
                    return Err(format!("found '{found}', expected: ',' or 'end of string'"));
                }
            }
        }
        Ok(labels)
    }

    struct Parser {
        tokens: Vec<Token>,
        at: usize,
    }

    impl Parser {
        fn peek(&self) -> &Token {
            &self.tokens[self.at]
        }

        /// Returns the next token; the last one again at the end.
        fn next(&mut self) -> Token {
            let token = self.tokens[self.at].clone();
            self.at = (self.at + 1).min(self.tokens.len() - 1);
            token
        }

        fn requirement(&mut self) -> Result<Label, String> {
            let absent = *self.peek() == Token::Symbol("!");
            if absent {
                self.next();
            }
            let key = match self.next() {
                Token::Word(word) => word,
                other => return Err(format!("found '{}', expected: identifier", other.shown())),
            };
            let errors = qualified_name(&key).join("; ");
            if !errors.is_empty() {
                let cause = format!("<nil>: Invalid value: {key:?}: {errors}");
                return Err(format!("unable to parse requirement: {cause}"));
            }
            if absent {
                return Ok(Label::Absent(key));
            }
            if matches!(self.peek(), Token::End | Token::Symbol(",")) {
                return Ok(Label::Exists(key));
            }
            let operator = self.next();
            match &operator {
                Token::Symbol("=" | "==") => Ok(Label::In(key, vec![self.value()])),
                Token::Symbol("!=") => Ok(Label::NotIn(key, vec![self.value()])),
                Token::Symbol(">") => Ok(Label::Greater(key, self.number()?)),
                Token::Symbol("<") => Ok(Label::Less(key, self.number()?)),
                Token::Word(word) if word == "in" => Ok(Label::In(key, self.values()?)),
                Token::Word(word) if word == "notin" => Ok(Label::NotIn(key, self.values()?)),
                other => {
                    let found = other.shown();
                    let expected = "in, notin, =, ==, !=, gt, lt";
                    Err(format!(
                        "unable to parse requirement: found '{found}', expected: {expected}"
                    ))
                }
            }
        }

        /// Returns the value after `=`, which can be empty.
        fn value(&mut self) -> String {
            match self.peek() {
                Token::Word(word) => {
                    let word = word.clone();
                    self.next();
                    word
                }
                _ => String::new(),
            }
        }

        fn number(&mut self) -> Result<i64, String> {
            let value = self.value();
            value.parse().map_err(|_| {
                format!("for 'Gt', 'Lt' operators, the value must be an integer: found {value:?}")
            })
        }

        fn values(&mut self) -> Result<Vec<String>, String> {
            let open = self.next();
            if open != Token::Symbol("(") {
                return Err(format!("found '{}' expected: '('", open.shown()));
            }
            let mut values = vec![self.value()];
            loop {
                match self.next() {
                    Token::Symbol(",") => values.push(self.value()),
                    Token::Symbol(")") => break,
                    other => {
                        return Err(format!("found '{}', expected: ',' or ')'", other.shown()));
                    }
                }
            }
            Ok(values)
        }
    }
}

/// Returns labels as `key=value` pairs.
pub(crate) fn format_labels(labels: &Value) -> String {
    let labels = labels.as_object().into_iter().flatten();
    let labels = labels.map(|(key, value)| format!("{key}={}", value.as_str().unwrap_or_default()));
    labels.collect::<Vec<_>>().join(",")
}

/// Returns a `LabelSelector` in the form of a URL parameter.
pub(crate) fn format_selector(selector: &Value) -> String {
    let expressions = selector["matchExpressions"].as_array().into_iter().flatten();
    let expression = |expression: &Value| {
        let key = expression["key"].as_str().unwrap_or_default();
        let values = expression["values"].as_array().into_iter().flatten();
        let values = values.filter_map(Value::as_str).collect::<Vec<_>>().join(",");
        match expression["operator"].as_str() {
            Some("In") => format!("{key} in ({values})"),
            Some("NotIn") => format!("{key} notin ({values})"),
            Some("DoesNotExist") => format!("!{key}"),
            _ => key.to_string(),
        }
    };
    let labels =
        [format_labels(&selector["matchLabels"])].into_iter().filter(|text| !text.is_empty());
    labels.chain(expressions.map(expression)).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn resource(plural: &str) -> &'static Resource {
        Resource::builtin().iter().find(|resource| resource.plural == plural).expect(plural)
    }

    #[test]
    fn label_selector_selects_objects_by_all_its_conditions() {
        let object = json!({"metadata": {"labels": {"app": "a", "tier": "web", "size": "5"}}});
        for (selector, expected) in [
            ("", true),
            ("app=a", true),
            ("app==a,tier!=db", true),
            ("app in (a, b),tier notin (db)", true),
            ("app,!gone", true),
            ("size>4,size<6", true),
            ("app=b", false),
            ("gone", false),
            ("!app", false),
            ("gone=", false),
        ] {
            let parsed = Selector::parse(selector, "", resource("pods")).expect(selector);
            assert_eq!(parsed.matches(&object), expected, "{selector}");
        }
    }

    #[test]
    fn invalid_selector_gives_the_message_of_kubernetes() {
        for (labels, fields, message) in [
            ("a==b==c", "", "found '==', expected: ',' or 'end of string'"),
            ("a=b,", "", "found '', expected: identifier after ','"),
            (
                "/a=b",
                "",
                "unable to parse requirement: <nil>: Invalid value: \"/a\": prefix part must be non-empty",
            ),
            (
                "",
                "data.colour=red",
                "\"data.colour\" is not a known field selector: only \"metadata.name\", \
                 \"metadata.namespace\"",
            ),
        ] {
            assert_eq!(
                Selector::parse(labels, fields, resource("configmaps")).unwrap_err().message,
                message
            );
        }
    }

    proptest! {
        #[test]
        fn parser_never_panics(text in "[a-c!=<>(), in]{0,20}") {
            let _ = Selector::parse(&text, &text, resource("pods"));
        }
    }
}
