//! Describes the keys of TOML files as JSON Schema, from the definitions that read them.
//!
//! Editors get the schema through [`publish`], and the tables of the manual are rendered from it. The doc comment of a
//! key is its description, in Markdown with links relative to `docs/`. Keywords with `x-` serve only the manual.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde_json::Map;
pub use serde_json::{Value, json};

pub use crate::read::editor_schema::for_editors;
pub use crate::read::schema::{scenario, webhook};

/// The keyword for the current names of a table's keys, in the order of their definition.
pub const KEYS: &str = "x-keys";
/// The keyword that marks a required key.
pub const REQUIRED: &str = "x-required";
/// The keyword for a phrase that gives the allowed values.
pub const VALUES: &str = "x-values";
/// The keyword for a short form of [`VALUES`], without examples.
pub const RANGE: &str = "x-range";
/// The keyword that marks a key for Kubernetes 1.35.
pub const CURRENT: &str = "x-current";
/// The keyword for the older name of a key.
pub(crate) const ALIAS: &str = "x-alias";

/// A value in a file.
pub trait Described {
    /// Whether a key of this type can be left out.
    const IS_OPTIONAL: bool = false;

    /// Returns its JSON Schema.
    fn schema() -> Value;
}

macro_rules! described {
    ($($type:ty => $schema:tt),*) => {$(
        impl Described for $type {
            fn schema() -> Value {
                json!($schema)
            }
        }
    )*};
}

described! {
    String => { "type": "string" },
    PathBuf => { "type": "string" },
    bool => { "type": "boolean" },
    f64 => { "type": "number" },
    u8 => { "type": "integer", "minimum": 0, "maximum": u8::MAX },
    u16 => { "type": "integer", "minimum": 0, "maximum": u16::MAX },
    u32 => { "type": "integer", "minimum": 0 },
    u64 => { "type": "integer", "minimum": 0 },
    usize => { "type": "integer", "minimum": 0 },
    BTreeSet<String> => { "type": "array", "items": { "type": "string" } },
    toml::Value => {}
}

impl<T: Described> Described for Option<T> {
    const IS_OPTIONAL: bool = true;

    fn schema() -> Value {
        T::schema()
    }
}

impl<T: Described> Described for toml::Spanned<T> {
    fn schema() -> Value {
        T::schema()
    }
}

impl<T: Described> Described for Vec<T> {
    fn schema() -> Value {
        json!({ "type": "array", "items": T::schema() })
    }
}

impl<K, V: Described> Described for BTreeMap<K, V> {
    fn schema() -> Value {
        json!({ "type": "object", "additionalProperties": V::schema() })
    }
}

