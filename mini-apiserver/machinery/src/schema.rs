//! The types of objects: which fields they have, and how patches merge them.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use serde_json::{Map, Value};

use crate::defaults::{self, DependentDefaults};

/// The type of a value.
#[derive(Clone, Debug, PartialEq)]
pub enum Type {
    /// A string.
    String,
    /// Bytes, in base64.
    Bytes,
    /// A boolean.
    Bool,
    /// A 32-bit integer.
    Int32,
    /// A 64-bit integer.
    Int64,
    /// A floating-point number.
    Double,
    /// A time in whole seconds (`metav1.Time`).
    Time,
    /// A time in microseconds (`metav1.MicroTime`).
    MicroTime,
    /// A quantity such as `500m` or `1Gi`.
    Quantity,
    /// An integer or a string, such as a port.
    IntOrString,
    /// Any JSON value.
    Any,
    /// Any JSON value, which server-side apply divides by its own form.
    Deduced,
    /// A JSON object without a schema.
    Object,
    /// A list.
    List(Box<List>),
    /// A map from strings to values of one type.
    Map(Box<Type>),
    /// A struct of the schema, by index.
    Struct(usize),
}

impl Type {
    /// Returns the JSON that Go writes for the zero value.
    pub fn zero(&self) -> Value {
        match self {
            Type::String => "".into(),
            Type::Bool => false.into(),
            Type::Int32 | Type::Int64 | Type::Double | Type::IntOrString => 0.into(),
            Type::Quantity => "0".into(),
            Type::Struct(_) => Value::Object(Map::new()),
            Type::Bytes | Type::List(_) | Type::Map(_) => Value::Null,
            Type::Time | Type::MicroTime => Value::Null,
            Type::Any | Type::Deduced | Type::Object => Value::Null,
        }
    }

    /// Whether Go's `omitempty` leaves a value out. It never does so for structs, to which times,
    /// quantities and ports belong.
    pub fn is_empty(&self, value: &Value) -> bool {
        match (self, value) {
            (Type::String | Type::Bytes, Value::String(text)) => text.is_empty(),
            (Type::Bool, Value::Bool(value)) => !value,
            (Type::Int32 | Type::Int64 | Type::Double, Value::Number(number)) => {
                number.as_f64() == Some(0.0)
            }
            (Type::List(_), Value::Array(items)) => items.is_empty(),
            (Type::Map(_), Value::Object(entries)) => entries.is_empty(),
            _ => false,
        }
    }
}

/// The type of a list.
#[derive(Clone, Debug, PartialEq)]
pub struct List {
    /// The type of the items.
    pub item: Type,
    /// How server-side apply merges the list.
    pub kind: ListKind,
    /// How a strategic merge patch merges the list: by this field of the items, or as a set of
    /// scalars if it is empty. `None` replaces the list.
    pub merge_key: Option<String>,
}

/// How server-side apply merges a list (`x-kubernetes-list-type`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListKind {
    /// The list has one owner and is replaced as a whole.
    Atomic,
    /// The items are distinct scalars.
    Set,
    /// The items are objects with these keys.
    Map(Vec<String>),
}

/// A field of a struct.
#[derive(Clone, Debug, PartialEq)]
pub struct Field {
    /// The name in JSON.
    pub name: String,
    /// The field numbers in protobuf, from the message of the struct through embedded messages;
    /// empty for fields that only JSON has.
    pub numbers: Vec<u32>,
    /// The type.
    pub ty: Type,
    /// Whether server-side apply treats the value as a whole (`x-kubernetes-map-type: atomic`).
    pub is_atomic: bool,
    /// Whether a strategic merge patch drops the keys that it does not list (`retainKeys`).
    pub retains_keys: bool,
    /// Whether the schema requires the field.
    pub is_required: bool,
    /// Whether an empty value disappears, as in Go with `omitempty` and no pointer.
    pub omits_empty: bool,
    /// The value that the server adds if the field is absent.
    pub default: Option<Value>,
}

