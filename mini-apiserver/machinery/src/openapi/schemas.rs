//! The type definitions of an OpenAPI document (`components.schemas`): the types of its resources,
//! and all types to which they refer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use serde_json::{Map, Value, json};

use super::names::{full_name, package, resource_type};
use super::{custom, reference};
use crate::schema::{Field, List, ListKind, Schema, Struct, Type};
use crate::{Resource, validate};

const META: &str = "io.k8s.apimachinery.pkg.apis.meta.v1";
/// The types that every document has, because operations refer to them.
const COMMON: [&str; 3] = ["meta.v1.DeleteOptions", "meta.v1.ListMeta", "meta.v1.Status"];

/// The schemas of types, by name.
pub struct Definitions {
    builtin: std::sync::Arc<Schema>,
    schemas: BTreeMap<String, Value>,
    /// Types that are referred to, and not defined yet.
    pending: Vec<usize>,
}

impl Default for Definitions {
    fn default() -> Self {
        let mut definitions =
            Definitions { builtin: Schema::builtin(), schemas: BTreeMap::new(), pending: vec![] };
        for name in COMMON {
            definitions.refer(name);
        }
        let patch = json!({ "type": "object" });
        definitions.schemas.insert(format!("{META}.Patch"), patch);
        definitions
    }
}

impl Definitions {
    /// Adds the types of a resource, of its lists and of its subresources.
    pub fn add(&mut self, resource: &Resource) {
        let name = resource_type(resource);
        if let Some(custom) = &resource.custom {
            let schema = custom::schema(resource, custom);
            self.refer("meta.v1.ObjectMeta");
            self.schemas.insert(name.clone(), schema);
        } else if let Type::Struct(index) = resource.ty {
            self.pending.push(index);
        }
        if resource.has_verb("list") {
            self.schemas.insert(format!("{name}List"), list(resource, &name));
        }
        for subresource in &resource.subresources {
            let (group, version, kind) = &subresource.kind;
            if !version.is_empty() {
                self.refer(&format!("{}.{version}.{kind}", package(group)));
            }
        }
    }

    /// Returns all schemas with the types to which they refer.
    pub fn finish(mut self) -> Map<String, Value> {
        let builtin = self.builtin.clone();
        while let Some(index) = self.pending.pop() {
            let of = builtin.get(index);
            let name = full_name(&of.name);
            if !self.schemas.contains_key(&name) {
                // Recursive types refer to themselves.
                self.schemas.insert(name.clone(), Value::Null);
                let schema = self.define(index, of);
                self.schemas.insert(name, schema);
            }
        }
        self.schemas.into_iter().collect()
    }

    fn refer(&mut self, name: &str) {
        if let Some(Type::Struct(index)) = self.builtin.find(name) {
            self.pending.push(index);
        }
    }

    fn define(&mut self, index: usize, of: &Struct) -> Value {
        let mut properties = Map::new();
        for field in &of.fields {
            properties.insert(field.name.clone(), self.property(index, field));
        }
        let mut schema = json!({ "type": "object", "properties": properties });
        let required = of.fields.iter().filter(|field| field.is_required);
        let required: BTreeSet<&str> = required.map(|field| field.name.as_str()).collect();
        if !required.is_empty() {
            schema["required"] = json!(required);
        }
        if of.is_atomic {
            schema["x-kubernetes-map-type"] = "atomic".into();
        }
        let is_kind = |name: &str| of.field(name).is_some_and(|field| field.numbers.is_empty());
        if is_kind("apiVersion") && is_kind("kind") {
            let mut parts = of.name.splitn(3, '.');
            let mut part = || parts.next().unwrap_or_default();
            let (package, version, kind) = (part(), part(), part());
            let group = group(package);
            schema["x-kubernetes-group-version-kind"] =
                json!([{ "group": group, "kind": kind, "version": version }]);
        }
        schema
    }

    fn property(&mut self, of: usize, field: &Field) -> Value {
        let mut schema = match field.name.as_str() {
            "fieldsV1" => self.named(&format!("{META}.FieldsV1"), json!({ "type": "object" })),
            _ => self.value(&field.ty),
        };
        let is_zero = field.default.as_ref().is_some_and(|default| {
            let is_shown = field.is_required || matches!(field.ty, Type::Struct(_));
            is_shown && !default.is_null() && *default == field.ty.zero()
        });
        // Clients that merge lists need the defaults of the keys. The server adds other defaults.
        if is_zero || field.default.is_some() && KEYS.contains(&(of, field.name.clone())) {
            schema["default"] = field.default.clone().unwrap_or_default();
        }
        if let Some(values) = validate::allowed_values(of, &field.name) {
            schema["enum"] = json!(values);
        }
        if field.is_atomic {
            schema["x-kubernetes-map-type"] = "atomic".into();
        }
        let merge_key = match &field.ty {
            Type::List(list) => list.merge_key.as_deref(),
            _ => None,
        };
        let strategy = match (merge_key, field.retains_keys) {
            (Some(_), true) => "merge,retainKeys",
            (Some(_), false) => "merge",
            (None, true) => "retainKeys",
            (None, false) => return schema,
        };
        schema["x-kubernetes-patch-strategy"] = strategy.into();
        if let Some(key) = merge_key.filter(|key| !key.is_empty()) {
            schema["x-kubernetes-patch-merge-key"] = key.into();
        }
        schema
    }

