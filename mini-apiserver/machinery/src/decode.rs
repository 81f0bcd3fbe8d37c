//! Converts the JSON of a client to an object of its schema.
//!
//! Go decodes a document into a struct and encodes that struct again. Clients see the effects, so
//! this module repeats them: unknown fields and nulls disappear, wrong types fail with Go's message,
//! quantities get their canonical form, and absent fields get their defaults.

use std::fmt;

use base64::engine::general_purpose::{GeneralPurpose, PAD, STANDARD};
use base64::{Engine, alphabet};
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Number, Value};

use crate::bounds::{NAME_BYTES_MAX, ObjectCount, abridge, warn};
use crate::schema::{Field, Schema, Struct, Type};
use crate::{Resource, quantity};

/// The path of a value in a document, for example `spec.ports[2].port`.
#[derive(Clone, Copy)]
pub enum At<'a> {
    /// The document.
    Root,
    /// A field of an object.
    Field(&'a At<'a>, &'a str),
    /// An item of a list.
    Index(&'a At<'a>, usize),
    /// An entry of a map.
    Key(&'a At<'a>, &'a str),
}

impl fmt::Display for At<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let short = |name| abridge(name, NAME_BYTES_MAX);
        match self {
            At::Root => Ok(()),
            At::Field(At::Root, name) => f.write_str(&short(name)),
            At::Field(parent, name) => write!(f, "{parent}.{}", short(name)),
            At::Index(parent, index) => write!(f, "{parent}[{index}]"),
            At::Key(parent, key) => write!(f, "{parent}[{}]", short(key)),
        }
    }
}

impl At<'_> {
    /// Returns the path without indexes, as Go's decoder names it.
    fn without_indexes(&self) -> String {
        match self {
            At::Root => String::new(),
            At::Field(parent, name) => match parent.without_indexes() {
                parent if parent.is_empty() => name.to_string(),
                parent => format!("{parent}.{name}"),
            },
            At::Index(parent, _) | At::Key(parent, _) => parent.without_indexes(),
        }
    }
}

/// Parses JSON. The last value of a repeated key counts, and each repetition adds a message to
/// `faults`.
///
/// # Errors
/// The text is not JSON, or it has more than 127 levels or 250,000 objects.
pub fn parse(text: &[u8], faults: &mut Vec<String>) -> Result<Value, serde_json::Error> {
    let mut deserializer = serde_json::Deserializer::from_slice(text);
    let objects = &mut ObjectCount::default();
    let value = Seed { at: &At::Root, faults, objects }.deserialize(&mut deserializer);
    let value = value.map_err(|error| match error.to_string().starts_with("recursion limit") {
        true => Error::custom("exceeded max depth: the limit is 127 levels"),
        false => error,
    })?;
    deserializer.end()?;
    Ok(value)
}

struct Seed<'a, 'b> {
    at: &'a At<'a>,
    faults: &'b mut Vec<String>,
    objects: &'b mut ObjectCount,
}

impl<'de> DeserializeSeed<'de> for Seed<'_, '_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Seed<'_, '_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Value, E> {
        Number::from_f64(value).map(Value::Number).ok_or_else(|| E::custom("not a finite number"))
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_string<E>(self, value: String) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut list = Vec::new();
        loop {
            let at = At::Index(self.at, list.len());
            match items.next_element_seed(Seed {
                at: &at,
                faults: self.faults,
                objects: self.objects,
            })? {
                Some(item) => list.push(item),
                None => return Ok(list.into()),
            }
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        self.objects.add().map_err(A::Error::custom)?;
        let mut map = Map::new();
        while let Some(name) = entries.next_key::<String>()? {
            let at = At::Field(self.at, &name);
            let value = entries.next_value_seed(Seed {
                at: &at,
                faults: self.faults,
                objects: self.objects,
            })?;
            if map.contains_key(&name) {
                warn(self.faults, || format!("duplicate field \"{at}\""));
            }
            map.insert(name, value);
        }
        Ok(map.into())
    }
}