/// A struct.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Struct {
    /// The name, for example `core.v1.Container`.
    pub name: String,
    /// The fields.
    pub fields: Vec<Field>,
    /// Whether server-side apply treats the struct as a whole.
    pub is_atomic: bool,
    /// Whether fields without a schema are kept (`x-kubernetes-preserve-unknown-fields`).
    pub keeps_unknown: bool,
    by_name: BTreeMap<String, usize>,
    defaults: Vec<usize>,
    dependent_defaults: Option<DependentDefaults>,
}

impl Struct {
    /// Creates a struct.
    pub fn new(name: &str, fields: Vec<Field>) -> Self {
        let by_name = fields.iter().enumerate().map(|(at, field)| (field.name.clone(), at));
        let defaults = fields.iter().enumerate().filter(|(_, field)| field.default.is_some());
        Struct {
            name: name.to_string(),
            by_name: by_name.collect(),
            defaults: defaults.map(|(at, _)| at).collect(),
            dependent_defaults: None,
            fields,
            ..Default::default()
        }
    }

    /// Returns a field by its name in JSON.
    pub fn field(&self, name: &str) -> Option<&Field> {
        self.by_name.get(name).map(|&at| &self.fields[at])
    }

    /// Returns the index of a field in `fields`.
    pub(crate) fn position(&self, name: &str) -> Option<usize> {
        self.by_name.get(name).copied()
    }

    /// Adds the defaults that depend on other fields.
    pub fn complete(&self, fields: &mut Map<String, Value>) {
        if let Some(defaults) = &self.dependent_defaults {
            (defaults.0)(fields);
        }
    }

    /// Returns the fields with a default.
    pub fn defaults(&self) -> impl Iterator<Item = &Field> {
        self.defaults.iter().map(|&at| &self.fields[at])
    }
}

/// The structs of one or several kinds, which refer to each other by index.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Schema {
    structs: Vec<Struct>,
    by_name: BTreeMap<String, usize>,
}

impl Schema {
    /// Returns the schema of all built-in kinds.
    pub fn builtin() -> Arc<Schema> {
        static BUILTIN: LazyLock<Arc<Schema>> =
            LazyLock::new(|| Arc::new(parse(include_str!("../data/types.txt"))));
        BUILTIN.clone()
    }

    /// Returns a struct.
    pub fn get(&self, index: usize) -> &Struct {
        &self.structs[index]
    }

    /// Returns the type with a name such as `core.v1.Pod`.
    pub fn find(&self, name: &str) -> Option<Type> {
        self.by_name.get(name).copied().map(Type::Struct)
    }

    /// Returns all structs, ordered by index.
    pub fn structs(&self) -> &[Struct] {
        &self.structs
    }

    /// Adds a struct and returns its type.
    pub fn add(&mut self, new: Struct) -> Type {
        let index = self.structs.len();
        self.by_name.insert(new.name.clone(), index);
        self.structs.push(new);
        Type::Struct(index)
    }

    /// Copies a type of another schema with all structs to which it refers.
    pub fn import(&mut self, from: &Schema, ty: &Type) -> Type {
        match ty {
            Type::List(list) => {
                let item = self.import(from, &list.item);
                Type::List(Box::new(List { item, ..(**list).clone() }))
            }
            Type::Map(of) => Type::Map(Box::new(self.import(from, of))),
            Type::Struct(index) => {
                let of = from.get(*index);
                if let Some(known) = self.find(&of.name) {
                    return known;
                }
                let ty = self.add(of.clone());
                let Type::Struct(index) = ty else { return ty };
                for at in 0..of.fields.len() {
                    self.structs[index].fields[at].ty = self.import(from, &of.fields[at].ty);
                }
                ty
            }
            other => other.clone(),
        }
    }
}

/// Parses `data/types.txt`; its header describes the format.
///
/// # Panics
/// If the table, which is part of the program, is malformed.
pub(crate) fn parse(text: &str) -> Schema {
    let lines = || text.lines().filter(|line| !line.starts_with('#') && !line.is_empty());
    let names = lines().filter(|line| !line.starts_with(' '));
    let names: Vec<&str> = names.map(|line| line.split(' ').next().expect("a name")).collect();
    let by_name: BTreeMap<String, usize> =
        names.iter().enumerate().map(|(at, name)| (name.to_string(), at)).collect();
    let mut structs = Vec::with_capacity(names.len());
    let mut lines = lines().peekable();
    while let Some(head) = lines.next() {
        let mut fields = Vec::new();
        while let Some(line) = lines.next_if(|line| line.starts_with("  ")) {
            fields.push(parse_field(line.trim_start(), &by_name));
        }
        let name = names[structs.len()];
        structs.push(Struct {
            is_atomic: head.ends_with(" map=atomic"),
            dependent_defaults: defaults::find(name),
            ..Struct::new(name, fields)
        });
    }
    Schema { structs, by_name }
}