    fn value(&mut self, ty: &Type) -> Value {
        match ty {
            Type::String => json!({ "type": "string" }),
            Type::Bytes => json!({ "type": "string", "format": "byte" }),
            Type::Bool => json!({ "type": "boolean" }),
            Type::Int32 => json!({ "type": "integer", "format": "int32" }),
            Type::Int64 => json!({ "type": "integer", "format": "int64" }),
            Type::Double => json!({ "type": "number", "format": "double" }),
            Type::Time => {
                let schema = json!({ "type": "string", "format": "date-time" });
                self.named(&format!("{META}.Time"), schema)
            }
            Type::MicroTime => {
                let schema = json!({ "type": "string", "format": "date-time" });
                self.named(&format!("{META}.MicroTime"), schema)
            }
            Type::Quantity => {
                let schema = json!({ "oneOf": [{ "type": "string" }, { "type": "number" }] });
                self.named("io.k8s.apimachinery.pkg.api.resource.Quantity", schema)
            }
            Type::IntOrString => {
                let schema = json!({
                    "format": "int-or-string",
                    "oneOf": [{ "type": "integer" }, { "type": "string" }],
                });
                self.named("io.k8s.apimachinery.pkg.util.intstr.IntOrString", schema)
            }
            Type::Any | Type::Deduced => json!({}),
            Type::Object => json!({ "type": "object" }),
            Type::List(list) => self.list(list),
            Type::Map(ty) => json!({ "type": "object", "additionalProperties": self.item(ty) }),
            Type::Struct(index) => {
                self.pending.push(*index);
                let name = full_name(&self.builtin.get(*index).name);
                json!({ "allOf": [reference(&name)] })
            }
        }
    }

    /// Returns the schema of an item, which is never absent and therefore has its zero value as
    /// default.
    fn item(&mut self, ty: &Type) -> Value {
        let mut schema = self.value(ty);
        let zero = ty.zero();
        if !zero.is_null() && !matches!(ty, Type::Quantity | Type::IntOrString) {
            schema["default"] = zero;
        }
        schema
    }

    fn list(&mut self, list: &List) -> Value {
        let mut schema = json!({ "type": "array", "items": self.item(&list.item) });
        schema["x-kubernetes-list-type"] = match &list.kind {
            ListKind::Atomic => "atomic",
            ListKind::Set => "set",
            ListKind::Map(keys) => {
                schema["x-kubernetes-list-map-keys"] = json!(keys);
                "map"
            }
        }
        .into();
        schema
    }

    /// Defines a type that is no struct, and refers to it.
    fn named(&mut self, name: &str, schema: Value) -> Value {
        self.schemas.insert(name.to_string(), schema);
        json!({ "allOf": [reference(name)] })
    }
}

/// The fields that identify the items of a list: the type of the items, and the name of the field.
static KEYS: LazyLock<BTreeSet<(usize, String)>> = LazyLock::new(|| {
    let schema = Schema::builtin();
    let fields = schema.structs().iter().flat_map(|of| &of.fields);
    let keys = fields.flat_map(|field| match &field.ty {
        Type::List(list) => match (&list.kind, &list.item) {
            (ListKind::Map(keys), Type::Struct(item)) => {
                keys.iter().map(|key| (*item, key.clone())).collect()
            }
            _ => Vec::new(),
        },
        _ => Vec::new(),
    });
    keys.collect()
});

/// Returns the API group of a Go package, or the core group for packages without one (`meta`).
fn group(package: &str) -> &'static str {
    let mut resources = Resource::builtin().iter();
    let found = resources.find(|resource| self::package(&resource.group) == package);
    found.map_or("", |resource| &resource.group)
}

fn list(resource: &Resource, name: &str) -> Value {
    let (group, kind, version) = (&resource.group, &resource.list_kind, &resource.version);
    let mut schema = json!({
        "type": "object",
        "required": ["items"],
        "properties": {
            "apiVersion": { "type": "string" },
            "items": { "type": "array", "items": reference(name) },
            "kind": { "type": "string" },
            "metadata": { "allOf": [reference(&full_name("meta.v1.ListMeta"))] },
        },
        "x-kubernetes-group-version-kind": [{ "group": group, "kind": kind, "version": version }],
    });
    custom::add_selectable_fields(resource, &mut schema);
    schema
}