/// Changes `value` as decoding and encoding in Go would. Each unknown field adds a message to
/// `faults`.
///
/// # Errors
/// The message of Go's decoder for a value of the wrong type.
pub fn conform(
    schema: &Schema,
    ty: &Type,
    value: &mut Value,
    faults: &mut Vec<String>,
) -> Result<(), String> {
    Decoder { schema, faults }.value(ty, value, &At::Root, "Value")
}

/// Returns the default of a field of an object, with the defaults of its own fields.
pub(crate) fn default_of(resource: &Resource, field: &str) -> Option<Value> {
    let Type::Struct(index) = resource.ty else { return None };
    let field = resource.schema.get(index).field(field)?;
    let mut decoder = Decoder { schema: &resource.schema, faults: &mut Vec::new() };
    field.default.is_some().then(|| decoder.default(field))
}

struct Decoder<'a> {
    schema: &'a Schema,
    faults: &'a mut Vec<String>,
}

impl Decoder<'_> {
    /// `owner` is the name of the struct that contains the value.
    fn value(
        &mut self,
        ty: &Type,
        value: &mut Value,
        at: &At<'_>,
        owner: &str,
    ) -> Result<(), String> {
        let wrong = |value: &Value| Err(self.mismatch(ty, value, at, owner));
        match (ty, &mut *value) {
            (Type::Any | Type::Deduced, _) | (Type::Object, Value::Object(_)) => {}
            (Type::String, Value::String(_)) | (Type::Bool, Value::Bool(_)) => {}
            (Type::Int32, Value::Number(number)) => {
                if number.as_i64().is_none_or(|number| i32::try_from(number).is_err()) {
                    return wrong(value);
                }
            }
            (Type::Int64, Value::Number(number)) if number.is_i64() => {}
            (Type::Double, Value::Number(_)) => {}
            (Type::IntOrString, Value::String(_)) => {}
            (Type::IntOrString, Value::Number(number)) if number.is_i64() => {}
            (Type::Bytes, Value::String(text)) => {
                if STANDARD.decode(&*text).is_err() {
                    *text = canonical_base64(text)?;
                }
            }
            (Type::Time, Value::String(text)) => {
                let time = parse_time(text, "")?;
                *value = time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string().into();
            }
            (Type::MicroTime, Value::String(text)) => {
                let time = parse_time(text, ".000000")?;
                *value = time.strftime("%Y-%m-%dT%H:%M:%S.%6fZ").to_string().into();
            }
            (Type::Quantity, Value::String(_) | Value::Number(_)) => {
                let text = value.as_str().map_or_else(|| value.to_string(), str::to_string);
                *value = quantity::canonical(&text)?.into();
            }
            (Type::List(list), Value::Array(items)) => {
                for (index, item) in items.iter_mut().enumerate() {
                    let at = At::Index(at, index);
                    if item.is_null() {
                        *item = without_null(&list.item);
                    }
                    self.value(&list.item, item, &at, owner)?;
                }
            }
            (Type::Map(of), Value::Object(entries)) => {
                for item in entries.values_mut() {
                    if item.is_null() {
                        *item = without_null(of);
                    }
                    self.value(of, item, at, owner)?;
                    if **of == Type::Quantity {
                        quantity::round_to_thousandths(item);
                    }
                }
            }
            (Type::Struct(index), Value::Object(fields)) => {
                let schema = self.schema;
                self.structure(schema.get(*index), fields, at)?;
            }
            _ => return wrong(value),
        }
        Ok(())
    }

    fn structure(
        &mut self,
        ty: &Struct,
        fields: &mut Map<String, Value>,
        at: &At<'_>,
    ) -> Result<(), String> {
        let name = short(&ty.name);
        let mut gone = Vec::new();
        for (key, value) in fields.iter_mut() {
            let at = At::Field(at, key);
            match ty.field(key) {
                Some(_) if value.is_null() => gone.push(key.clone()),
                Some(field) => {
                    self.value(&field.ty, value, &at, name)?;
                    if field.omits_empty && field.ty.is_empty(value) {
                        gone.push(key.clone());
                    }
                }
                None if ty.keeps_unknown => {}
                None => {
                    warn(self.faults, || format!("unknown field \"{at}\""));
                    gone.push(key.clone());
                }
            }
        }
        for key in gone {
            fields.remove(&key);
        }
        for field in ty.defaults() {
            if !fields.contains_key(&field.name) {
                fields.insert(field.name.clone(), self.default(field));
            }
        }
        ty.complete(fields);
        Ok(())
    }

    /// Returns the default of a field. If it is a struct, it contains the defaults of its fields.
    fn default(&mut self, field: &Field) -> Value {
        let mut default = field.default.clone().unwrap_or_default();
        if let (Type::Struct(index), Value::Object(fields)) = (&field.ty, &mut default) {
            let schema = self.schema;
            // An empty struct has no value of a wrong type.
            let _ = self.structure(schema.get(*index), fields, &At::Root);
        }
        default
    }

    fn mismatch(&self, ty: &Type, value: &Value, at: &At<'_>, owner: &str) -> String {
        let found = match value {
            Value::Null => "null".to_string(),
            Value::Bool(_) => "bool".to_string(),
            Value::Number(number) if !number.is_i64() => format!("number {number}"),
            Value::Number(_) => "number".to_string(),
            Value::String(_) => "string".to_string(),
            Value::Array(_) => "array".to_string(),
            Value::Object(_) => "object".to_string(),
        };
        let path = at.without_indexes();
        let expected = self.go_type(ty);
        format!(
            "json: cannot unmarshal {found} into Go struct field {owner}.{path} of type {expected}"
        )
    }

    fn go_type(&self, ty: &Type) -> String {
        match ty {
            Type::String | Type::Quantity | Type::Time | Type::MicroTime => "string".to_string(),
            Type::Bytes => "[]uint8".to_string(),
            Type::Bool => "bool".to_string(),
            Type::Int32 | Type::IntOrString => "int32".to_string(),
            Type::Int64 => "int64".to_string(),
            Type::Double => "float64".to_string(),
            Type::Any | Type::Deduced | Type::Object => "map[string]interface {}".to_string(),
            Type::List(list) => format!("[]{}", self.go_type(&list.item)),
            Type::Map(of) => format!("map[string]{}", self.go_type(of)),
            Type::Struct(index) => {
                let name = &self.schema.get(*index).name;
                name.split_once('.').map_or(name.as_str(), |(_, name)| name).to_string()
            }
        }
    }
}