fn parse_field(line: &str, names: &BTreeMap<String, usize>) -> Field {
    let (line, default) = match line.split_once(" = ") {
        Some((line, default)) => (line, Some(default)),
        None => (line, None),
    };
    let default = default.map(|text| match serde_json::from_str(text) {
        Ok(value) => value,
        Err(error) => panic!("types.txt: default of {line}: {error}"),
    });
    let mut words = line.split(' ');
    let mut next = || words.next().unwrap_or_else(|| panic!("types.txt: {line} is incomplete"));
    let (name, numbers, ty) = (next(), next(), next());
    let is_pointer = ty.starts_with('*');
    let mut field = Field {
        name: name.to_string(),
        numbers: numbers.split('.').filter_map(|n| n.parse().ok()).filter(|n| *n != 0).collect(),
        ty: parse_type(ty.trim_start_matches('*'), names),
        is_atomic: false,
        retains_keys: false,
        is_required: false,
        omits_empty: !is_pointer,
        default,
    };
    for word in words {
        match (word.split_once('=').unwrap_or((word, "")), &mut field.ty) {
            (("list", "set"), Type::List(list)) => list.kind = ListKind::Set,
            (("list", keys), Type::List(list)) => {
                list.kind = ListKind::Map(keys.split(',').map(str::to_string).collect());
            }
            (("merge", key), Type::List(list)) => list.merge_key = Some(key.to_string()),
            (("map", "atomic"), _) => field.is_atomic = true,
            (("retainKeys", _), _) => field.retains_keys = true,
            (("required", _), _) => field.is_required = true,
            _ => panic!("types.txt: unknown word {word} in {line}"),
        }
    }
    if field.is_required && field.default.is_none() {
        field.default = Some(field.ty.zero());
    }
    field
}

fn parse_type(text: &str, names: &BTreeMap<String, usize>) -> Type {
    if let Some(item) = text.strip_prefix("[]") {
        let item = parse_type(item, names);
        return Type::List(Box::new(List { item, kind: ListKind::Atomic, merge_key: None }));
    }
    if let Some(value) = text.strip_prefix("map:") {
        return Type::Map(Box::new(parse_type(value, names)));
    }
    match text {
        "string" => Type::String,
        "bytes" => Type::Bytes,
        "bool" => Type::Bool,
        "int32" => Type::Int32,
        "int64" => Type::Int64,
        "double" => Type::Double,
        "time" => Type::Time,
        "microtime" => Type::MicroTime,
        "quantity" => Type::Quantity,
        "intstr" => Type::IntOrString,
        "any" => Type::Any,
        "object" => Type::Object,
        name => match names.get(name) {
            Some(&index) => Type::Struct(index),
            None => panic!("types.txt: unknown type {name}"),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn containers_of_a_pod_merge_by_name() {
        let schema = Schema::builtin();
        let Some(Type::Struct(spec)) = schema.find("core.v1.PodSpec") else { panic!("no PodSpec") };
        let containers = schema.get(spec).field("containers").expect("a field");
        let Type::List(list) = &containers.ty else { panic!("{containers:?}") };
        assert_eq!(list.kind, ListKind::Map(vec!["name".into()]));
        assert_eq!(list.merge_key.as_deref(), Some("name"));
        assert_eq!(Some(&list.item), schema.find("core.v1.Container").as_ref());
    }

    #[test]
    fn field_of_an_embedded_struct_has_the_numbers_of_its_path() {
        let schema = Schema::builtin();
        let Some(Type::Struct(volume)) = schema.find("core.v1.Volume") else { panic!("no Volume") };
        let empty_dir = schema.get(volume).field("emptyDir").expect("a field");
        assert_eq!(empty_dir.numbers, [2, 2]);
    }
}
