//! The objects of the API with their JSON and protobuf formats.
//!
//! One struct per kind serves as internal, client and stored representation. Go's server has a type
//! for each and converts between them; [`convert`] contains the one conversion that changes
//! content. The structs contain only the fields that this project uses; unknown fields are ignored.

#[macro_use]
mod define;

pub mod codec;
pub(crate) mod config;
pub(crate) mod container;
pub(crate) mod convert;
pub(crate) mod endpoints;
pub(crate) mod json;
pub(crate) mod kind;
pub(crate) mod meta;
pub(crate) mod node;
pub(crate) mod pod;
pub(crate) mod pod_status;
pub(crate) mod service;
pub(crate) mod values;
pub(crate) mod volume;
pub(crate) mod wire;
pub(crate) mod workload;

#[cfg(test)]
mod tests;

use anatomy_proto::k8s;
use mini_apiserver_common::version::Version;
use prost::Message;
use serde_json::Value;

pub use config::{ConfigMap, Namespace, Secret};
pub use endpoints::Endpoints;
pub use kind::Kind;
pub use meta::ObjectMeta;
pub use node::Node;
pub use pod::Pod;
pub use service::Service;
pub use workload::{DaemonSet, Deployment};

use json::{At, Json, ReadError, Struct, Writer, write_object};
use wire::Wire;

macro_rules! any_object {
    ($($kind:ident),*) => {
        /// An object of any kind.
        #[derive(Clone, Debug, PartialEq)]
        #[expect(missing_docs, reason = "the names are those of Kubernetes")]
        pub enum Object { $($kind($kind)),* }

        impl Object {
            /// Returns the kind.
            pub fn kind(&self) -> Kind {
                match self { $(Object::$kind(_) => Kind::$kind),* }
            }

            /// Returns the metadata.
            pub fn meta(&self) -> &ObjectMeta {
                match self { $(Object::$kind(object) => &object.metadata),* }
            }

            /// Returns the metadata.
            pub(crate) fn meta_mut(&mut self) -> &mut ObjectMeta {
                match self { $(Object::$kind(object) => &mut object.metadata),* }
            }

            /// Writes the members of the JSON object, without `kind` and `apiVersion`.
            fn write_fields(&self, writer: &mut Writer<'_>) {
                match self { $(Object::$kind(object) => object.write_fields(writer)),* }
            }

            /// Reads an object of a known kind from JSON; `kind` and `apiVersion` are ignored.
            ///
            /// # Errors
            /// The path of a field with the wrong type.
            pub fn read(kind: Kind, document: Value) -> Result<Object, ReadError> {
                match kind {
                    $(Kind::$kind => $kind::read(document, &At::Root).map(Object::$kind)),*
                }
            }

            fn to_protobuf(&self) -> Vec<u8> {
                match self {
                    $(Object::$kind(object) => {
                        let wire: k8s::$kind = object.to_wire();
                        wire.encode_to_vec()
                    })*
                }
            }

            fn from_protobuf(kind: Kind, raw: &[u8]) -> Result<Object, prost::DecodeError> {
                match kind {
                    $(Kind::$kind => {
                        k8s::$kind::decode(raw).map(|wire| Object::$kind(Wire::from_wire(wire)))
                    })*
                }
            }
        }
    };
}

any_object!(ConfigMap, DaemonSet, Deployment, Endpoints, Namespace, Node, Pod, Secret, Service);

impl Object {
    /// Appends the JSON of a whole document, with `kind` and `apiVersion`.
    pub fn write(&self, api_version: &str, version: Version, out: &mut Vec<u8>) {
        write_object(version, out, |writer| {
            writer.field("kind", &self.kind().name().to_string());
            writer.field("apiVersion", &api_version.to_string());
            self.write_fields(writer);
        });
    }

    /// Appends the JSON of a list item. Go's typed lists omit `kind` and `apiVersion` of their
    /// items.
    pub fn write_item(&self, version: Version, out: &mut Vec<u8>) {
        write_object(version, out, |writer| self.write_fields(writer));
    }

    /// Returns the whole document as a JSON value, to which patches apply.
    pub fn to_value(&self, api_version: &str, version: Version) -> Value {
        let mut text = Vec::new();
        self.write(api_version, version, &mut text);
        serde_json::from_slice(&text).expect("the writer produces valid JSON")
    }

    /// Returns the key in etcd.
    pub fn key(&self) -> String {
        let meta = self.meta();
        self.kind().key(&meta.namespace, &meta.name)
    }

    /// Returns the revision of the last write; 0 if the object was never stored.
    pub fn revision(&self) -> i64 {
        self.meta().resource_version.parse().unwrap_or(0)
    }

    /// Sets the revision.
    #[must_use]
    pub(crate) fn at_revision(mut self, revision: i64) -> Self {
        self.meta_mut().resource_version = revision.to_string();
        self
    }
}