/// Returns the value to which Go decodes a null in a list or a map.
fn without_null(ty: &Type) -> Value {
    match ty {
        Type::Bytes => "".into(),
        Type::List(_) => Value::Array(Vec::new()),
        Type::Map(_) | Type::Object => Value::Object(Map::new()),
        ty => ty.zero(),
    }
}

/// Returns the name of a struct without its package.
fn short(name: &str) -> &str {
    name.rsplit('.').next().unwrap_or(name)
}

/// Reads RFC 3339. Unless `decimals` is empty, the time must have exactly as many.
fn parse_time(text: &str, decimals: &str) -> Result<jiff::Timestamp, String> {
    let shape = text.replace(|c: char| c.is_ascii_digit(), "0").replace(',', ".");
    let rest = shape.strip_prefix("0000-00-00T00:00:00");
    let fraction =
        rest.and_then(|rest| ["Z", "+00:00", "-00:00"].iter().find_map(|it| rest.strip_suffix(it)));
    let has_shape = fraction.is_some_and(|fraction| decimals.is_empty() || fraction == decimals);
    text.parse().ok().filter(|_| has_shape).ok_or_else(|| {
        let (rest, part) = match (rest, text.get(19..)) {
            (Some(_), Some(rest)) if !decimals.is_empty() => (rest, decimals),
            _ => (text, "2006"),
        };
        format!(
            "parsing time {text:?} as \"2006-01-02T15:04:05{decimals}Z07:00\": cannot parse {rest:?} \
             as {part:?}"
        )
    })
}

