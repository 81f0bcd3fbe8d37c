//! Gives documents the shape of a custom resource: unknown fields and most nulls disappear, absent
//! fields get their defaults.
//!
//! Follows `pkg/apiserver/schema/{pruning,defaulting,objectmeta}` of apiextensions-apiserver 1.35.

use serde_json::{Map, Value};

use super::structural::Structural;
use crate::bounds::{ADDED_BYTES_MAX, text_bytes, warn};
use crate::decode::{self, At};
use crate::schema::Schema;

/// The fields that every object has.
const META_FIELDS: [&str; 3] = ["apiVersion", "kind", "metadata"];
/// The number of properties whose search for defaults counts as one added byte.
const PROPERTIES_PER_BYTE: usize = 32;

/// Changes a document to an object of this schema. Each unknown field adds a message to `faults`.
///
/// # Errors
/// The message of Go's decoder if the metadata have a wrong type, or the defaults are too large.
pub fn conform(
    schema: &Structural,
    object: &mut Value,
    faults: &mut Vec<String>,
) -> Result<(), String> {
    prune_nulls(schema, object);
    conform_with_nulls(schema, object, faults)
}

/// As [`conform`], but leaves nulls for validation to reject, as server-side apply does.
///
/// # Errors
/// As [`conform`].
pub fn conform_with_nulls(
    schema: &Structural,
    object: &mut Value,
    faults: &mut Vec<String>,
) -> Result<(), String> {
    coerce_metadata(object, &At::Root, faults)?;
    let mut unknown = Vec::new();
    if let Some(fields) = object.as_object_mut() {
        prune_fields(schema, fields, &At::Root, true, &mut unknown);
        unknown.sort();
        for (name, value) in fields.iter_mut() {
            if let Some(schema) = schema.field(name) {
                let at = At::Field(&At::Root, name);
                coerce_embedded(schema, value, &at, &mut unknown)?;
            }
        }
        add_defaults_within(schema, fields, &mut 0).ok_or_else(|| {
            format!("the defaults of the schema add more than {} MiB", ADDED_BYTES_MAX >> 20)
        })?;
    }
    faults.append(&mut unknown);
    Ok(())
}

/// Removes fields that the schema does not have, after a conversion from another version.
pub fn prune(schema: &Structural, object: &mut Value) {
    if let Some(fields) = object.as_object_mut() {
        prune_fields(schema, fields, &At::Root, true, &mut Vec::new());
    }
}

/// Removes the fields of a value that its schema does not have.
pub fn prune_value(schema: &Structural, value: &mut Value) {
    prune_below(schema, value, &At::Root, &mut Vec::new());
}

/// Adds the defaults of absent fields, also in lists and maps. It stops after 3 MiB of them: a stored
/// object stays readable if its definition gets larger ones.
pub fn add_defaults(schema: &Structural, fields: &mut Map<String, Value>) {
    add_defaults_within(schema, fields, &mut 0);
}

/// Returns `None` if `added_bytes` passes its limit. Each item of a list gets the defaults, and the
/// items of a default get their own.
fn add_defaults_within(
    schema: &Structural,
    fields: &mut Map<String, Value>,
    added_bytes: &mut usize,
) -> Option<()> {
    let mut count = |bytes: usize| {
        *added_bytes += bytes;
        (*added_bytes <= ADDED_BYTES_MAX).then_some(())
    };
    count(schema.properties.len() / PROPERTIES_PER_BYTE)?;
    for (name, schema) in &schema.properties {
        let Some(default) = &schema.default else { continue };
        if !fields.contains_key(name) {
            count(name.len() + 4 + text_bytes(default))?;
            fields.insert(name.clone(), default.clone());
        }
    }
    for (name, value) in fields.iter_mut() {
        if let Some(schema) = schema.field(name) {
            add_defaults_below(schema, value, added_bytes)?;
        }
    }
    Some(())
}

