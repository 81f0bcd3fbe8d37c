//! Compiles the rules of a schema with the types of their values, and limits their estimated cost.

use serde_json::Value;

use super::super::cel::{self, Budget, Declarations, Declared, REQUEST_BYTES_MAX};
use crate::bounds::is_full;
use crate::decode::At;
use crate::{Cause, items};

/// The estimated cost of a rule for all values of an object (`StaticEstimatedCostLimit`).
const RULE_COST_MAX: u64 = 10_000_000;
/// The estimated cost of all rules of a schema (`StaticEstimatedCRDCostLimit`).
const SCHEMA_COST_MAX: u64 = 100_000_000;
/// The number of expensive rules that the error about their sum names.
const NAMED_MAX: usize = 4;
const RULES: &str = "x-kubernetes-validations";

/// Adds a cause for each rule of a structural schema that does not compile or costs too much.
pub fn check_types(schema: &Value, at: &At<'_>, causes: &mut Vec<Cause>) {
    let budget = cel::literal_budget();
    let mut walk = Walk { causes, total: 0, expensive: Vec::new(), budget };
    walk.schema(schema, Position { declared: None, count: Some(1), list: None }, true, at);
    if walk.total > SCHEMA_COST_MAX {
        walk.expensive.sort_by_key(|(cost, _)| std::cmp::Reverse(*cost));
        let why = "contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 \
                   schema";
        let named = walk.expensive.into_iter().take(NAMED_MAX);
        walk.causes.extend(named.map(|(_, path)| Cause::forbidden(path, why)));
        let what = "x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema";
        walk.causes.push(too_expensive(at.to_string(), what, walk.total, SCHEMA_COST_MAX));
    }
}

struct Walk<'a> {
    causes: &'a mut Vec<Cause>,
    total: u64,
    /// The rules with at least a hundredth of the cost that a schema may have.
    expensive: Vec<(u64, String)>,
    /// The budget for the regular expressions in the rules.
    budget: Budget,
}

/// The position of a schema in its definition.
#[derive(Clone, Copy)]
struct Position<'a> {
    /// The type, if a rule above has needed it.
    declared: Option<&'a Declared>,
    /// The greatest number of such values in an object, if the schemas above limit it.
    count: Option<u64>,
    /// The outermost enclosing list whose items have no identity.
    list: Option<&'a At<'a>>,
}

