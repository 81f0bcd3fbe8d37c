//! Checks the schema of a definition.
//!
//! A schema has to be structural: the fields and types of all values are outside of `allOf` and the
//! like. Follows `pkg/apiserver/schema/{validation,complete}.go` of apiextensions-apiserver 1.35.

use serde_json::Value;

use super::extensions;
use super::pattern::{Patterns, fault_in_go};
use super::structural::Structural;
use super::{check, coerce};
use crate::bounds::is_full;
use crate::decode::At;
use crate::{Cause, items, text_of};

/// The position of a schema in its definition.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Level {
    Root,
    Item,
    Field,
}

/// The fields that are allowed only outside of `allOf`, `anyOf`, `oneOf` and `not`, and the message
/// for each field inside of them.
const STRUCTURE: [(&str, &str); 12] = [
    ("type", "must be empty to be structural"),
    ("additionalProperties", "must be undefined to be structural"),
    ("default", "must be undefined to be structural"),
    ("title", "must be empty to be structural"),
    ("description", "must be empty to be structural"),
    ("nullable", "must be false to be structural"),
    ("x-kubernetes-preserve-unknown-fields", "must be false to be structural"),
    ("x-kubernetes-embedded-resource", "must be false to be structural"),
    ("x-kubernetes-int-or-string", "must be false to be structural"),
    ("x-kubernetes-list-map-keys", "must be empty to be structural"),
    ("x-kubernetes-list-type", "must be undefined to be structural"),
    ("x-kubernetes-map-type", "must be undefined to be structural"),
];

/// The keywords that the root of a schema can have if `/status` is served. A write to it is checked
/// against the schema of `status` alone, which would lose the others.
const WITH_STATUS: &str = "description type format title maximum exclusiveMaximum minimum \
    exclusiveMinimum maxLength minLength pattern maxItems minItems uniqueItems multipleOf required \
    items properties externalDocs example x-kubernetes-preserve-unknown-fields \
    x-kubernetes-validations";

/// Returns a keyword of the root that is not in [`WITH_STATUS`], and that Go can tell from an absent one.
fn keyword_against_status(schema: &Value) -> Option<&String> {
    let is_set = |name: &str, value: &Value| match value {
        Value::Bool(value) => *value || matches!(name, "additionalProperties" | "default"),
        Value::String(text) => !text.is_empty() || !matches!(name, "id" | "$schema"),
        Value::Array(items) => !items.is_empty(),
        value => !value.is_null(),
    };
    let is_allowed = |name: &str| WITH_STATUS.split_whitespace().any(|allowed| allowed == name);
    let mut keywords = schema.as_object()?.iter();
    keywords.find(|(name, value)| is_set(name, value) && !is_allowed(name)).map(|(name, _)| name)
}

/// Adds a cause for each fault of a schema.
pub fn check(schema: &Value, has_status: bool, at: &At<'_>, causes: &mut Vec<Cause>) {
    if has_status && text_of(schema, "type") != "object" && !text_of(schema, "type").is_empty() {
        let why = "only \"object\" is allowed as the type at the root of the schema if the status \
                   subresource is enabled";
        causes.push(Cause::invalid(At::Field(at, "type").to_string(), &schema["type"], why));
    } else if has_status && let Some(keyword) = keyword_against_status(schema) {
        let why = format!(
            "only [{WITH_STATUS}] fields are allowed at the root of the schema if the status \
             subresource is enabled"
        );
        causes.push(Cause::invalid(at.to_string(), &keyword.as_str().into(), &why));
    }
    if schema["nullable"] == true {
        let why = "nullable cannot be true at the root";
        causes.push(Cause::forbidden(At::Field(at, "nullable").to_string(), why));
    }
    let mut faults = Vec::new();
    let patterns = &mut Patterns::default();
    check_structure(schema, Level::Root, at, patterns, &mut faults);
    check_complete(schema, Some(schema), at, at, &mut faults);
    faults.sort_by_cached_key(|cause| format!("{}: {}", cause.field, cause.message));
    if faults.is_empty() {
        check_defaults(schema, None, true, at, patterns, &mut faults);
    }
    extensions::check(schema, at, &mut faults);
    // The types of rules follow from a valid schema only.
    if faults.is_empty() {
        super::rule_check::check_types(schema, at, &mut faults);
    }
    causes.append(&mut faults);
}

fn properties(schema: &Value) -> impl Iterator<Item = (&String, &Value)> {
    schema["properties"].as_object().into_iter().flatten()
}

