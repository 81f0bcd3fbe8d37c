//! Applies the rules of `data/rules.txt`.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::sync::LazyLock;

use serde_json::Value;

use super::formats::{self, Check};
use super::scope::{Function, Scope};
use super::{Errors, check_text, core, network, other, pod, workload};
use crate::bounds::is_full;
use crate::decode::At;
use crate::schema::{Schema, Type};
use crate::{Cause, Resource};

enum Rule {
    Required(String),
    Min(i64),
    Max(i64),
    Port,
    OneOf(Vec<&'static str>),
    Format(Check),
    Keys(Check),
    Unique(&'static str),
    Function(Function),
    Each(Function),
}

/// The rules of a field. Without a name they belong to the struct.
struct FieldRules {
    name: &'static str,
    ty: Option<Type>,
    rules: Vec<Rule>,
}

/// The rules of all built-in types, by the index of the type.
static RULES: LazyLock<Vec<Vec<FieldRules>>> =
    LazyLock::new(|| parse(include_str!("../../data/rules.txt")));

fn format(name: &str) -> Option<Check> {
    let format: Check = match name {
        "label" => formats::label,
        "subdomain" => formats::subdomain,
        "service_name" => formats::service_name,
        "path_segment" => formats::path_segment,
        "qualified_name" => formats::qualified_name,
        "config_key" => formats::config_key,
        "variable_name" => formats::variable_name,
        "port_name" => formats::port_name,
        _ => return None,
    };
    Some(format)
}

/// # Panics
/// If the table, which is part of the program, is malformed.
fn parse(text: &'static str) -> Vec<Vec<FieldRules>> {
    let schema = Schema::builtin();
    let mut all: Vec<Vec<FieldRules>> = schema.structs().iter().map(|_| Vec::new()).collect();
    let mut current = 0;
    for line in text.lines().filter(|line| !line.starts_with('#') && !line.is_empty()) {
        let Some(line) = line.strip_prefix("  ") else {
            let Some(Type::Struct(index)) = schema.find(line) else {
                panic!("rules.txt: unknown type {line}")
            };
            current = index;
            continue;
        };
        let mut words = line.split(' ').peekable();
        let name = words.next_if(|word| !word.starts_with('@')).unwrap_or_default();
        let field = schema.get(current).field(name);
        assert!(name.is_empty() || field.is_some(), "rules.txt: unknown field {line}");
        let rules =
            words.map(|word| parse_rule(word).unwrap_or_else(|| panic!("rules.txt: {line}")));
        let ty = field.map(|field| field.ty.clone());
        all[current].push(FieldRules { name, ty, rules: rules.collect() });
    }
    all
}

fn parse_rule(word: &'static str) -> Option<Rule> {
    let function = |name: &str| {
        let tables = [core::FUNCTIONS, network::FUNCTIONS, other::FUNCTIONS, pod::FUNCTIONS];
        let mut known = tables.into_iter().chain([workload::FUNCTIONS]).flatten();
        known.find(|(known, _)| *known == name).map(|(_, function)| *function)
    };
    Some(match word.split_once('=') {
        Some(("required", why)) => Rule::Required(why.replace('_', " ")),
        Some(("min", min)) => Rule::Min(min.parse().ok()?),
        Some(("max", max)) => Rule::Max(max.parse().ok()?),
        Some(("enum", values)) => Rule::OneOf(values.split(',').collect()),
        Some(("keys", name)) => Rule::Keys(format(name)?),
        Some(("unique", field)) => Rule::Unique(field),
        Some(_) => return None,
        None => match word {
            "required" => Rule::Required(String::new()),
            "port" => Rule::Port,
            word => match word.split_once('@') {
                Some(("", name)) => Rule::Function(function(name)?),
                Some(("each", name)) => Rule::Each(function(name)?),
                _ => Rule::Format(format(word)?),
            },
        },
    })
}

/// Returns the values that a field of a built-in type can have, if they are listed. `of` is the index of
/// the type.
pub fn allowed_values(of: usize, field: &str) -> Option<&'static [&'static str]> {
    let rules = RULES[of].iter().filter(|rules| rules.name == field);
    rules.flat_map(|rules| &rules.rules).find_map(|rule| match rule {
        Rule::OneOf(values) => Some(&values[..]),
        _ => None,
    })
}

/// Checks an object of a built-in kind.
pub fn check(resource: &Resource, object: &Value, errors: &mut Errors) {
    if resource.id() == ("apps", "statefulsets") {
        let object = workload::with_claimed_volumes(object.clone());
        check_type(&resource.ty, &object, &At::Root, None, errors);
    } else if !resource.is_custom() {
        check_type(&resource.ty, object, &At::Root, None, errors);
    }
}

/// Checks a value, and the items of a list by the rules of its field; `of` has these and the struct.
fn check_type(
    ty: &Type,
    value: &Value,
    at: &At<'_>,
    of: Option<(&Value, &[Rule])>,
    errors: &mut Errors,
) {
    match (ty, value) {
        (Type::Struct(index), Value::Object(_)) => {
            for field in &RULES[*index] {
                check_field(field, value, at, errors);
            }
        }
        (Type::List(list), Value::Array(items)) => {
            let (names, mut seen) = (&OnceCell::new(), BTreeSet::new());
            for (index, item) in items.iter().enumerate() {
                if is_full(errors) {
                    return;
                }
                let at = At::Index(at, index);
                check_type(&list.item, item, &at, None, errors);
                let Some((parent, rules)) = of else { continue };
                for rule in rules {
                    match rule {
                        Rule::Each(function) => {
                            function(&Scope { parent, value: item, at: &at, names }, errors);
                        }
                        Rule::Unique(field)
                            if item[*field]
                                .as_str()
                                .is_some_and(|name| !seen.insert((field, name))) =>
                        {
                            let at = At::Field(&at, field).to_string();
                            errors.push(Cause::duplicate(at, &item[*field]));
                        }
                        _ => {}
                    }
                }
            }
        }
        _ => {}
    }
}

fn check_field(field: &FieldRules, parent: &Value, parent_at: &At<'_>, errors: &mut Errors) {
    let Some(ty) = &field.ty else {
        let scope = Scope { parent, value: parent, at: parent_at, names: &OnceCell::new() };
        for rule in &field.rules {
            if let Rule::Function(function) = rule {
                function(&scope, errors);
            }
        }
        return;
    };
    let value = &parent[field.name];
    let at = At::Field(parent_at, field.name);
    let is_absent = value.is_null() || ty.is_empty(value);
    for rule in &field.rules {
        if let (Rule::Required(why), true) = (rule, is_absent) {
            errors.push(Cause::required(at.to_string(), why));
            // Other rules would repeat this error.
            if field.rules.iter().all(|rule| !matches!(rule, Rule::Function(_))) {
                return;
            }
        }
        check_rule(rule, parent, value, is_absent, &at, errors);
    }
    check_type(ty, value, &at, Some((parent, &field.rules)), errors);
}

fn check_rule(
    rule: &Rule,
    parent: &Value,
    value: &Value,
    is_absent: bool,
    at: &At<'_>,
    errors: &mut Errors,
) {
    let mut invalid = |why: String| errors.push(Cause::invalid(at.to_string(), value, &why));
    match rule {
        Rule::Function(function) => {
            function(&Scope { parent, value, at, names: &OnceCell::new() }, errors)
        }
        Rule::Min(min) if value.as_i64().is_some_and(|number| number < *min) => match min {
            1 => invalid("must be greater than 0".to_string()),
            min => invalid(format!("must be greater than or equal to {min}")),
        },
        Rule::Max(max) if value.as_i64().is_some_and(|number| number > *max) => {
            invalid(format!("must be less than or equal to {max}"));
        }
        Rule::Port if value.as_i64().is_some_and(|port| !(1..=65_535).contains(&port)) => {
            invalid("must be between 1 and 65535, inclusive".to_string());
        }
        _ if is_absent => {}
        Rule::OneOf(values) if values.iter().all(|known| value != known) => {
            errors.push(Cause::not_supported(at.to_string(), value, values));
        }
        Rule::Format(format) => check_text(value.as_str().unwrap_or_default(), *format, at, errors),
        Rule::Keys(format) => {
            for key in value.as_object().into_iter().flatten().map(|(key, _)| key) {
                check_text(key, *format, &At::Key(at, key), errors);
            }
        }
        _ => {}
    }
}
