//! The forms in which a response can contain objects: complete, as metadata, or as table rows.

use apimachinery::{Resource, Status, table};
use http::HeaderMap;
use serde_json::{Value, json};

use super::accept::{self, MediaType};
use super::convert;
use super::request::Query;
use super::stored::Stored;

/// A form of objects that a client accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Form {
    /// The part of each object that a response contains.
    pub shape: Shape,
    /// The current time in Unix seconds, for ages in tables.
    pub now: i64,
}

/// The part of each object that a response contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// The object.
    Object,
    /// Its metadata (`PartialObjectMetadata`).
    Metadata,
    /// A list of metadata (`PartialObjectMetadataList`).
    MetadataList,
    /// A row of a `Table`.
    Table {
        /// Whether the client asked for version v1beta1.
        is_beta: bool,
        /// The content of a row besides its cells.
        include: Include,
    },
}

/// The part of its object that a table row contains (`includeObject`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Include {
    /// Nothing.
    None,
    /// The metadata.
    Metadata,
    /// The object.
    Object,
}

impl Form {
    /// Returns the complete form.
    pub fn object() -> Self {
        Form { shape: Shape::Object, now: 0 }
    }

    /// Returns the first form in the `Accept` header that this server knows. `now` is the current
    /// time in Unix seconds.
    ///
    /// # Errors
    /// 406 if there is none, 400 if the query asks for an unknown content of table rows.
    pub fn accepted(headers: &HeaderMap, query: &Query, now: i64) -> Result<Self, Status> {
        let find = |media: MediaType<'_>| {
            Some(Ok(match media.parameter("as") {
                None => Shape::Object,
                Some("PartialObjectMetadata") => Shape::Metadata,
                Some("PartialObjectMetadataList") => Shape::MetadataList,
                Some("Table") => {
                    let is_beta = media.parameter("v") == Some("v1beta1");
                    match Include::read(query) {
                        Ok(include) => Shape::Table { is_beta, include },
                        Err(status) => return Some(Err(status)),
                    }
                }
                Some(_) => return None,
            }))
        };
        let shape = accept::find_form(headers, find)??;
        Ok(Form { shape, now })
    }

    /// Returns a table of objects with the metadata of their list.
    pub fn table(self, resource: &Resource, objects: &[&Stored], metadata: Value) -> Value {
        let row = |object: &&Stored| self.row(resource, object);
        json!({
            "kind": "Table",
            "apiVersion": self.table_version(),
            "metadata": metadata,
            "columnDefinitions": table::columns(resource),
            "rows": objects.iter().map(row).collect::<Value>(),
        })
    }

    fn table_version(self) -> &'static str {
        match self.shape {
            Shape::Table { is_beta: true, .. } => "meta.k8s.io/v1beta1",
            _ => "meta.k8s.io/v1",
        }
    }

    fn row(self, resource: &Resource, object: &Stored) -> Value {
        let mut row = table::row(resource, &object.value, self.now);
        let include = match self.shape {
            Shape::Table { include, .. } => include,
            _ => Include::None,
        };
        let included = match include {
            Include::None => Value::Null,
            Include::Metadata => metadata(object),
            Include::Object => {
                let converted = convert::served(resource, object);
                let mut whole = converted.as_ref().unwrap_or(object).value.clone();
                whole["kind"] = resource.kind.clone().into();
                whole["apiVersion"] = resource.api_version().into();
                whole
            }
        };
        row.insert("object".to_string(), included);
        row.into()
    }

    /// Appends a single object. In a stream of tables, only the first has column definitions.
    pub fn write(self, resource: &Resource, object: &Stored, is_first: bool, out: &mut Vec<u8>) {
        let value = match self.shape {
            Shape::Object => {
                let (version, kind) = (resource.api_version(), &resource.kind);
                let converted = convert::served(resource, object);
                let fields = converted.as_ref().unwrap_or(object).fields();
                let head = ["{\"apiVersion\":\"", &version, "\",\"kind\":\"", kind, "\","];
                out.reserve(head.map(str::len).iter().sum::<usize>() + fields.len() + 1);
                head.iter().for_each(|part| out.extend_from_slice(part.as_bytes()));
                out.extend_from_slice(fields);
                out.push(b'}');
                return;
            }
            Shape::Metadata | Shape::MetadataList => metadata(object),
            Shape::Table { .. } => {
                let version = &object.value["metadata"]["resourceVersion"];
                let mut table =
                    self.table(resource, &[object], json!({ "resourceVersion": version }));
                if !is_first {
                    table["columnDefinitions"] = Value::Null;
                }
                table
            }
        };
        serde_json::to_writer(out, &value).expect("a value always encodes");
    }
}

impl Include {
    fn read(query: &Query) -> Result<Self, Status> {
        match query.get("includeObject") {
            "" | "Metadata" => Ok(Include::Metadata),
            "Object" => Ok(Include::Object),
            "None" => Ok(Include::None),
            other => Err(Status::bad_request(format!(
                "Unable to convert to Table as requested: includeObject: Invalid value: {other:?}: \
                 must be 'Metadata', 'Object', 'None', or empty"
            ))),
        }
    }
}

/// Returns the metadata of an object as a document.
pub fn metadata(object: &Stored) -> Value {
    json!({
        "kind": "PartialObjectMetadata",
        "apiVersion": "meta.k8s.io/v1",
        "metadata": object.value["metadata"],
    })
}
