//! The parts of a Kubernetes API server that need no I/O: types, selectors, patches, errors.
//!
//! Objects are JSON values. The properties of a kind are data: its [`Resource`] (names, scope,
//! subresources) and its [`Schema`] (fields, types, merge rules). Built-in kinds come from two
//! tables in `data/`; those of custom resources can come from their definitions.

pub mod apply;
pub mod conversion;
pub mod cron;
pub mod custom;
pub mod decode;
pub mod defaults;
pub mod deletion;
pub mod go;
pub mod json_path;
pub mod json_text;
pub mod limits;
pub mod openapi;
pub mod patch;
pub mod pod_security;
pub mod prepare;
pub mod protobuf;
pub mod quantity;
pub mod quota;
pub mod resource;
pub mod scale;
pub mod schema;
pub mod selector;
pub mod status;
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

/// Returns the items of a list; none for any other value.
fn items(list: &serde_json::Value) -> impl DoubleEndedIterator<Item = &serde_json::Value> {
    list.as_array().into_iter().flatten()
}