fn check_structure(
    schema: &Value,
    level: Level,
    at: &At<'_>,
    patterns: &mut Patterns,
    causes: &mut Vec<Cause>,
) {
    if is_full(causes) {
        return;
    }
    let ty = text_of(schema, "type");
    let flag = |name: &str| schema[name] == true;
    let is_embedded = flag("x-kubernetes-embedded-resource");
    let keeps_unknown = flag("x-kubernetes-preserve-unknown-fields");
    let field = |name| At::Field(at, name);
    let additional = &schema["additionalProperties"];
    match (&schema["items"], ty) {
        (Value::Null, "array") => {
            causes.push(Cause::required(field("items").to_string(), "must be specified"));
        }
        (Value::Null, _) => {}
        (items, _) => check_structure(items, Level::Item, &field("items"), patterns, causes),
    }
    for (name, property) in properties(schema) {
        let at = field("properties");
        check_structure(property, Level::Field, &At::Key(&at, name), patterns, causes);
    }
    if !additional.is_null() {
        let at = field("additionalProperties");
        if level == Level::Root {
            causes.push(Cause::forbidden(at.to_string(), "must not be used at the root"));
        }
        if is_embedded {
            let why = "must not be used if x-kubernetes-embedded-resource is set";
            causes.push(Cause::forbidden(at.to_string(), why));
        }
        if additional.is_object() {
            check_structure(additional, Level::Field, &at, patterns, causes);
        }
    }
    if flag("x-kubernetes-int-or-string") {
        for name in ["x-kubernetes-preserve-unknown-fields", "x-kubernetes-embedded-resource"] {
            if flag(name) {
                let why = "must be false if x-kubernetes-int-or-string is true";
                causes.push(Cause::invalid(field(name).to_string(), &true.into(), why));
            }
        }
    }
    check_alternatives(schema, at, patterns, causes);
    let at_type = field("type").to_string();
    if is_embedded && ty != "object" {
        let why = "must be object if x-kubernetes-embedded-resource is true";
        causes.push(match ty {
            "" => Cause::required(at_type, why),
            ty => Cause::invalid(at_type, &ty.into(), why),
        });
    } else if ty.is_empty() && !flag("x-kubernetes-int-or-string") && !keeps_unknown {
        let why = match level {
            Level::Root => "must not be empty at the root",
            Level::Item => "must not be empty for specified array items",
            Level::Field => "must not be empty for specified object fields",
        };
        causes.push(Cause::required(at_type, why));
    } else if level == Level::Root && !matches!(ty, "" | "object") {
        causes.push(Cause::invalid(at_type, &ty.into(), "must be object at the root"));
    }
    if is_embedded && !keeps_unknown && properties(schema).next().is_none() {
        let why = "must not be empty if x-kubernetes-embedded-resource is true without \
                   x-kubernetes-preserve-unknown-fields";
        causes.push(Cause::required(field("properties").to_string(), why));
    }
    if level == Level::Root || is_embedded {
        check_metadata(schema, level, &field("properties"), causes);
    }
}

/// Checks the schemas of the fields that every object has.
fn check_metadata(schema: &Value, level: Level, at: &At<'_>, causes: &mut Vec<Cause>) {
    for (name, ty) in [("apiVersion", "string"), ("kind", "string"), ("metadata", "object")] {
        let Some(property) = schema["properties"].get(name) else { continue };
        let at = At::Key(at, name);
        if text_of(property, "type") != ty {
            let at = At::Field(&at, "type").to_string();
            causes.push(Cause::invalid(at, &property["type"], &format!("must be {ty}")));
        }
        let is_name =
            |(name, _): (&String, &Value)| matches!(name.as_str(), "name" | "generateName");
        let allowed = ["type", "description", "properties"];
        let has_more = property
            .as_object()
            .is_some_and(|fields| fields.keys().any(|key| !allowed.contains(&key.as_str())));
        if name == "metadata"
            && level == Level::Root
            && (has_more || !properties(property).all(is_name))
        {
            let why = "must not specify anything other than name and generateName, but metadata is \
                       implicitly specified";
            causes.push(Cause::forbidden(at.to_string(), why));
        }
    }
}

/// Whether `anyOf` says that a value is an integer or a string, which is allowed.
fn is_int_or_string(schema: &Value) -> bool {
    schema["anyOf"] == serde_json::json!([{ "type": "integer" }, { "type": "string" }])
}

/// Calls `visit` with each alternative of a schema and its path.
fn alternatives<'a>(schema: &'a Value, at: &At<'_>, mut visit: impl FnMut(&'a Value, &At<'_>)) {
    for name in ["anyOf", "allOf", "oneOf"] {
        for (index, nested) in items(&schema[name]).enumerate() {
            visit(nested, &At::Index(&At::Field(at, name), index));
        }
    }
    if schema["not"].is_object() {
        visit(&schema["not"], &At::Field(at, "not"));
    }
}

