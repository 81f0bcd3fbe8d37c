//! Evaluates the rules of a custom resource's schema (`x-kubernetes-validations`), which are
//! expressions in CEL.
//!
//! Follows `pkg/apiserver/schema/cel/validation.go` of apiextensions-apiserver 1.35.

use std::cell::LazyCell;

use cel::Value as Cel;
use serde_json::Value;

use super::cel::{Budget, Compiled, Failure, Input, Old, Rule};
use super::cel_input::convert;
use super::check::{NO_FIELD, OldItems};
use super::structural::Structural;
use crate::Cause;
use crate::bounds::is_full;
use crate::decode::At;

/// The cost of all rules for one object, in operations (`RuntimeCELCostBudget`).
pub const BUDGET: i64 = 10_000_000;
/// The cost of one rule (`PerCallLimit`).
const RULE_BUDGET: i64 = 1_000_000;

/// A value that rules check.
#[derive(Clone, Copy)]
pub struct Checked<'a> {
    /// The value.
    pub value: &'a Value,
    /// The value that it replaces.
    pub old: Option<&'a Value>,
    /// Whether it belongs to a value that does not change. Such a value may stay invalid.
    pub is_unchanged: bool,
    /// Whether it is an object with metadata.
    pub is_resource: bool,
}

/// Adds a cause for each rule that does not hold, for a value and all values in it.
pub fn check(
    schema: &Structural,
    checked: Checked<'_>,
    at: &At<'_>,
    budget: &Budget,
    causes: &mut Vec<Cause>,
) {
    let Checked { value, old, .. } = checked;
    if value.is_null() || !schema.has_rules || budget.is_exceeded() || is_full(causes) {
        return;
    }
    let old = old.filter(|old| !old.is_null());
    let is_unchanged = old.map_or(checked.is_unchanged, |old| old == value);
    let checked = Checked { old, is_unchanged, ..checked };
    let input = LazyCell::new(|| Input::new(convert(schema, value, checked.is_resource), budget));
    for rule in &schema.rules {
        if !budget.is_exceeded() && !is_full(causes) {
            causes.extend(check_rule(schema, rule, checked, &input, at));
        }
    }
    drop(input);
    let child = |value, old, is_resource| Checked { value, old, is_unchanged, is_resource };
    match value {
        Value::Object(fields) => {
            let old = old.filter(|_| !schema.is_atomic);
            for (name, value) in fields {
                let old = old.and_then(|old| old.get(name));
                if let Some(of) = schema.properties.get(name) {
                    let at = At::Field(at, name);
                    check(of, child(value, old, of.is_embedded), &at, budget, causes);
                } else if let Some(of) = &schema.additional {
                    let at = At::Key(at, name);
                    check(of, child(value, old, of.is_embedded), &at, budget, causes);
                }
            }
        }
        Value::Array(items) => {
            let Some(of) = &schema.items else { return };
            let old_items = OldItems::new(schema, old);
            for (index, item) in items.iter().enumerate() {
                let old = old_items.find(item);
                let at = At::Index(at, index);
                check(of, child(item, old, of.is_embedded), &at, budget, causes);
            }
        }
        _ => {}
    }
}

fn check_rule(
    schema: &Structural,
    rule: &Rule,
    checked: Checked<'_>,
    input: &LazyCell<Input, impl FnOnce() -> Input>,
    at: &At<'_>,
) -> Option<Cause> {
    let field = || match at.to_string() {
        at if at.is_empty() => NO_FIELD.to_string(),
        at => at,
    };
    let fault = |why: String| Cause::invalid(field(), &schema.ty.as_str().into(), &why);
    let compiled = match &rule.expression {
        Ok(compiled) => compiled,
        Err(why) => return Some(fault(format!("rule compile error: {why}"))),
    };
    if compiled.uses_old && checked.old.is_none() && !rule.is_old_optional {
        return None;
    }
    let evaluate = |expression: &Compiled| {
        let old = || checked.old.map(|old| convert(schema, old, checked.is_resource));
        let old = match (expression.uses_old, rule.is_old_optional) {
            (false, _) => Old::Absent,
            (true, true) => Old::Optional(old()),
            (true, false) => old().map_or(Old::Absent, Old::Value),
        };
        expression.evaluate(input, old, RULE_BUDGET)
    };
    match evaluate(compiled) {
        Ok(Cel::Bool(true)) => return None,
        Ok(_) => {}
        Err(Failure::Budget) => {
            return Some(fault(format!(
                "'operation cancelled: actual cost limit exceeded': no further validation rules will \
                 be run due to call cost exceeds limit for rule: {}",
                rule.describe()
            )));
        }
        Err(Failure::Error(why)) => {
            return Some(fault(format!("{why} evaluating rule: {}", rule.describe())));
        }
    }
    if !compiled.uses_old && checked.is_unchanged {
        return None;
    }
    let message = match rule.message_expression.as_ref().map(evaluate) {
        Some(Ok(Cel::String(text))) if !text.trim().is_empty() => text.trim().to_string(),
        _ if rule.message.is_empty() => format!("failed rule: {}", rule.text),
        _ => rule.message.clone(),
    };
    let field = field();
    let field = match rule.field.trim_start_matches('.') {
        "" => field,
        below if field == NO_FIELD => below.to_string(),
        below => format!("{field}.{below}"),
    };
    Some(match rule.reason.as_str() {
        "FieldValueForbidden" => Cause::forbidden(field, &message),
        "FieldValueRequired" => Cause::required(field, &message),
        "FieldValueDuplicate" => Cause::duplicate(field, checked.value),
        // Objects and lists are too long for a message.
        _ if matches!(schema.ty.as_str(), "object" | "array") => {
            Cause::new("FieldValueInvalid", field, format!("Invalid value: {message}"))
        }
        _ => Cause::invalid(field, checked.value, &message),
    })
}