impl Walk<'_> {
    fn schema(&mut self, schema: &Value, position: Position<'_>, is_root: bool, at: &At<'_>) {
        if !schema.is_object() || is_full(self.causes) {
            return;
        }
        let has_rules = items(&schema[RULES]).next().is_some();
        let is_needed = has_rules && position.declared.is_none();
        let own = is_needed.then(|| Declared::read(schema, "selfType", is_root)).flatten();
        let declared = position.declared.or(own.as_ref());
        let rules = At::Field(at, RULES);
        match declared {
            Some(declared) => {
                for (index, rule) in items(&schema[RULES]).enumerate() {
                    self.rule(rule, declared, position, &At::Index(&rules, index));
                }
            }
            None if has_rules => {
                let why = "Internal error: internal error: failed to construct type information for \
                           x-kubernetes-validations rules: unable to convert structural schema to CEL \
                           declarations";
                self.causes.push(Cause::new("InternalError", rules.to_string(), why.to_string()));
            }
            None => {}
        }
        let times = |limit: &str| Some(position.count?.saturating_mul(schema[limit].as_u64()?));
        let is_map = !schema["additionalProperties"].is_null();
        let count = if is_map { times("maxProperties") } else { position.count };
        let element = declared.and_then(|declared| declared.element.as_deref());
        let values = Position { declared: element, count, list: position.list };
        self.schema(
            &schema["additionalProperties"],
            values,
            false,
            &At::Field(at, "additionalProperties"),
        );
        let properties = At::Field(at, "properties");
        for (name, property) in schema["properties"].as_object().into_iter().flatten() {
            let declared = declared.and_then(|declared| declared.field(&cel::escape(name)?));
            self.schema(
                property,
                Position { declared, ..values },
                false,
                &At::Key(&properties, name),
            );
        }
        let list = position.list.or((schema["x-kubernetes-list-type"] != "map").then_some(at));
        let each = Position { declared: element, count: times("maxItems"), list };
        self.schema(&schema["items"], each, false, &At::Field(at, "items"));
    }

    fn rule(&mut self, rule: &Value, root: &Declared, position: Position<'_>, at: &At<'_>) {
        if is_full(self.causes) {
            return;
        }
        let path = |name| At::Field(at, name).to_string();
        let find = |name: &str| match name {
            "oldSelf" if rule["optionalOldSelf"] == true => Some(root.ty.clone().optional()),
            "self" | "oldSelf" => Some(root.ty.clone()),
            _ => None,
        };
        let budget = self.budget.clone();
        let compile = |name: &str| {
            let text = rule[name].as_str().unwrap_or_default();
            cel::Compiled::checked(text, Declarations { find: &find, root }, &budget)
        };
        let refuse = |name, why: &str| {
            Cause::new(
                "FieldValueInvalid",
                path(name),
                format!("Invalid value: {}: {why}", show(rule)),
            )
        };
        let uses_old = match compile("rule") {
            Ok((compiled, checked)) if checked.ty.name() == "bool" => {
                let count = position.count.unwrap_or(REQUEST_BYTES_MAX / (root.bytes_min + 1));
                self.add_cost(at, "rule", checked.cost.saturating_mul(count));
                compiled.uses_old
            }
            Ok(_) => {
                return self.causes.push(refuse("rule", "cel expression must evaluate to a bool"));
            }
            Err(why) => return self.causes.push(refuse("rule", &why)),
        };
        let name = "messageExpression";
        match rule[name].is_string().then(|| compile(name)) {
            Some(Ok((_, checked))) if checked.ty.name() == "string" => {
                self.add_cost(at, name, checked.cost);
            }
            Some(Ok(_)) => {
                self.causes.push(refuse(name, &format!("{name} must evaluate to a string")))
            }
            Some(Err(why)) => self.causes.push(refuse(name, &format!("{name} {why}"))),
            None => {}
        }
        if let Some(list) = position.list.filter(|_| uses_old) {
            let why = format!(
                "oldSelf cannot be used on the uncorrelatable portion of the schema within {list}"
            );
            self.causes.push(Cause::invalid(path("rule"), &rule["rule"], &why));
        } else if !uses_old && rule["optionalOldSelf"].is_boolean() {
            let why = "may not be set if oldSelf is not used in rule";
            self.causes.push(Cause::invalid(
                path("optionalOldSelf"),
                &rule["optionalOldSelf"],
                why,
            ));
        }
    }

    fn add_cost(&mut self, at: &At<'_>, name: &str, cost: u64) {
        let path = || At::Field(at, name).to_string();
        if cost > RULE_COST_MAX {
            let what = format!("estimated {name} cost");
            self.causes.push(too_expensive(path(), &what, cost, RULE_COST_MAX));
        }
        if cost >= SCHEMA_COST_MAX / 100 {
            self.expensive.push((cost, path()));
        }
        self.total = self.total.saturating_add(cost);
    }
}

fn too_expensive(path: String, what: &str, cost: u64, limit: u64) -> Cause {
    let factor = match cost as f64 / limit as f64 {
        factor if factor > 100.0 => "more than 100".to_string(),
        factor if factor < 1.5 => format!("{factor:.6}"),
        factor => format!("{factor:.1}"),
    };
    let why = format!(
        "{what} exceeds budget by factor of {factor}x (try simplifying the rule, or adding maxItems, \
         maxProperties, and maxLength where arrays, maps, and strings are declared)"
    );
    Cause::forbidden(path, &why)
}

/// Returns a rule as Go writes it.
fn show(rule: &Value) -> String {
    let text = |name: &str| Value::from(rule[name].as_str().unwrap_or_default());
    format!(
        "{{\"Rule\":{},\"Message\":{},\"MessageExpression\":{},\"Reason\":{},\"FieldPath\":{},\
         \"OptionalOldSelf\":{}}}",
        text("rule"),
        text("message"),
        text("messageExpression"),
        rule["reason"],
        text("fieldPath"),
        rule["optionalOldSelf"],
    )
}
