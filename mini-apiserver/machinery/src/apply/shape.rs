//! How server-side apply divides a value into parts that can have different owners.

use serde_json::{Map, Value};

use crate::schema::{Field, List, ListKind, Schema, Type};

/// The type of a value as server-side apply sees it.
#[derive(Clone, Copy)]
pub struct Shape<'a> {
    schema: &'a Schema,
    /// `None` for a value that the schema does not describe: its own form decides.
    ty: Option<&'a Type>,
    /// Whether the value has no parts, if its field says so.
    is_atomic: Option<bool>,
}

/// The parts of a value.
pub enum Parts<'a> {
    /// The value has no parts.
    None,
    /// The fields of an object.
    Fields,
    /// The items of a list.
    Items(&'a List),
}

impl<'a> Shape<'a> {
    /// Returns the shape of a type.
    pub fn new(schema: &'a Schema, ty: &'a Type) -> Self {
        Shape { schema, ty: described(ty), is_atomic: None }
    }

    /// Returns the type; `None` if the schema does not describe the value.
    pub(crate) fn ty(self) -> Option<&'a Type> {
        self.ty
    }

    /// Returns which parts `value` has.
    pub fn parts(self, value: &Value) -> Parts<'a> {
        match self.ty {
            _ if self.is_atomic == Some(true) => Parts::None,
            None if value.is_object() => Parts::Fields,
            Some(Type::Map(_)) => Parts::Fields,
            Some(Type::Struct(index))
                if !self.is_atomic.unwrap_or(self.schema.get(*index).is_atomic) =>
            {
                Parts::Fields
            }
            Some(Type::List(list)) if list.kind != ListKind::Atomic => Parts::Items(list),
            _ => Parts::None,
        }
    }

    /// Returns the shape of a field; `None` if the schema does not allow it.
    pub fn field(self, name: &str) -> Option<Self> {
        let unknown = Shape { ty: None, is_atomic: None, ..self };
        match self.ty {
            None => Some(unknown),
            Some(Type::Map(of)) => Some(Shape { ty: described(of), ..unknown }),
            Some(Type::Struct(index)) => match self.schema.get(*index).field(name) {
                Some(field) => {
                    // The only field that overrides an atomic type.
                    let is_granular = name == "claimRef"
                        && self.schema.get(*index).name == "core.v1.PersistentVolumeSpec";
                    let is_atomic = (field.is_atomic || is_granular).then_some(!is_granular);
                    Some(Shape { ty: described(&field.ty), is_atomic, ..self })
                }
                None => self.schema.get(*index).keeps_unknown.then_some(unknown),
            },
            _ => None,
        }
    }

    /// Returns a field that the schema names; `None` for entries of maps.
    pub(crate) fn named_field(self, name: &str) -> Option<&'a Field> {
        match self.ty {
            Some(Type::Struct(index)) => self.schema.get(*index).field(name),
            _ => None,
        }
    }

    /// Returns the shape of the items of a list.
    pub fn item(self, list: &'a List) -> Self {
        Shape { schema: self.schema, ty: described(&list.item), is_atomic: None }
    }

    /// Returns the key of an item in a set of fields.
    ///
    /// # Errors
    /// The message of Kubernetes for an item without a key.
    pub(crate) fn item_key(self, list: &'a List, item: &Value) -> Result<String, String> {
        let ListKind::Map(names) = &list.kind else {
            return match item {
                Value::Object(_) => {
                    Err("associative list without keys has an element that's a map type".into())
                }
                Value::Array(_) => {
                    Err("not supported: associative list with lists as elements".into())
                }
                Value::Null => {
                    Err("associative list without keys has an element that's an explicit null"
                        .into())
                }
                value => Ok(format!("v:{value}")),
            };
        };
        let Value::Object(fields) = item else {
            let what = if item.is_null() { "a null element" } else { "non-map elements" };
            return Err(format!("associative list with keys may not have {what}"));
        };
        let shape = self.item(list);
        let mut keys = Map::new();
        for name in names {
            let default = || shape.named_field(name).and_then(|field| field.default.as_ref());
            if let Some(value) = fields.get(name).or_else(default) {
                keys.insert(name.clone(), value.clone());
            }
        }
        if keys.is_empty() {
            return Err(format!(
                "associative list with keys has an element that omits all key fields {names:?} (and \
                 doesn't have default values for any key fields)"
            ));
        }
        Ok(format!("k:{}", Value::Object(keys)))
    }
}

/// Returns a type unless the form of its values decides.
fn described(ty: &Type) -> Option<&Type> {
    (!matches!(ty, Type::Deduced)).then_some(ty)
}

/// Whether a value is null or has no parts.
pub fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
        _ => false,
    }
}
