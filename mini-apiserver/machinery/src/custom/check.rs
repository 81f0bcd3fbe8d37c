//! Checks values against a schema, with the messages of kube-openapi (`pkg/validation/validate`).
//!
//! Go checks the fields of an object in random order, this module in the order of their names. A
//! value that an update does not change may be invalid, because its schema can have changed.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde_json::Value;

use super::structural::{Bounds, Structural};
use crate::bounds::{FAULTS_MAX, is_full};
use crate::decode::At;
use crate::schema::ListKind;
use crate::{Cause, go};

/// The number of steps of one check. A value needs one step for each schema that applies to it, and
/// alternatives multiply those.
const STEPS_MAX: usize = 10_000_000;
/// The number of bytes, names or allowed values that one step reads.
const STEP_SIZE: usize = 32;
/// The steps for the message of a fault, besides those for its length.
const FAULT_STEPS: usize = 16;

/// The path of a value, and the steps that the whole check has needed so far.
#[derive(Clone, Copy)]
struct Place<'a> {
    at: &'a At<'a>,
    steps: &'a Cell<usize>,
}

impl Place<'_> {
    /// Returns the path as the `field` of a cause.
    fn field(self) -> String {
        self.to_string().trim_start_matches('.').to_string()
    }

    fn spend(self, steps: usize) {
        self.steps.set(self.steps.get() + steps);
    }

    fn is_exhausted(self) -> bool {
        self.steps.get() > STEPS_MAX
    }
}

impl fmt::Display for Place<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.at.fmt(f)
    }
}

/// The faults of a value, and the number of checks that it has passed. If no alternative of `anyOf`
/// holds, the messages are those of the alternative with the most passed checks.
#[derive(Debug, Default)]
struct Outcome {
    faults: Vec<Cause>,
    passed: usize,
}

impl Outcome {
    fn add(&mut self, cause: Cause) {
        if !is_full(&self.faults) && !self.faults.contains(&cause) {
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
    let root = Place { at: &At::Root, steps: &Cell::new(0) };
    let mut faults = validate(schema, root, value, old).faults;
    if root.is_exhausted() {
        let why = format!("the schema needs more than {STEPS_MAX} steps to check this value");
        faults = vec![Cause::forbidden("", &why)];
    }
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
pub(crate) const NO_FIELD: &str = "<nil>";

fn invalid(path: Place<'_>, value: &Value, why: String) -> Cause {
    Cause::invalid(path.field(), value, &format!("{path} in body {why}"))
}

fn wrong_type(path: Place<'_>, expected: &str, found: &str) -> Cause {
    let why = format!("must be of type {expected}: {found:?}");
    Cause { reason: "FieldValueTypeInvalid", ..invalid(path, &found.into(), why) }
}

fn validate(schema: &Structural, path: Place<'_>, value: &Value, old: Option<&Value>) -> Outcome {
    let mut outcome = Outcome::default();
    if path.is_exhausted() || old == Some(value) {
        return outcome;
    }
    let constraints = &schema.constraints;
    let size = match value {
        Value::String(text) => text.len(),
        Value::Object(fields) => fields.len() + constraints.required.len(),
        _ => 0,
    };
    path.spend(1 + (size + constraints.allowed.len()) / STEP_SIZE);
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
    let allowed = &constraints.allowed;
    if !allowed.is_empty() && !allowed.iter().any(|allowed| is_equal(allowed, value)) {
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_string);
        let allowed: Vec<String> = allowed.iter().map(text).collect();
        let allowed: Vec<&str> = allowed.iter().map(String::as_str).collect();
        outcome.add(Cause::not_supported(path.field(), value, &allowed));
    }
    if let Value::Object(fields) = value {
        check_fields(schema, path, fields, old, &mut outcome);
    }
    outcome.passed += 1;
    let steps = |cause: &Cause| FAULT_STEPS + cause.message.len() / STEP_SIZE;
    path.spend(outcome.faults.iter().map(steps).sum());
    outcome
}

fn is_equal(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Number(a), Value::Number(b)) => a.as_f64() == b.as_f64(),
        (a, b) => a == b,
    }
}

fn check_type(schema: &Structural, path: Place<'_>, value: &Value, outcome: &mut Outcome) {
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
    match &schema.constraints.format {
        _ if matches => outcome.passed += 1,
        Some(format) if has_format && !value.is_null() => {
            let found = if value.is_number() { go::type_name(value) } else { "" };
            outcome.add(wrong_type(path, &format.name, found));
        }
        _ => outcome.add(wrong_type(path, expected, found)),
    }
}

