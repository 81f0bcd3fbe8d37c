//! The JSON Schema for editors, which covers scenarios, included files and policy files.
//!
//! A schema cannot follow `include`. It therefore requires a key only where no other file can
//! supply it, and checks the names and types of keys everywhere.

use serde_json::{Value, json};

use super::include::merge::{MATCH, REMOVE, identity_key};
use super::schema;
use crate::reference::{Described, REQUIRED, described, keys, publish, table, text_or_list};

/// Returns the schema that `anatomy schema` prints.
pub fn for_editors() -> Value {
    let all = table(keys(&schema::scenario()).chain([("policy".to_owned(), policies())]));
    let mut schema = publish(all, "An anatomy scenario");
    let policies = schema["properties"]["policy"].take();
    let complete = allow_changes(&mut schema);
    let mut with_bank = complete.clone();
    for key in ["service", "workload"] {
        with_bank["properties"][key] = true.into();
    }
    // A file without a title is a fragment for others to include.
    schema["if"] =
        json!({ "required": ["title"], "properties": { "include": { "const": "bank" } } });
    schema["then"] =
        json!({ "if": { "required": ["include"] }, "then": with_bank, "else": complete });
    schema["properties"]["policy"] = policies;
    schema["dependencies"]["policy"] = json!({ "propertyNames": { "enum": ["format", "policy"] } });
    schema
}

fn policies() -> Value {
    let levels = json!({ "type": "object", "additionalProperties": String::schema() });
    let keys = [
        ("name", json!({ "type": "string", REQUIRED: true }), "A unique policy name."),
        ("doc", String::schema(), "A description."),
        ("set", levels, "The levels of `human` factors, optionally with `@TIME`."),
    ];
    let policy = table(keys.map(|(key, schema, doc)| (key.to_owned(), described(schema, doc))));
    let doc =
        "Response policies for `anatomy compare --policies`. They must be in a separate file.";
    described(json!({ "type": "array", "items": policy }), doc)
}

/// Adds `match` and `remove` to a table and its nested tables, and makes their keys optional.
/// Returns the schema that requires these keys again.
fn allow_changes(table: &mut Value) -> Value {
    let mut complete = json!({ "properties": { MATCH: false, REMOVE: false } });
    for keyword in ["required", "allOf"] {
        if let Some(rule) = table.as_object_mut().and_then(|keywords| keywords.remove(keyword)) {
            complete[keyword] = rule;
        }
    }
    for (key, value) in table["properties"].as_object_mut().into_iter().flatten() {
        if value.get("properties").is_some() {
            complete["properties"][key] = allow_changes(value);
        } else if let Some(entry) =
            value.get_mut("items").filter(|it| it.get("properties").is_some())
        {
            let mut new_entry = allow_changes(entry);
            let doc = "Changes the included entries that have these values.";
            entry["properties"][MATCH] =
                described(json!({ "type": "object", "minProperties": 1 }), doc);
            entry["properties"][REMOVE]["type"] = json!(["string", "array", "boolean"]);
            if identity_key(key).is_none() {
                entry["if"] = json!({ "required": [MATCH] });
                entry["else"] = new_entry;
                new_entry = json!({ "properties": { MATCH: false } });
            }
            complete["properties"][key] = json!({ "items": new_entry });
        }
    }
    let doc = "The included keys to delete. In a list, `true` deletes the whole entry.";
    table["properties"][REMOVE] = described(text_or_list(), doc);
    complete
}
