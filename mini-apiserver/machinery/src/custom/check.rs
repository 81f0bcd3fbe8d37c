//! Checks values against a schema, with the messages of kube-openapi (`pkg/validation/validate`).
//!
//! Go checks the fields of an object in random order, this module in the order of their names. A
//! value that an update does not change may be invalid, because its schema can have changed.

use serde_json::Value;

use super::structural::{Bounds, Structural};
use crate::schema::ListKind;
use crate::{Cause, go};

/// The faults of a value, and the number of checks that it has passed. If no alternative of `anyOf`
/// holds, the messages are those of the alternative with the most passed checks.
#[derive(Debug, Default)]
struct Outcome {
    faults: Vec<Cause>,
    passed: usize,
}

impl Outcome {
    fn add(&mut self, cause: Cause) {
        if !self.faults.contains(&cause) {
            self.faults.push(cause);
        }
    }

    fn merge(&mut self, other: Outcome) {
        self.passed += other.passed;
        for cause in other.faults {
            self.add(cause);
        }
    }
}

/// Checks a value; `old` is the value that it replaces. Its path `at` becomes a prefix of the
/// `field` of each cause. The messages do not contain it.
pub fn check(schema: &Structural, at: &str, value: &Value, old: Option<&Value>) -> Vec<Cause> {
    let mut faults = validate(schema, "", value, old).faults;
    for fault in &mut faults {
        // Faults without a path belong to no field.
        if fault.field != NO_FIELD && !at.is_empty() {
            let dot = if fault.field.is_empty() { "" } else { "." };
            fault.field = format!("{at}{dot}{}", fault.field);
        } else if fault.field.is_empty() {
            fault.field = NO_FIELD.to_string();
        }
    }
    faults
}

/// The `field` of a cause that does not belong to a field.
pub const NO_FIELD: &str = "<nil>";

fn invalid(path: &str, value: &Value, why: String) -> Cause {
    Cause::invalid(path.trim_start_matches('.'), value, &format!("{path} in body {why}"))
}

fn wrong_type(path: &str, expected: &str, found: &str) -> Cause {
    let why = format!("must be of type {expected}: {found:?}");
    Cause { reason: "FieldValueTypeInvalid", ..invalid(path, &found.into(), why) }
}

fn validate(schema: &Structural, path: &str, value: &Value, old: Option<&Value>) -> Outcome {
    let mut outcome = Outcome::default();
    check_type(schema, path, value, &mut outcome);
    if !value.is_null() {
        check_alternatives(schema, path, value, &mut outcome);
        match value {
            Value::String(text) => check_string(schema, path, text, &mut outcome),
            Value::Number(number) => check_number(schema, path, value, number, &mut outcome),
            Value::Array(items) => check_items(schema, path, items, old, &mut outcome),
            _ => {}
        }
    }
    let allowed = &schema.constraints.allowed;
    if !allowed.is_empty() && !allowed.iter().any(|allowed| is_equal(allowed, value)) {
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_string);
        let allowed: Vec<String> = allowed.iter().map(text).collect();
        let allowed: Vec<&str> = allowed.iter().map(String::as_str).collect();
        outcome.add(Cause::not_supported(path.trim_start_matches('.'), value, &allowed));
    }
    if let Value::Object(fields) = value {
        check_fields(schema, path, fields, old, &mut outcome);
    }
    outcome.passed += 1;
    if old == Some(value) {
        outcome.faults.clear();
    }
    outcome
}

fn is_equal(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Number(a), Value::Number(b)) => a.as_f64() == b.as_f64(),
        (a, b) => a == b,
    }
}