fn check_alternatives(schema: &Structural, path: Place<'_>, value: &Value, outcome: &mut Outcome) {
    let constraints = &schema.constraints;
    let all = |schemas: &[Structural]| -> Vec<Outcome> {
        let schemas = schemas.iter().take_while(|_| !path.is_exhausted());
        schemas.map(|schema| validate(schema, path, value, None)).collect()
    };
    let must = |why: String| {
        Cause::invalid(NO_FIELD, &"".into(), &format!("{:?} must {why}", path.to_string()))
    };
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

fn check_string(schema: &Structural, path: Place<'_>, text: &str, outcome: &mut Outcome) {
    let constraints = &schema.constraints;
    let length = text.chars().count() as i64;
    let value = || Value::from(text);
    if let Some(max) = constraints.length.1.filter(|max| length > *max) {
        outcome.add(Cause::too_long(path.field(), max.max(0) as usize));
    } else if let Some(min) = constraints.length.0.filter(|min| length < *min) {
        outcome.add(invalid(path, &value(), format!("should be at least {min} chars long")));
    } else if let Some(pattern) = constraints.pattern.as_ref().filter(|known| !known.matches(text))
    {
        outcome.add(invalid(path, &value(), format!("should match '{}'", pattern.text)));
    } else {
        outcome.passed += 1;
    }
    if let Some(format) = constraints.format.as_ref().filter(|known| !known.matches(text)) {
        outcome.add(wrong_type(path, &format.name, text));
    }
}

fn check_number(
    schema: &Structural,
    path: Place<'_>,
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

fn too_many(path: Place<'_>, size: usize, max: i64) -> Cause {
    let what = if max == 1 { "item" } else { "items" };
    Cause {
        reason: "FieldValueTooMany",
        message: format!("Too many: {size}: must have at most {max} {what}"),
        field: path.field(),
    }
}

fn too_few(path: Place<'_>, size: usize, (min, _): Bounds, what: &str) -> Option<Cause> {
    let min = min.filter(|min| (size as i64) < *min)?;
    Some(invalid(path, &size.into(), format!("should have at least {min} {what}")))
}

fn check_items(
    schema: &Structural,
    path: Place<'_>,
    items: &[Value],
    old: Option<&Value>,
    outcome: &mut Outcome,
) {
    let constraints = &schema.constraints;
    if let Some(of) = &schema.items {
        let old_items = OldItems::new(schema, old);
        for (index, item) in items.iter().enumerate() {
            if is_full(&outcome.faults) {
                return;
            }
            let path = Place { at: &At::Index(path.at, index), ..path };
            outcome.merge(validate(of, path, item, old_items.find(item)));
        }
    }
    if let Some(cause) = too_few(path, items.len(), constraints.items, "items") {
        outcome.add(cause);
    }
    if let Some(max) = constraints.items.1.filter(|max| items.len() as i64 > *max) {
        outcome.add(too_many(path, items.len(), max));
    }
    let distinct = || items.iter().map(Value::to_string).collect::<BTreeSet<_>>().len();
    if constraints.is_unique && distinct() < items.len() {
        outcome.add(invalid(path, &"".into(), "shouldn't contain duplicates".to_string()));
    }
    outcome.passed += 1;
}

/// The items of the list that another one replaces, by their keys.
pub(super) struct OldItems<'s, 'a> {
    schema: &'s Structural,
    by_key: BTreeMap<String, &'a Value>,
}

impl<'s, 'a> OldItems<'s, 'a> {
    pub(super) fn new(schema: &'s Structural, old: Option<&'a Value>) -> Self {
        // Of items with equal keys, the first one counts.
        let items = old.into_iter().flat_map(crate::items).rev();
        let mut by_key = BTreeMap::new();
        by_key.extend(items.map_while(|item| Some((item_key(schema, item)?, item))));
        OldItems { schema, by_key }
    }

    /// Returns the old item with the same keys.
    pub(super) fn find(&self, item: &Value) -> Option<&'a Value> {
        if self.by_key.is_empty() {
            return None;
        }
        self.by_key.get(&item_key(self.schema, item)?).copied()
    }
}

/// Returns the keys of an item as JSON; `None` if its list has no keys.
fn item_key(schema: &Structural, item: &Value) -> Option<String> {
    let ListKind::Map(keys) = &schema.list_kind else { return None };
    let default = |key: &String| schema.items.as_ref()?.properties.get(key)?.default.as_ref();
    let values: Vec<_> = keys.iter().map(|key| item.get(key).or_else(|| default(key))).collect();
    serde_json::to_string(&values).ok()
}

fn check_fields(
    schema: &Structural,
    path: Place<'_>,
    fields: &serde_json::Map<String, Value>,
    old: Option<&Value>,
    outcome: &mut Outcome,
) {
    let constraints = &schema.constraints;
    if let Some(cause) = too_few(path, fields.len(), constraints.properties, "properties") {
        outcome.add(cause);
    }
    if let Some(max) = constraints.properties.1.filter(|max| fields.len() as i64 > *max) {
        outcome.add(too_many(path, fields.len(), max));
    }
    let old = |name: &str| old.and_then(|old| old.get(name));
    for (name, value) in fields {
        if is_full(&outcome.faults) {
            return;
        }
        let Some(of) = schema.field(name) else { continue };
        // Go begins the path of an additional field of the root with a dot.
        let has_dot = matches!(path.at, At::Root) && !schema.properties.contains_key(name);
        let parent = if has_dot { &At::Field(&At::Root, "") } else { path.at };
        let path = Place { at: &At::Field(parent, name), ..path };
        outcome.merge(validate(of, path, value, old(name)));
    }
    let missing = constraints.required.iter().filter(|name| !fields.contains_key(*name));
    for name in missing.take(FAULTS_MAX + 1) {
        outcome.add(Cause::required(Place { at: &At::Field(path.at, name), ..path }.field(), ""));
    }
    outcome.passed += 1;
}