/// Declares structs that serde reads with keys in kebab case, and implements [`Described`] for them.
///
/// After the type of a field, `=> schema` gives keywords that replace those of the type.
#[macro_export]
macro_rules! tables {
    ($(
        $(#[$($attribute:tt)*])*
        $visibility:vis struct $name:ident {$(
            $(#[doc = $doc:literal])*
            $(#[serde($($word:ident $(= $text:literal)?),*)])?
            $field_visibility:vis $field:ident: $type:ty $(=> $more:expr)?,
        )*}
    )*) => {$(
        $(#[$($attribute)*])*
        $visibility struct $name {$(
            $(#[serde($($word $(= $text)?),*)])?
            $field_visibility $field: $type,
        )*}

        impl $crate::reference::Described for $name {
            fn schema() -> $crate::reference::Value {
                let has_defaults = [$(stringify!($($attribute)*)),*]
                    .iter()
                    .any(|it| it.starts_with("serde") && it.contains("default"));
                $crate::reference::table([$($crate::reference::field::<$type>(
                    stringify!($field),
                    &[$($doc),*],
                    &[$($((stringify!($word), concat!($($text)?))),*)?],
                    has_defaults,
                    &[$($more)?],
                )),*].into_iter().flatten())
            }
        }
    )*};
}

/// Returns the key and the schema of a field with these attributes of serde, unless serde skips it.
pub fn field<T: Described>(
    name: &str,
    doc: &[&str],
    serde: &[(&str, &str)],
    has_default: bool,
    more: &[Value],
) -> Option<(String, Value)> {
    let attribute = |word| serde.iter().find(|it| it.0 == word).map(|it| it.1);
    let is_optional = T::IS_OPTIONAL || has_default || attribute("default").is_some();
    let mut schema = described(T::schema(), &sentences(doc));
    schema[REQUIRED] = json!(!is_optional);
    schema[ALIAS] = json!(attribute("alias"));
    for (keyword, value) in more.iter().filter_map(Value::as_object).flatten() {
        schema[keyword] = value.clone();
    }
    let key = attribute("rename").map_or_else(|| name.replace('_', "-"), str::to_owned);
    attribute("skip").is_none().then_some((key, schema))
}

/// Joins the lines of a doc comment.
pub fn sentences(doc: &[&str]) -> String {
    Vec::from_iter(doc.iter().map(|line| line.trim())).join(" ")
}

/// Returns a schema with a description.
pub fn described(mut schema: Value, description: &str) -> Value {
    schema["description"] = description.into();
    schema
}

/// Returns the schema of a table that has only these keys.
pub fn table(keys: impl IntoIterator<Item = (String, Value)>) -> Value {
    let keys = Vec::from_iter(keys);
    let names = Vec::from_iter(keys.iter().map(|(name, _)| name.clone()));
    let properties = Map::from_iter(keys);
    json!({ "type": "object", "additionalProperties": false, "properties": properties, KEYS: names })
}

/// Returns the keys of a table, or of the tables in a list, with their schemas.
pub fn keys(schema: &Value) -> impl Iterator<Item = (String, Value)> {
    let table = schema.get("items").unwrap_or(schema);
    let names = table[KEYS].as_array().into_iter().flatten().filter_map(Value::as_str);
    names.map(|name| (name.to_owned(), table["properties"][name].clone()))
}

/// Returns the keywords of a text that is one of these words.
pub fn one_of<'a>(words: impl IntoIterator<Item = &'a str>) -> Value {
    json!({ "enum": Vec::from_iter(words) })
}

/// Returns the keywords of a list of texts, in whose place a file can have one text.
pub fn text_or_list() -> Value {
    json!({ "type": ["string", "array"], "items": { "type": "string" } })
}

/// Returns a schema as editors read it.
pub fn publish(mut schema: Value, title: &str) -> Value {
    finish(&mut schema, "");
    schema["$schema"] = "http://json-schema.org/draft-07/schema#".into();
    schema["title"] = title.into();
    schema
}

/// Replaces the keywords of the manual by those of the standard, in the schema of the value of `key`.
fn finish(schema: &mut Value, key: &str) {
    let mut older = Vec::new();
    for (name, property) in Vec::from_iter(keys(schema).filter(|_| schema.get("items").is_none())) {
        let needs = |name| json!({ "required": [name] });
        match (property[REQUIRED] == true, property[ALIAS].as_str()) {
            (true, None) => push(schema, "required", name.as_str().into()),
            (true, Some(alias)) => {
                push(schema, "allOf", json!({ "anyOf": [needs(name.as_str()), needs(alias)] }))
            }
            (false, _) => {}
        }
        older.extend(property[ALIAS].as_str().map(|alias| (alias.to_owned(), name)));
    }
    let Some(keywords) = schema.as_object_mut() else { return };
    if let Some(text) = keywords.get("description").and_then(Value::as_str) {
        let mut text = without_links(text);
        text.extend(
            keywords.get(VALUES).and_then(Value::as_str).map(|it| format!(" Values: {it}.")),
        );
        text.extend(keywords.get(CURRENT).map(|_| " Needs Kubernetes 1.35."));
        keywords.insert("description".into(), text.into());
    }
    keywords.retain(|keyword, _| !keyword.starts_with("x-"));
    for (keyword, value) in keywords.iter_mut() {
        match (keyword.as_str(), value) {
            ("properties", Value::Object(all)) => {
                all.iter_mut().for_each(|(key, it)| finish(it, key))
            }
            ("allOf" | "anyOf", Value::Array(all)) => all.iter_mut().for_each(|it| finish(it, key)),
            ("items" | "then", inner) => finish(inner, key),
            _ => {}
        }
    }
    crate::read::schema::allow_spellings(schema, key);
    for (alias, name) in older {
        let same = schema["properties"][&name].clone();
        schema["properties"][alias] = described(same, &format!("The older name of `{name}`."));
    }
}

/// Adds an item to the list of a keyword.
pub(crate) fn push(schema: &mut Value, keyword: &str, item: Value) {
    match &mut schema[keyword] {
        Value::Array(all) => all.push(item),
        absent => *absent = json!([item]),
    }
}

/// Replaces each link of Markdown by its text.
fn without_links(text: &str) -> String {
    let link = || {
        let (before, after) = text.split_once("](")?;
        let (before, label) = before.rsplit_once('[')?;
        Some(format!("{before}{label}{}", without_links(after.split_once(')')?.1)))
    };
    link().unwrap_or_else(|| text.to_owned())
}
