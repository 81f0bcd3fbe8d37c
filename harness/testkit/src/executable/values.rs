//! Says which values have made a condition in CEL false. It splits the text at its outermost operators and macros, and
//! evaluates the parts.

use apimachinery::custom::expression::{Expression, Variables};
use serde_json::Value;

use crate::text::abridge;

/// The number of lines, and the length of a value.
const LINES_MAX: usize = 5;
const VALUE_MAX: usize = 160;

/// The variables of an expression with their values.
type Bound = Vec<(String, Value)>;

/// Returns lines with the values that a false condition has seen.
pub(super) fn explain(condition: &str, variables: Bound) -> Vec<String> {
    let mut lines = Vec::new();
    add(condition, &variables, &mut lines);
    lines.dedup();
    lines.truncate(LINES_MAX);
    lines
}

fn evaluate(text: &str, bound: &Bound) -> Option<Value> {
    let names = Vec::from_iter(bound.iter().map(|(name, _)| name.as_str()));
    let mut variables = Variables::new();
    bound.iter().for_each(|(name, value)| variables.set(name, value));
    Expression::compile(text, &names).ok()?.evaluate(&variables).ok()
}

/// Returns the characters outside of strings, each with its offset and the number of brackets around it.
fn characters(text: &str) -> Vec<(usize, char, usize)> {
    let (mut found, mut depth, mut quote, mut is_escaped) = (Vec::new(), 0usize, None, false);
    for (offset, c) in text.char_indices() {
        match (quote, c) {
            (Some(_), _) if std::mem::take(&mut is_escaped) => {}
            (Some(_), '\\') => is_escaped = true,
            (Some(open), _) => quote = (c != open).then_some(open),
            (None, '\'' | '"') => quote = Some(c),
            (None, _) => {
                depth = depth.saturating_sub(usize::from(")]}".contains(c)));
                found.push((offset, c, depth));
                depth += usize::from("([{".contains(c));
            }
        }
    }
    found
}

/// Splits a text at the first of these operators outside of brackets.
fn split<'a>(text: &'a str, operators: &[&str]) -> Option<[&'a str; 2]> {
    characters(text).into_iter().filter(|it| it.2 == 0).find_map(|(offset, ..)| {
        let rest = operators.iter().find_map(|it| text[offset..].strip_prefix(it))?;
        Some([text[..offset].trim(), rest.trim()])
    })
}

/// Splits `HEAD(INNER)`.
fn call(text: &str) -> Option<(&str, &str)> {
    let inner = text.strip_suffix(')')?;
    let (open, ..) = characters(text).into_iter().rfind(|it| it.1 == '(' && it.2 == 0)?;
    Some((&text[..open], inner.get(open + 1..)?))
}

/// Returns a value, with the names of objects in their place.
fn show(value: &Value) -> String {
    match (value, value["metadata"]["name"].as_str()) {
        (Value::Array(items), _) => {
            format!("[{}]", Vec::from_iter(items.iter().map(show)).join(", "))
        }
        (_, Some(name)) => match value["metadata"]["namespace"].as_str() {
            Some(namespace) => format!("{namespace}/{name}"),
            None => name.to_owned(),
        },
        _ => value.to_string(),
    }
}

fn add_value(text: &str, bound: &Bound, lines: &mut Vec<String>) {
    // A literal says its value itself.
    if evaluate(text, &Bound::new()).is_none() {
        lines.extend(
            evaluate(text, bound).map(|it| format!("{text} is {}", abridge(&show(&it), VALUE_MAX))),
        );
    }
}

fn add(text: &str, bound: &Bound, lines: &mut Vec<String>) {
    let text = text.trim();
    if let Some([condition, _]) = split(text, &["?"]) {
        return add_value(condition, bound, lines);
    }
    if let Some(parts) = split(text, &["||"]).or_else(|| split(text, &["&&"])) {
        let false_parts = parts.into_iter().filter(|it| evaluate(it, bound) == Some(false.into()));
        return false_parts.for_each(|part| add(part, bound, lines));
    }
    if let Some(sides) = split(text, &["==", "!=", "<=", ">=", "<", ">", " in "]) {
        return sides.into_iter().for_each(|side| add_value(side, bound, lines));
    }
    let (positive, is_negated) = text.strip_prefix('!').map_or((text, false), |it| (it, true));
    let Some((head, inner)) = call(positive) else { return add_value(positive, bound, lines) };
    let (list, name) = head.rsplit_once('.').unwrap_or((inner, head));
    match (name, split(inner, &[","])) {
        ("", _) if !is_negated => add(inner, bound, lines),
        ("has", _) => add_value(inner.rsplit_once('.').map_or(inner, |it| it.0), bound, lines),
        ("all", Some([variable, condition])) if !is_negated => {
            let wrong = evaluate(&format!("{list}.filter({variable}, !({condition}))[0]"), bound);
            let Some(wrong) = wrong else { return };
            lines.push(format!("{variable} is {}", abridge(&show(&wrong), VALUE_MAX)));
            add(condition, &[bound.clone(), vec![(variable.to_owned(), wrong)]].concat(), lines);
        }
        ("exists", Some([variable, condition])) if !is_negated => {
            // The element that meets the first part of the condition is the one that was meant.
            let first = split(condition, &["&&"]).map_or("true", |[first, _]| first);
            let near = evaluate(&format!("{list}.filter({variable}, {first})"), bound);
            let Some(Value::Array(near)) = near else { return add_value(list, bound, lines) };
            let [near] = &near[..] else { return add_value(list, bound, lines) };
            lines.push(format!("{variable} is {}", abridge(&show(near), VALUE_MAX)));
            add(
                condition,
                &[bound.clone(), vec![(variable.to_owned(), near.clone())]].concat(),
                lines,
            );
        }
        ("exists" | "exists_one", Some([variable, condition])) => {
            add_value(&format!("{list}.filter({variable}, {condition})"), bound, lines);
        }
        _ => add_value(list, bound, lines),
    }
}

#[test]
fn false_condition_names_the_values_that_it_saw() {
    let map = |name, color| serde_json::json!({ "metadata": { "name": name }, "color": color });
    let maps = Value::from_iter([map("sky", "blue"), map("sea", "green")]);
    for (condition, expected) in [
        ("maps.size() == 3 && true", &["maps.size() is 2"][..]),
        ("(maps[0].color in ['a == b', '('])", &[r#"maps[0].color is "blue""#]),
        ("maps.all(it, it.color == 'blue')", &["it is sea", r#"it.color is "green""#]),
        (
            "maps.exists(it, it.metadata.name == 'sky' && it.color == 'red')",
            &["it is sky", r#"it.color is "blue""#],
        ),
        ("maps.exists(it, it.color == 'red')", &["maps is [sky, sea]"]),
        ("!maps.exists(it, it.color == 'blue')", &["maps.filter(it, it.color == 'blue') is [sky]"]),
        ("maps[1].color.startsWith('b')", &[r#"maps[1].color is "green""#]),
    ] {
        assert_eq!(
            explain(condition, vec![("maps".to_owned(), maps.clone())]),
            expected,
            "{condition}"
        );
    }
}