fn add_defaults_below(
    schema: &Structural,
    value: &mut Value,
    added_bytes: &mut usize,
) -> Option<()> {
    if let Some(default) =
        schema.default.as_ref().filter(|_| value.is_null() && !schema.is_nullable)
    {
        *added_bytes += text_bytes(default);
        *value = (*added_bytes <= ADDED_BYTES_MAX).then(|| default.clone())?;
    }
    match (value, &schema.items) {
        (Value::Object(fields), _) => add_defaults_within(schema, fields, added_bytes),
        (Value::Array(items), Some(schema)) => {
            items.iter_mut().try_for_each(|item| add_defaults_below(schema, item, added_bytes))
        }
        _ => Some(()),
    }
}

fn prune_fields(
    schema: &Structural,
    fields: &mut Map<String, Value>,
    at: &At<'_>,
    is_resource: bool,
    unknown: &mut Vec<String>,
) {
    fields.retain(|name, value| {
        if is_resource && META_FIELDS.contains(&name.as_str()) {
            return true;
        }
        let at = match schema.properties.contains_key(name) || schema.additional.is_none() {
            true => At::Field(at, name),
            false => At::Key(at, name),
        };
        match schema.field(name) {
            Some(schema) => prune_below(schema, value, &at, unknown),
            None if schema.keeps_unknown => {}
            None => warn(unknown, || format!("unknown field \"{at}\"")),
        }
        schema.keeps_unknown || schema.field(name).is_some()
    });
}

fn prune_below(schema: &Structural, value: &mut Value, at: &At<'_>, unknown: &mut Vec<String>) {
    match value {
        Value::Object(fields) => prune_fields(schema, fields, at, schema.is_embedded, unknown),
        Value::Array(items) => {
            let Some(schema) = &schema.items else { return };
            for (index, item) in items.iter_mut().enumerate() {
                prune_below(schema, item, &At::Index(at, index), unknown);
            }
        }
        _ => {}
    }
}

/// Removes nulls that are neither allowed nor replaced by a default.
fn remove_nulls(schema: &Structural, fields: &mut Map<String, Value>) {
    fields.retain(|name, value| match schema.field(name) {
        Some(schema) if value.is_null() => schema.is_nullable || schema.default.is_some(),
        Some(schema) => {
            prune_nulls(schema, value);
            true
        }
        None => true,
    });
}

/// Removes the nulls that decoding a document would remove.
pub fn prune_nulls(schema: &Structural, value: &mut Value) {
    match (value, &schema.items) {
        (Value::Object(fields), _) => remove_nulls(schema, fields),
        (Value::Array(items), Some(schema)) => {
            for item in items {
                prune_nulls(schema, item);
            }
        }
        _ => {}
    }
}

/// Checks and prunes the metadata of embedded objects.
fn coerce_embedded(
    schema: &Structural,
    value: &mut Value,
    at: &At<'_>,
    unknown: &mut Vec<String>,
) -> Result<(), String> {
    if schema.is_embedded {
        coerce_metadata(value, at, unknown)?;
    }
    match (value, &schema.items) {
        (Value::Object(fields), _) => {
            for (name, value) in fields.iter_mut() {
                if let Some(schema) = schema.field(name) {
                    coerce_embedded(schema, value, &At::Field(at, name), unknown)?;
                }
            }
        }
        (Value::Array(items), Some(schema)) => {
            for (index, item) in items.iter_mut().enumerate() {
                coerce_embedded(schema, item, &At::Index(at, index), unknown)?;
            }
        }
        _ => {}
    }
    Ok(())
}

fn coerce_metadata(
    object: &mut Value,
    at: &At<'_>,
    faults: &mut Vec<String>,
) -> Result<(), String> {
    let Some(metadata) = object.get_mut("metadata") else { return Ok(()) };
    let builtin = Schema::builtin();
    let ty = builtin.find("meta.v1.ObjectMeta").expect("a built-in type");
    let mut found = Vec::new();
    decode::conform(&builtin, &ty, metadata, &mut found)?;
    for fault in found {
        warn(faults, || {
            fault.replacen("field \"", &format!("field \"{}.", At::Field(at, "metadata")), 1)
        });
    }
    Ok(())
}