fn check_alternatives(
    schema: &Value,
    at: &At<'_>,
    patterns: &mut Patterns,
    causes: &mut Vec<Cause>,
) {
    let is_known = is_int_or_string(schema);
    alternatives(schema, at, |nested, at| {
        if !(is_known && matches!(at, At::Index(At::Field(_, "anyOf"), _))) {
            check_nested(nested, at, patterns, causes);
        }
    });
    if let Some(pattern) = schema["pattern"].as_str().filter(|pattern| !pattern.is_empty())
        && let Some(error) = patterns.compile(pattern).err().or_else(|| fault_in_go(pattern))
    {
        let why = format!("must be a valid regular expression, but isn't: {error}");
        causes.push(Cause::invalid(At::Field(at, "pattern").to_string(), &pattern.into(), &why));
    }
}

fn check_nested(schema: &Value, at: &At<'_>, patterns: &mut Patterns, causes: &mut Vec<Cause>) {
    if is_full(causes) {
        return;
    }
    for (name, why) in STRUCTURE {
        let is_set = !matches!(&schema[name], Value::Null | Value::Bool(false));
        if is_set {
            causes.push(Cause::forbidden(At::Field(at, name).to_string(), why));
        }
    }
    if !schema["x-kubernetes-validations"].is_null() {
        let at = At::Field(at, "x-kubernetes-validations").to_string();
        causes.push(Cause::forbidden(at, "must be empty to be structural"));
    }
    // The first `allOf` can say that a value is an integer or a string.
    check_alternatives(schema, at, patterns, causes);
    if schema["items"].is_object() {
        check_nested(&schema["items"], &At::Field(at, "items"), patterns, causes);
    }
    let at = At::Field(at, "properties");
    for (name, property) in properties(schema) {
        let at = At::Key(&at, name);
        if name == "metadata" {
            let why = "must not be specified in a nested context";
            causes.push(Cause::forbidden(at.to_string(), why));
        }
        check_nested(property, &at, patterns, causes);
    }
}

/// Checks that the structure has all fields that alternatives name. `structure` is the schema at the
/// path `at`, and `nested` is one at `place` that applies to the same value.
fn check_complete(
    nested: &Value,
    structure: Option<&Value>,
    at: &At<'_>,
    place: &At<'_>,
    causes: &mut Vec<Cause>,
) {
    if is_full(causes) {
        return;
    }
    let Some(structure) = structure else {
        return causes
            .push(Cause::required(at.to_string(), &format!("because it is defined in {place}")));
    };
    alternatives(nested, place, |nested, place| {
        check_complete(nested, Some(structure), at, place, causes);
    });
    if std::ptr::eq(nested, structure) {
        return;
    }
    if nested["items"].is_object() {
        let (at, place) = (At::Field(at, "items"), At::Field(place, "items"));
        check_complete(&nested["items"], structure.get("items"), &at, &place, causes);
    }
    let (at, place) = (At::Field(at, "properties"), At::Field(place, "properties"));
    for (name, property) in properties(nested) {
        let (at, place) = (At::Key(&at, name), At::Key(&place, name));
        check_complete(property, structure["properties"].get(name), &at, &place, causes);
    }
}

/// Checks that defaults are valid and have no unknown fields. `read` is the schema as a tree, if the
/// default of a schema above it has needed that.
fn check_defaults(
    schema: &Value,
    read: Option<&Structural>,
    is_root: bool,
    at: &At<'_>,
    patterns: &mut Patterns,
    causes: &mut Vec<Cause>,
) {
    if is_full(causes) {
        return;
    }
    let default = schema.get("default").filter(|default| !default.is_null());
    let own =
        (default.is_some() && read.is_none()).then(|| Structural::read_with(schema, patterns));
    let read = read.or(own.as_ref());
    if let (Some(default), Some(structural)) = (default, read) {
        let at = At::Field(at, "default").to_string();
        let mut pruned = default.clone();
        coerce::prune_value(structural, &mut pruned);
        if pruned != *default {
            causes.push(Cause::invalid(at.clone(), default, "must not have unknown fields"));
        }
        causes.extend(check::check(structural, &at, default, None));
    }
    if schema["items"].is_object() {
        let read = read.and_then(|read| read.items.as_deref());
        check_defaults(&schema["items"], read, false, &At::Field(at, "items"), patterns, causes);
    }
    let at = At::Field(at, "properties");
    for (name, property) in properties(schema) {
        if !(is_root && matches!(name.as_str(), "apiVersion" | "kind" | "metadata")) {
            let read = read.and_then(|read| read.properties.get(name));
            check_defaults(property, read, false, &At::Key(&at, name), patterns, causes);
        }
    }
}