/// Go skips the ends of lines, and the bits after the last byte.
fn canonical_base64(text: &str) -> Result<String, String> {
    const GO: GeneralPurpose =
        GeneralPurpose::new(&alphabet::STANDARD, PAD.with_decode_allow_trailing_bits(true));
    let text = text.replace(['\r', '\n'], "");
    GO.decode(&text).map(|bytes| STANDARD.encode(bytes)).map_err(|it| base64_error(&it, &text))
}

fn base64_error(error: &base64::DecodeError, text: &str) -> String {
    let at = match error {
        base64::DecodeError::InvalidByte(offset, _)
        | base64::DecodeError::InvalidLastSymbol { offset, .. } => *offset,
        _ => text.len(),
    };
    format!("illegal base64 data at input byte {at}")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    #[test]
    fn refusal_of_deep_json_names_the_limit() {
        let nested = |levels| "[".repeat(levels) + &"]".repeat(levels);
        assert!(parse(nested(127).as_bytes(), &mut Vec::new()).is_ok());
        let error = parse(nested(128).as_bytes(), &mut Vec::new()).unwrap_err();
        assert_eq!(error.to_string(), "exceeded max depth: the limit is 127 levels");
    }

    fn decode(kind: &str, mut value: Value) -> Result<(Value, Vec<String>), String> {
        let schema = Schema::builtin();
        let ty = schema.find(kind).expect(kind);
        let mut faults = Vec::new();
        conform(&schema, &ty, &mut value, &mut faults)?;
        Ok((value, faults))
    }

    #[test]
    fn unknown_fields_and_nulls_disappear() {
        let document = json!({"metadata": {"name": "a", "labels": null}, "dat": {"a": "1"}});
        let (value, faults) = decode("core.v1.ConfigMap", document).unwrap();
        assert_eq!(value, json!({"metadata": {"name": "a"}}));
        assert_eq!(faults, ["unknown field \"dat\""]);
    }

    #[test]
    fn wrong_type_gives_the_message_of_go() {
        let port = json!({"ports": [{"containerPort": "80"}]});
        for (kind, document, message) in [
            (
                "core.v1.ConfigMap",
                json!({"data": {"n": 5}}),
                "json: cannot unmarshal number into Go struct field ConfigMap.data of type string",
            ),
            (
                "core.v1.Pod",
                json!({"spec": {"containers": [port]}}),
                "json: cannot unmarshal string into Go struct field \
                 ContainerPort.spec.containers.ports.containerPort of type int32",
            ),
            (
                "core.v1.Secret",
                json!({"data": {"k": "%%%"}}),
                "illegal base64 data at input byte 0",
            ),
        ] {
            assert_eq!(decode(kind, document).unwrap_err(), message);
        }
    }

    #[test]
    fn repeated_key_is_reported_and_its_last_value_counts() {
        let mut faults = Vec::new();
        let value = parse(br#"{"a": [{"b": 1, "b": 2}]}"#, &mut faults).unwrap();
        assert_eq!(value, json!({"a": [{"b": 2}]}));
        assert_eq!(faults, ["duplicate field \"a[0].b\""]);
    }

    proptest! {
        #[test]
        fn parser_equals_serde_json_for_any_text(text in "[\\[\\]{}:,\"a-c0-9. ]{0,40}") {
            let ours = parse(text.as_bytes(), &mut Vec::new()).ok();
            prop_assert_eq!(ours, serde_json::from_str::<Value>(&text).ok());
        }
    }
}
