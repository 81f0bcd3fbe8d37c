//! The fields of definitions that the table of types calls `any` although they are messages.

use crate::schema::{Field, Schema, Struct, Type};

/// The name of the type of a schema.
const SCHEMA: &str = "apiextensions.v1.JSONSchemaProps";

/// The message of such a field.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Union {
    /// No fields.
    Empty,
    /// A boolean (1), or a schema (2).
    OrBool,
    /// A schema (1), or several (2).
    OrSchemas,
    /// A schema (1), or strings (2).
    OrStrings,
}

impl Union {
    /// Returns the message of a field; `None` if the table has its type.
    pub fn of(owner: &Struct, field: &Field) -> Option<Self> {
        Some(match (owner.name.as_str(), field.name.as_str()) {
            (SCHEMA, "items") => Union::OrSchemas,
            (SCHEMA, "additionalProperties" | "additionalItems") => Union::OrBool,
            (SCHEMA, "dependencies") => Union::OrStrings,
            ("apiextensions.v1.CustomResourceSubresources", "status") => Union::Empty,
            _ => return None,
        })
    }

    /// Returns the type of a schema.
    pub fn schema_type(schema: &Schema) -> Type {
        schema.find(SCHEMA).expect("a built-in type")
    }
}
