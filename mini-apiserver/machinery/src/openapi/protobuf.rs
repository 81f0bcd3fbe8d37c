//! Encodes OpenAPI documents as protobuf, with the field numbers of `data/openapi.txt`.
//!
//! kubectl before 1.27 reads documents only in this form.

use std::sync::LazyLock;

use serde_json::Value;

use crate::schema::{self, Schema, Struct, Type};

static MESSAGES: LazyLock<Schema> =
    LazyLock::new(|| schema::parse(include_str!("../../data/openapi.txt")));

/// Encodes a document of version 2 or 3.
pub fn encode(document: &Value) -> Vec<u8> {
    let message = if document["swagger"].is_string() { "v2.Document" } else { "v3.Document" };
    let ty = MESSAGES.find(message).expect("openapi.txt has both documents");
    let mut out = Vec::new();
    content(&ty, document, &mut out);
    out
}

/// Appends the content of a message or of a string.
fn content(ty: &Type, value: &Value, out: &mut Vec<u8>) {
    match (ty, value) {
        (Type::Struct(index), value) => message(MESSAGES.get(*index), value, out),
        (Type::String, Value::String(text)) => out.extend_from_slice(text.as_bytes()),
        // The message contains YAML, and JSON is valid YAML.
        (Type::Any, value) => bytes(2, value.to_string().as_bytes(), out),
        _ => {}
    }
}

fn message(of: &Struct, value: &Value, out: &mut Vec<u8>) {
    let Some(fields) = value.as_object() else { return };
    if of.name.ends_with("Choice") {
        let by_location = of.field(value["in"].as_str().unwrap_or_default());
        let by_reference = of.field("$ref").filter(|_| fields.contains_key("$ref"));
        let chosen = by_location.or(by_reference).unwrap_or(&of.fields[0]);
        return field(&chosen.numbers, &chosen.ty, value, out);
    }
    for (name, value) in fields {
        if let Some(known) = of.field(name) {
            field(&known.numbers, &known.ty, value, out);
        } else if name.starts_with("x-")
            && let Some(extensions) = of.field("x-")
            && let Type::Map(ty) = &extensions.ty
        {
            entry(extensions.numbers[0], ty, name, value, out);
        }
    }
}

/// Appends a field; `numbers` lead to it through the messages around it.
fn field(numbers: &[u32], ty: &Type, value: &Value, out: &mut Vec<u8>) {
    let [number, inner @ ..] = numbers else { return };
    if !inner.is_empty() {
        let mut nested = Vec::new();
        field(inner, ty, value, &mut nested);
        return bytes(*number, &nested, out);
    }
    match (ty, value) {
        (Type::List(list), Value::Array(items)) => {
            items.iter().for_each(|item| field(&[*number], &list.item, item, out));
        }
        (Type::Map(ty), Value::Object(entries)) => {
            entries.iter().for_each(|(name, value)| entry(*number, ty, name, value, out));
        }
        (Type::Bool, Value::Bool(true)) => {
            tag(*number, 0, out);
            out.push(1);
        }
        (Type::Int64, value) => {
            tag(*number, 0, out);
            varint(value.as_u64().unwrap_or_default(), out);
        }
        (Type::Double, value) => {
            tag(*number, 1, out);
            out.extend_from_slice(&value.as_f64().unwrap_or_default().to_le_bytes());
        }
        (Type::String | Type::Any | Type::Struct(_), value) => {
            let mut nested = Vec::new();
            content(ty, value, &mut nested);
            bytes(*number, &nested, out);
        }
        _ => {}
    }
}

/// Appends an entry of a map: a message with name and value.
fn entry(number: u32, ty: &Type, name: &str, value: &Value, out: &mut Vec<u8>) {
    let mut nested = Vec::new();
    bytes(1, name.as_bytes(), &mut nested);
    field(&[2], ty, value, &mut nested);
    bytes(number, &nested, out);
}

fn bytes(number: u32, content: &[u8], out: &mut Vec<u8>) {
    tag(number, 2, out);
    varint(content.len() as u64, out);
    out.extend_from_slice(content);
}

fn tag(number: u32, wire: u32, out: &mut Vec<u8>) {
    varint(u64::from(number << 3 | wire), out);
}

fn varint(mut value: u64, out: &mut Vec<u8>) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}