fn check_type(schema: &Structural, path: &str, value: &Value, outcome: &mut Outcome) {
    let expected = match schema.is_int_or_string {
        true => "integer,string",
        false => schema.ty.as_str(),
    };
    let found = match value {
        Value::Null if schema.is_nullable || expected.is_empty() => return,
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if number.is_f64() => "number",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    let is_numeric = ["integer", "number"].contains(&expected);
    // The format decides, below.
    let has_format = schema.constraints.format.is_some() && !is_numeric;
    let is_whole = || value.as_f64().is_some_and(|number| number.fract() == 0.0);
    let matches = expected.is_empty()
        || expected.split(',').any(|expected| match (expected, found) {
            ("number", "integer") => true,
            ("integer", "number") => is_whole(),
            (expected, found) => expected == found,
        })
        || has_format && matches!(found, "string" | "array");
    match matches {
        true => outcome.passed += 1,
        false => outcome.add(wrong_type(path, expected, found)),
    }
}

fn check_alternatives(schema: &Structural, path: &str, value: &Value, outcome: &mut Outcome) {
    let constraints = &schema.constraints;
    let all = |schemas: &[Structural]| -> Vec<Outcome> {
        schemas.iter().map(|schema| validate(schema, path, value, None)).collect()
    };
    let must = |why: String| Cause::invalid(NO_FIELD, &"".into(), &format!("{path:?} must {why}"));
    let any_of = all(&constraints.any_of);
    if !any_of.is_empty() && !any_of.iter().any(|outcome| outcome.faults.is_empty()) {
        outcome.add(must("validate at least one schema (anyOf)".to_string()));
        outcome.merge(best(any_of));
    }
    let one_of = all(&constraints.one_of);
    let valid = one_of.iter().filter(|outcome| outcome.faults.is_empty()).count();
    if !one_of.is_empty() && valid != 1 {
        let found = match valid {
            0 => "Found none valid".to_string(),
            valid => format!("Found {valid} valid alternatives"),
        };
        outcome.add(must(format!("validate one and only one schema (oneOf). {found}")));
        if valid == 0 {
            outcome.merge(best(one_of));
        }
    }
    let all_of = all(&constraints.all_of);
    let valid = all_of.iter().filter(|outcome| outcome.faults.is_empty()).count();
    if valid < all_of.len() {
        all_of.into_iter().for_each(|other| outcome.merge(other));
        let none = if valid == 0 { ". None validated" } else { "" };
        outcome.add(must(format!("validate all the schemas (allOf){none}")));
    }
    if let Some(not) = &constraints.not
        && validate(not, path, value, None).faults.is_empty()
    {
        outcome.add(must("not validate the schema (not)".to_string()));
    }
    outcome.passed += 1;
}

/// Returns the first outcome with the most passed checks.
fn best(outcomes: Vec<Outcome>) -> Outcome {
    let better =
        |best: Outcome, other: Outcome| if other.passed > best.passed { other } else { best };
    outcomes.into_iter().reduce(better).unwrap_or_default()
}

fn check_string(schema: &Structural, path: &str, text: &str, outcome: &mut Outcome) {
    let constraints = &schema.constraints;
    let length = text.chars().count() as i64;
    let value = Value::from(text);
    if let Some(max) = constraints.length.1.filter(|max| length > *max) {
        outcome.add(Cause::too_long(path.trim_start_matches('.'), max.max(0) as usize));
    } else if let Some(min) = constraints.length.0.filter(|min| length < *min) {
        outcome.add(invalid(path, &value, format!("should be at least {min} chars long")));
    } else if let Some(pattern) = constraints.pattern.as_ref().filter(|known| !known.matches(text))
    {
        outcome.add(invalid(path, &value, format!("should match '{}'", pattern.text)));
    } else {
        outcome.passed += 1;
    }
    if let Some(format) = constraints.format.as_ref().filter(|known| !known.matches(text)) {
        outcome.add(wrong_type(path, &format.name, text));
    }
}

fn check_number(
    schema: &Structural,
    path: &str,
    value: &Value,
    number: &serde_json::Number,
    outcome: &mut Outcome,
) {
    let constraints = &schema.constraints;
    let data = number.as_f64().unwrap_or_default();
    let is_integer = data.fract() == 0.0 && (i64::MIN as f64..=i64::MAX as f64).contains(&data);
    if schema.ty == "integer" && !is_integer {
        let why = format!("Checked value must be of type integer (default format) in {path}");
        outcome.add(Cause::invalid(NO_FIELD, &"".into(), &why));
    }
    // Go prints limits of integers as integers.
    let show = |limit: f64| match number.is_f64() {
        true => go::plain(&serde_json::json!(limit)).trim_end_matches(".0").to_string(),
        false => (limit as i64).to_string(),
    };
    if let Some(factor) = constraints.multiple_of.filter(|factor| *factor > 0.0) {
        let times = if factor < 1.0 { 1.0 / factor * data } else { data / factor };
        if (times - times.round()).abs() > 1e-9 {
            outcome.add(invalid(path, value, format!("should be a multiple of {}", show(factor))));
        }
    }
    if let Some((min, is_exclusive)) = constraints.minimum
        && (data < min || is_exclusive && data <= min)
    {
        let or_equal = if is_exclusive { "" } else { " or equal to" };
        let why = format!("should be greater than{or_equal} {}", show(min));
        outcome.add(invalid(path, value, why));
    }
    if let Some((max, is_exclusive)) = constraints.maximum
        && (data > max || is_exclusive && data >= max)
    {
        let or_equal = if is_exclusive { "" } else { " or equal to" };
        outcome.add(invalid(path, value, format!("should be less than{or_equal} {}", show(max))));
    }
    outcome.passed += 1;
}

fn too_many(path: &str, size: usize, max: i64) -> Cause {
    let what = if max == 1 { "item" } else { "items" };
    Cause {
        reason: "FieldValueTooMany",
        message: format!("Too many: {size}: must have at most {max} {what}"),
        field: path.trim_start_matches('.').to_string(),
    }
}

fn too_few(path: &str, size: usize, (min, _): Bounds, what: &str) -> Option<Cause> {
    let min = min.filter(|min| (size as i64) < *min)?;
    Some(invalid(path, &size.into(), format!("should have at least {min} {what}")))
}

fn check_items(
    schema: &Structural,
    path: &str,
    items: &[Value],
    old: Option<&Value>,
    outcome: &mut Outcome,
) {
    let constraints = &schema.constraints;
    if let Some(of) = &schema.items {
        for (index, item) in items.iter().enumerate() {
            let old = old_item(schema, item, old);
            outcome.merge(validate(of, &format!("{path}[{index}]"), item, old));
        }
    }
    if let Some(cause) = too_few(path, items.len(), constraints.items, "items") {
        outcome.add(cause);
    }
    if let Some(max) = constraints.items.1.filter(|max| items.len() as i64 > *max) {
        outcome.add(too_many(path, items.len(), max));
    }
    let repeats = |index: usize| items[..index].contains(&items[index]);
    if constraints.is_unique && (0..items.len()).any(repeats) {
        outcome.add(invalid(path, &"".into(), "shouldn't contain duplicates".to_string()));
    }
    outcome.passed += 1;
}

/// Returns the old item with the same keys.
pub fn old_item<'a>(
    schema: &Structural,
    item: &Value,
    old: Option<&'a Value>,
) -> Option<&'a Value> {
    let ListKind::Map(keys) = &schema.list_kind else { return None };
    let key = |item: &Value| -> Vec<Value> {
        let defaults = schema.items.as_ref().map(|items| &items.properties);
        let default = |key: &String| defaults?.get(key)?.default.clone();
        let value = |key: &String| item.get(key).cloned().or_else(|| default(key));
        keys.iter().map(|key| value(key).unwrap_or_default()).collect()
    };
    let wanted = key(item);
    old?.as_array()?.iter().find(|old| key(old) == wanted)
}

fn check_fields(
    schema: &Structural,
    path: &str,
    fields: &serde_json::Map<String, Value>,
    old: Option<&Value>,
    outcome: &mut Outcome,
) {
    let constraints = &schema.constraints;
    if let Some(cause) = too_few(path, fields.len(), constraints.properties, "properties") {
        return outcome.add(cause);
    }
    if let Some(max) = constraints.properties.1.filter(|max| fields.len() as i64 > *max) {
        return outcome.add(too_many(path, fields.len(), max));
    }
    let old = |name: &str| old.and_then(|old| old.get(name));
    for (name, value) in fields {
        if let Some(of) = schema.properties.get(name) {
            let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
            outcome.merge(validate(of, &path, value, old(name)));
        } else if let Some(of) = &schema.additional {
            outcome.merge(validate(of, &format!("{path}.{name}"), value, old(name)));
        }
    }
    for name in constraints.required.iter().filter(|name| !fields.contains_key(*name)) {
        outcome.add(Cause::required(format!("{path}.{name}").trim_start_matches('.'), ""));
    }
    outcome.passed += 1;
}
