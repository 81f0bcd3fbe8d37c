//! The schema of a custom resource (`openAPIV3Schema`) as a tree.

use std::collections::BTreeMap;

use serde_json::Value;

use super::cel::Rule;
use super::formats::Format;
use super::pattern::{Pattern, Patterns};
use crate::decode::At;
use crate::items;
use crate::schema::ListKind;

/// The schema of a value.
#[derive(Clone, Debug, PartialEq)]
pub struct Structural {
    /// `object`, `array`, `string`, `integer`, `number` or `boolean`; empty for any type.
    pub ty: String,
    /// The schemas of the fields.
    pub properties: BTreeMap<String, Structural>,
    /// The schema of all other fields, if there can be any.
    pub additional: Option<Box<Structural>>,
    /// The schema of the items.
    pub items: Option<Box<Structural>>,
    /// The value of an absent field.
    pub default: Option<Value>,
    /// Whether null is allowed.
    pub is_nullable: bool,
    /// Whether the value is an integer or a string.
    pub is_int_or_string: bool,
    /// Whether the value is an object with `apiVersion`, `kind` and `metadata`.
    pub is_embedded: bool,
    /// Whether fields without a schema are kept.
    pub keeps_unknown: bool,
    /// How server-side apply merges the list.
    pub list_kind: ListKind,
    /// Whether server-side apply treats the object as a whole.
    pub is_atomic: bool,
    /// The rules in the Common Expression Language.
    pub rules: Vec<Rule>,
    /// Whether the schema has rules for the value or for any part of it.
    pub has_rules: bool,
    /// Other constraints, for example `minLength`.
    pub constraints: Constraints,
}

impl Structural {
    /// Reads a schema, which the server validated when its definition was written.
    pub fn read(schema: &Value) -> Self {
        Structural::read_with(schema, &mut Patterns::default())
    }

    pub(super) fn read_with(schema: &Value, patterns: &mut Patterns) -> Self {
        let text = |name: &str| schema[name].as_str().unwrap_or_default();
        let flag = |name: &str| schema[name] == true;
        let properties = schema["properties"].as_object().into_iter().flatten();
        let keys = items(&schema["x-kubernetes-list-map-keys"]).filter_map(Value::as_str);
        let list_kind = match text("x-kubernetes-list-type") {
            "set" => ListKind::Set,
            "map" => ListKind::Map(keys.map(str::to_string).collect()),
            _ => ListKind::Atomic,
        };
        let mut read = |schema: &Value| Structural::read_with(schema, patterns);
        let additional = match &schema["additionalProperties"] {
            Value::Null | Value::Bool(false) => None,
            schema => Some(Box::new(read(schema))),
        };
        let rules = Rule::read(schema);
        let mut structural = Structural {
            has_rules: !rules.is_empty(),
            rules,
            ty: text("type").to_string(),
            properties: properties.map(|(name, schema)| (name.clone(), read(schema))).collect(),
            additional,
            items: schema["items"].is_object().then(|| Box::new(read(&schema["items"]))),
            default: schema.get("default").filter(|default| !default.is_null()).cloned(),
            is_nullable: flag("nullable"),
            is_int_or_string: flag("x-kubernetes-int-or-string"),
            is_embedded: flag("x-kubernetes-embedded-resource"),
            keeps_unknown: flag("x-kubernetes-preserve-unknown-fields"),
            list_kind,
            is_atomic: text("x-kubernetes-map-type") == "atomic",
            constraints: Constraints::read_with(schema, patterns),
        };
        let below = structural.properties.values().chain(structural.additional.as_deref());
        structural.has_rules |=
            below.chain(structural.items.as_deref()).any(|below| below.has_rules);
        structural
    }

    /// Returns the schema of a field.
    pub fn field(&self, name: &str) -> Option<&Structural> {
        self.properties.get(name).or(self.additional.as_deref())
    }

    /// Returns the path of a field, which is a key if the schema does not name it.
    pub(super) fn path_of<'a>(&self, parent: &'a At<'a>, name: &'a str) -> At<'a> {
        if self.properties.contains_key(name) {
            At::Field(parent, name)
        } else {
            At::Key(parent, name)
        }
    }
}

/// The constraints of a value.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Constraints {
    /// The allowed values; all if it is empty.
    pub allowed: Vec<Value>,
    /// The format of a string, if Kubernetes checks it.
    pub format: Option<Format>,
    /// The expression that a part of a string must match.
    pub pattern: Option<Pattern>,
    /// The least and the greatest number of characters.
    pub length: Bounds,
    /// The least and the greatest number of items.
    pub items: Bounds,
    /// Whether all items must differ.
    pub is_unique: bool,
    /// The least and the greatest number of fields.
    pub properties: Bounds,
    /// The fields that must be there.
    pub required: Vec<String>,
    /// The lower limit of a number, and whether the number must be above it.
    pub minimum: Option<(f64, bool)>,
    /// The upper limit of a number, and whether the number must be below it.
    pub maximum: Option<(f64, bool)>,
    /// The number of which a number must be a multiple.
    pub multiple_of: Option<f64>,
    /// Schemas that must all hold.
    pub all_of: Vec<Structural>,
    /// Schemas of which one must hold.
    pub any_of: Vec<Structural>,
    /// Schemas of which exactly one must hold.
    pub one_of: Vec<Structural>,
    /// A schema that must not hold.
    pub not: Option<Box<Structural>>,
}

/// The least and the greatest size.
pub type Bounds = (Option<i64>, Option<i64>);

impl Constraints {
    /// Reads the constraints of a schema.
    pub fn read(schema: &Value) -> Self {
        Constraints::read_with(schema, &mut Patterns::default())
    }

    fn read_with(schema: &Value, patterns: &mut Patterns) -> Self {
        let flag = |name: &str| schema[name] == true;
        let size = |name: &str| schema[name].as_i64();
        let number = |name: &str| schema[name].as_f64();
        let mut read = |schema: &Value| Structural::read_with(schema, patterns);
        let [all_of, any_of, one_of] =
            ["allOf", "anyOf", "oneOf"].map(|name| items(&schema[name]).map(&mut read).collect());
        let not = schema["not"].is_object().then(|| Box::new(read(&schema["not"])));
        let pattern = schema["pattern"].as_str().filter(|pattern| !pattern.is_empty());
        let required = items(&schema["required"]).filter_map(Value::as_str);
        Constraints {
            allowed: items(&schema["enum"]).cloned().collect(),
            format: schema["format"].as_str().and_then(|name| Format::read(name, patterns)),
            pattern: pattern.and_then(|pattern| patterns.compile(pattern).ok()),
            length: (size("minLength"), size("maxLength")),
            items: (size("minItems"), size("maxItems")),
            is_unique: flag("uniqueItems"),
            properties: (size("minProperties"), size("maxProperties")),
            required: required.map(str::to_string).collect(),
            minimum: number("minimum").map(|limit| (limit, flag("exclusiveMinimum"))),
            maximum: number("maximum").map(|limit| (limit, flag("exclusiveMaximum"))),
            multiple_of: number("multipleOf"),
            all_of,
            any_of,
            one_of,
            not,
        }
    }
}
