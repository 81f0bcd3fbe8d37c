//! Encodes JSON values as the protobuf messages of Kubernetes.
//!
//! A value that does not have the type of its field is left out. Only the parts of schemas that the
//! server does not decode can have one.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use serde_json::Value;

use super::{MAGIC, Union, find_type};
use crate::schema::{Field, Schema, Struct, Type};
use crate::{items, text_of};

/// Returns the message of an object, without its envelope.
pub fn encode(schema: &Schema, ty: &Type, object: &Value) -> Vec<u8> {
    let mut out = Vec::new();
    if let Type::Struct(index) = ty {
        fields(schema, schema.get(*index), object, &mut out);
    }
    out
}

/// Returns the body with a document of a built-in kind; `None` for other documents.
pub fn from_json(document: &Value) -> Option<Vec<u8>> {
    let (version, kind) = (text_of(document, "apiVersion"), text_of(document, "kind"));
    let schema = Schema::builtin();
    let message = encode(&schema, &find_type(&schema, version, kind)?, document);
    Some([head(version, kind, message.len()), message].concat())
}

/// Returns the beginning of a body, which a message of `length` bytes completes.
pub fn head(api_version: &str, kind: &str, length: usize) -> Vec<u8> {
    let mut out = MAGIC.to_vec();
    nested(1, &mut out, |out| {
        bytes(1, api_version.as_bytes(), out);
        bytes(2, kind.as_bytes(), out);
    });
    begin(2, length, &mut out);
    out
}

/// Appends the beginning of a field, which `length` bytes complete.
pub fn begin(number: u32, length: usize, out: &mut Vec<u8>) {
    varint(u64::from(number) << 3 | 2, out);
    varint(length as u64, out);
}

/// Appends the frame of a watch with an event about the object in `body`.
pub fn event(event_type: &str, body: &[u8], out: &mut Vec<u8>) {
    let start = out.len();
    out.extend_from_slice(&[0; 4]);
    bytes(1, event_type.as_bytes(), out);
    nested(2, out, |out| bytes(1, body, out));
    let length = (out.len() - start - 4) as u32;
    out[start..start + 4].copy_from_slice(&length.to_be_bytes());
}

fn varint(mut value: u64, out: &mut Vec<u8>) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

fn integer(number: u32, value: i64, out: &mut Vec<u8>) {
    varint(u64::from(number) << 3, out);
    varint(value as u64, out);
}

fn bytes(number: u32, value: &[u8], out: &mut Vec<u8>) {
    begin(number, value.len(), out);
    out.extend_from_slice(value);
}

/// Appends a field with the message that `write` appends.
fn nested(number: u32, out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    write(out);
    let end = out.len();
    begin(number, end - start, out);
    let head = out.len() - end;
    out[start..].rotate_right(head);
}

fn fields(schema: &Schema, ty: &Struct, object: &Value, out: &mut Vec<u8>) {
    for (name, value) in object.as_object().into_iter().flatten() {
        if let Some(field) = ty.field(name).filter(|_| !value.is_null()) {
            let encoder = Encoder { schema, field, union: Union::of(ty, field) };
            encoder.embedded(&field.numbers, value, out);
        }
    }
}

struct Encoder<'a> {
    schema: &'a Schema,
    field: &'a Field,
    union: Option<Union>,
}

impl Encoder<'_> {
    /// Each field of an embedded struct gets a message of its own, which decoders merge.
    fn embedded(&self, numbers: &[u32], value: &Value, out: &mut Vec<u8>) {
        match numbers {
            [] => {}
            [number] => self.value(*number, &self.field.ty, value, out),
            [outer, inner @ ..] => nested(*outer, out, |out| self.embedded(inner, value, out)),
        }
    }

    fn value(&self, number: u32, ty: &Type, value: &Value, out: &mut Vec<u8>) {
        match (ty, value) {
            (Type::String, Value::String(text)) => bytes(number, text.as_bytes(), out),
            (Type::Bytes, Value::String(text)) => {
                bytes(number, &STANDARD.decode(text).unwrap_or_default(), out);
            }
            (Type::Bool, Value::Bool(value)) => integer(number, (*value).into(), out),
            (Type::Int32 | Type::Int64, Value::Number(value)) => {
                integer(number, value.as_i64().unwrap_or_default(), out);
            }
            (Type::Double, Value::Number(value)) => {
                varint(u64::from(number) << 3 | 1, out);
                out.extend_from_slice(&value.as_f64().unwrap_or_default().to_le_bytes());
            }
            (Type::Time | Type::MicroTime, Value::String(text)) => nested(number, out, |out| {
                if let Ok(time) = text.parse::<Timestamp>() {
                    integer(1, time.as_second(), out);
                    integer(2, time.subsec_nanosecond().into(), out);
                }
            }),
            (Type::Quantity, Value::String(text)) => {
                nested(number, out, |out| bytes(1, text.as_bytes(), out));
            }
            (Type::IntOrString, _) => nested(number, out, |out| {
                integer(1, value.is_string().into(), out);
                integer(2, value.as_i64().unwrap_or_default(), out);
                bytes(3, value.as_str().unwrap_or_default().as_bytes(), out);
            }),
            (Type::Any | Type::Object, _) => nested(number, out, |out| self.any(value, out)),
            (Type::List(list), Value::Array(items)) => {
                items.iter().for_each(|item| self.value(number, &list.item, item, out));
            }
            (Type::Map(of), Value::Object(entries)) => {
                for (key, value) in entries {
                    nested(number, out, |out| {
                        bytes(1, key.as_bytes(), out);
                        match **of {
                            // A list in a map is a message with one repeated field.
                            Type::List(_) => nested(2, out, |out| self.value(1, of, value, out)),
                            _ => self.value(2, of, value, out),
                        }
                    });
                }
            }
            (Type::Struct(index), Value::Object(_)) => {
                nested(number, out, |out| fields(self.schema, self.schema.get(*index), value, out));
            }
            _ => {}
        }
    }

    /// Appends the fields of a value whose type the table does not have.
    fn any(&self, value: &Value, out: &mut Vec<u8>) {
        let props = || Union::schema_type(self.schema);
        match (self.union, value) {
            (None, _) => bytes(1, value.to_string().as_bytes(), out),
            (Some(Union::Empty), _) => {}
            (Some(Union::OrBool), _) => {
                integer(1, (*value != false).into(), out);
                self.value(2, &props(), value, out);
            }
            (Some(_), Value::Object(_)) => self.value(1, &props(), value, out),
            (Some(union), _) => {
                let ty = if union == Union::OrSchemas { props() } else { Type::String };
                items(value).for_each(|item| self.value(2, &ty, item, out));
            }
        }
    }
}
