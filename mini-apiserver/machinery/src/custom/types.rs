//! Converts the schema of a custom resource to types, which server-side apply needs to merge
//! objects.

use super::structural::Structural;
use crate::schema::{Field, List, Schema, Struct, Type};

/// Returns the type of an object. Its metadata have the built-in type.
pub fn object(schema: &mut Schema, name: &str, structural: &Structural) -> Type {
    let mut fields = fields(schema, name, structural);
    fields.retain(|field| !is_meta(&field.name));
    fields.extend(meta_fields(schema));
    let mut object = Struct::new(name, fields);
    object.keeps_unknown = structural.keeps_unknown;
    schema.add(object)
}

fn is_meta(name: &str) -> bool {
    matches!(name, "apiVersion" | "kind" | "metadata")
}

fn meta_fields(schema: &mut Schema) -> [Field; 3] {
    let builtin = Schema::builtin();
    let metadata = builtin.find("meta.v1.ObjectMeta").expect("a built-in type");
    let metadata = schema.import(&builtin, &metadata);
    [("apiVersion", Type::String), ("kind", Type::String), ("metadata", metadata)]
        .map(|(name, ty)| field(name, ty))
}

fn field(name: &str, ty: Type) -> Field {
    Field {
        name: name.to_string(),
        numbers: Vec::new(),
        ty,
        is_atomic: false,
        retains_keys: false,
        is_required: false,
        omits_empty: false,
        default: None,
    }
}

fn fields(schema: &mut Schema, name: &str, structural: &Structural) -> Vec<Field> {
    let convert = |(key, of): (&String, &Structural)| Field {
        default: of.default.clone(),
        is_atomic: of.is_atomic,
        ..field(key, value(schema, &format!("{name}.{key}"), of))
    };
    structural.properties.iter().map(convert).collect()
}

/// `name` is that of the struct, if the value gets one.
fn value(schema: &mut Schema, name: &str, of: &Structural) -> Type {
    match of.ty.as_str() {
        _ if of.is_int_or_string => Type::IntOrString,
        "string" => Type::String,
        "boolean" => Type::Bool,
        "integer" => Type::Int64,
        "number" => Type::Double,
        "array" => {
            let item = match &of.items {
                Some(item) => value(schema, &format!("{name}[]"), item),
                None => Type::Deduced,
            };
            Type::List(Box::new(List { item, kind: of.list_kind.clone(), merge_key: None }))
        }
        "object" => match &of.additional {
            Some(of) => Type::Map(Box::new(value(schema, &format!("{name}{{}}"), of))),
            None => {
                let mut fields = fields(schema, name, of);
                if of.is_embedded {
                    fields.retain(|field| !is_meta(&field.name));
                    fields.extend(meta_fields(schema));
                }
                let mut object = Struct::new(name, fields);
                (object.keeps_unknown, object.is_atomic) = (of.keeps_unknown, of.is_atomic);
                schema.add(object)
            }
        },
        _ => Type::Deduced,
    }
}
