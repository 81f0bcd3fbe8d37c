//! Internal to anatomy, without a stable API: the parts of a Kubernetes API server that need no I/O.
//!
//! Objects are JSON values. The properties of a kind are data: its [`Resource`] (names, scope,
//! subresources) and its [`Schema`] (fields, types, merge rules). Built-in kinds come from two
//! tables in `data/`; those of custom resources can come from their definitions.

pub mod apply;
pub mod autoscaling;
mod bounds;
pub mod conversion;
pub mod cron;
pub mod custom;
pub mod decode;
mod defaults;
pub mod deletion;
pub mod go;
pub mod json_path;
pub mod json_text;
pub mod limits;
pub mod manifest;
pub mod nesting;
pub mod numbers;
pub mod openapi;
pub mod patch;
mod pod_resources;
pub mod pod_security;
pub mod prepare;
pub mod process_wide;
pub mod protobuf;
pub mod quantity;
pub mod quota;
pub mod resource;
pub mod scale;
pub mod schema;
pub mod selector;
mod status;
pub mod strategic;
pub mod table;
pub mod template_hash;
pub mod validate;
pub mod yaml;

pub use resource::Resource;
pub use schema::Schema;
pub use status::{Cause, Status};

/// The letters and digits of generated names: no vowels, so that no words result (apimachinery
/// `pkg/util/rand`).
const NAME_LETTERS: &[u8] = b"bcdfghjklmnpqrstvwxz2456789";

/// Returns the text in a field of an object; an empty one for any other value.
fn text_of<'a>(object: &'a serde_json::Value, name: &str) -> &'a str {
    object[name].as_str().unwrap_or_default()
}

/// Returns the items of a list; none for any other value.
pub fn items(list: &serde_json::Value) -> impl DoubleEndedIterator<Item = &serde_json::Value> {
    list.as_array().into_iter().flatten()
}

/// Returns the entries of a map; none for any other value.
fn entries(map: &serde_json::Value) -> impl Iterator<Item = (&String, &serde_json::Value)> {
    map.as_object().into_iter().flatten()
}
