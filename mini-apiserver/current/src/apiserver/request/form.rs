//! The forms in which a response can contain objects: complete, as metadata, or as table rows.

use apimachinery::{Resource, Schema, Status, protobuf, table};
use bytes::Bytes;
use http::HeaderMap;
use serde_json::{Value, json};

use super::accept::{self, Encoding, MediaType};
use crate::apiserver::request::{Query, Target};
use crate::apiserver::storage::stored::{Stored, served};

/// The longest text of a cell. Each column of a custom resource could otherwise repeat its whole object.
const CELL_BYTES_MAX: usize = 16 << 10;

/// A form of objects that a client accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Form {
    /// The part of each object that a response contains.
    pub shape: Shape,
    /// Whether objects are written as protobuf.
    pub is_protobuf: bool,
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
        Form { shape: Shape::Object, is_protobuf: false, now: 0 }
    }

    /// Returns the first form in the `Accept` header that this server knows. `now` is the current
    /// time in Unix seconds.
    ///
    /// # Errors
    /// 406 if there is none, 400 if the query asks for an unknown content of table rows.
    pub fn accepted(
        target: &Target,
        headers: &HeaderMap,
        query: &Query,
        now: i64,
    ) -> Result<Self, Status> {
        let resource = &target.resource;
        let find = |media: MediaType<'_>| {
            let is_protobuf = media.encoding() == Some(Encoding::Protobuf);
            let is_known = media.parameter("g") == Some("meta.k8s.io")
                && matches!(media.parameter("v"), Some("v1" | "v1beta1"));
            let shape = match media.parameter("as") {
                Some(_) if !is_known => return None,
                // Only built-in kinds and metadata have messages.
                None if is_protobuf && resource.is_custom() => return None,
                Some("Table") if is_protobuf || !has_table(target) => return None,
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
            };
            Some(Ok(Form { shape, is_protobuf, now }))
        };
        // Custom resources have no router before their handler.
        let refuse = |status| if resource.is_custom() { accept::refusal() } else { status };
        accept::find_form(headers, find).map_err(refuse)?
    }

    /// Checks that a single object can have this form.
    ///
    /// # Errors
    /// 406, or 500 for a custom resource, if the form is a list.
    pub fn check_single(self, resource: &Resource) -> Result<(), Status> {
        match self.shape {
            Shape::MetadataList if resource.is_custom() => {
                Err(Status::new(500, "", "content is not a list"))
            }
            Shape::MetadataList => {
                let ty = go_type(resource);
                let message = format!(
                    "you requested PartialObjectMetadataList, but the requested object is not a list ({ty})"
                );
                Err(Status::new(406, "NotAcceptable", message))
            }
            _ => Ok(()),
        }
    }

    /// Whether this is the complete object in JSON.
    pub fn is_json_object(self) -> bool {
        self.shape == Shape::Object && !self.is_protobuf
    }

    /// Returns the media type of an object or a list.
    pub fn content_type(self) -> &'static str {
        if self.is_protobuf { protobuf::MEDIA_TYPE } else { "application/json" }
    }

    /// Returns the protobuf message of an object that has the version of `resource`.
    pub fn message(self, resource: &Resource, object: &Stored) -> Bytes {
        if self.shape == Shape::Object {
            return object.message(resource).clone();
        }
        field(1, "meta.v1.ObjectMeta", &object.value["metadata"]).into()
    }

    /// Returns the beginning of a protobuf body with an object, or with a list of them.
    pub fn head(self, resource: &Resource, is_list: bool, length: usize) -> Vec<u8> {
        let (version, kind) = match (self.shape, is_list) {
            (Shape::Object, false) => (resource.api_version(), resource.kind.as_str()),
            (Shape::Object, true) => (resource.api_version(), resource.list_kind.as_str()),
            (_, false) => ("meta.k8s.io/v1".to_string(), "PartialObjectMetadata"),
            (_, true) => ("meta.k8s.io/v1".to_string(), "PartialObjectMetadataList"),
        };
        protobuf::head(&version, kind, length)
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
        let scratch = object.scratch();
        let object = scratch.as_deref().unwrap_or(object);
        // The columns of a custom resource can show defaults.
        let converted = resource.is_custom().then(|| served(resource, object)).flatten();
        let mut row = table::row(resource, &converted.as_ref().unwrap_or(object).value, self.now);
        for cell in row["cells"].as_array_mut().into_iter().flatten() {
            if let Some(text) = cell.as_str().filter(|text| text.len() > CELL_BYTES_MAX) {
                let kept = text.char_indices().take_while(|(at, _)| *at < CELL_BYTES_MAX);
                *cell = kept.map(|(_, c)| c).chain("...".chars()).collect::<String>().into();
            }
        }
        let include = match self.shape {
            Shape::Table { include, .. } => include,
            _ => Include::None,
        };
        let included = match include {
            Include::None => Value::Null,
            Include::Metadata => metadata(object),
            Include::Object => {
                let converted = served(resource, object);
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
        if let Shape::Table { .. } = self.shape {
            let version = &object.value["metadata"]["resourceVersion"];
            let mut table = self.table(resource, &[object], json!({ "resourceVersion": version }));
            if !is_first {
                table["columnDefinitions"] = Value::Null;
            }
            return serde_json::to_writer(out, &table).expect("a value always encodes");
        }
        let converted = (self.shape == Shape::Object).then(|| served(resource, object)).flatten();
        self.write_as_stored(resource, converted.as_ref().unwrap_or(object), out);
    }

    /// Appends an object or its metadata, without conversion and defaults.
    pub fn write_as_stored(self, resource: &Resource, object: &Stored, out: &mut Vec<u8>) {
        if self.is_protobuf {
            let message = self.message(resource, object);
            out.append(&mut self.head(resource, false, message.len()));
            out.extend_from_slice(&message);
        } else if self.shape == Shape::Object {
            let (version, kind, fields) = (resource.api_version(), &resource.kind, object.fields());
            let head = ["{\"apiVersion\":\"", &version, "\",\"kind\":\"", kind, "\","];
            out.reserve(head.map(str::len).iter().sum::<usize>() + fields.len() + 1);
            head.iter().for_each(|part| out.extend_from_slice(part.as_bytes()));
            out.extend_from_slice(fields);
            out.push(b'}');
        } else {
            serde_json::to_writer(out, &metadata(object)).expect("a value always encodes");
        }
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

/// Whether the storage of a path in Kubernetes is a `TableConvertor`. Connections negotiate no form.
fn has_table(Target { resource, subresource, .. }: &Target) -> bool {
    match subresource.as_str() {
        "" => resource.has_verb("list"),
        "status" => !matches!(
            resource.id(),
            ("apiregistration.k8s.io" | "apiextensions.k8s.io" | "resource.k8s.io", _)
        ),
        "scale" | "attach" | "exec" | "portforward" | "proxy" => true,
        _ => false,
    }
}

/// Returns the internal type of a resource's objects, as messages name it.
pub fn go_type(resource: &Resource) -> String {
    match resource.group.split('.').next().unwrap_or_default() {
        _ if resource.is_custom() => "*unstructured.Unstructured".to_string(),
        "" | "events" => format!("*core.{}", resource.kind),
        package => format!("*{package}.{}", resource.kind),
    }
}

/// Returns a protobuf field with a value of a built-in type.
pub fn field(number: u32, ty: &str, value: &Value) -> Vec<u8> {
    let schema = Schema::builtin();
    let message = protobuf::encode(&schema, &schema.find(ty).expect("a built-in type"), value);
    let mut field = Vec::new();
    protobuf::begin(number, message.len(), &mut field);
    [field, message].concat()
}

/// Returns the metadata of an object as a document.
pub fn metadata(object: &Stored) -> Value {
    json!({
        "kind": "PartialObjectMetadata",
        "apiVersion": "meta.k8s.io/v1",
        "metadata": object.value["metadata"],
    })
}
