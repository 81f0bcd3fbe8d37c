//! The properties that only custom resources have.

use std::fmt;
use std::sync::Arc;

use serde_json::{Map, Value};

use super::structural::Structural;

/// The properties that only custom resources have.
#[derive(Clone, Debug, PartialEq)]
pub struct Custom {
    /// `openAPIV3Schema`, as in the definition.
    pub open_api: Value,
    /// The schema of this version.
    pub schema: Arc<Structural>,
    /// The version in which objects are stored.
    pub storage: Arc<Storage>,
    /// The fields with the numbers of replicas, if the resource can be scaled.
    pub scale: Option<ScalePaths>,
    /// Whether the definition is being deleted, so that no objects can be created.
    pub is_terminating: bool,
}

/// The fields of a custom resource that its subresource `scale` shows.
#[derive(Clone, Debug, PartialEq)]
pub struct ScalePaths {
    /// The wanted number of replicas.
    pub replicas: FieldPath,
    /// The existing number of replicas.
    pub existing: FieldPath,
    /// The selector of the pods, as text.
    pub selector: Option<FieldPath>,
}

/// The names of nested fields.
#[derive(Clone, Debug, PartialEq)]
pub struct FieldPath(Vec<String>);

impl FieldPath {
    /// Parses a path such as `.spec.replicas`.
    pub(super) fn parse(path: &str) -> Self {
        FieldPath(path.trim_start_matches('.').split('.').map(str::to_string).collect())
    }

    /// Returns the value at the path; null if there is none.
    pub fn find<'a>(&self, object: &'a Value) -> &'a Value {
        self.0.iter().fold(object, |value, name| &value[name])
    }

    /// Sets the value at the path. Fields on the way that are no objects are replaced.
    pub fn set(&self, object: &mut Value, value: Value) {
        let place = self.0.iter().fold(object, |place, name| {
            if !place.is_object() {
                *place = Value::Object(Map::new());
            }
            &mut place[name]
        });
        *place = value;
    }
}

impl fmt::Display for FieldPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|name| write!(f, ".{name}"))
    }
}

/// How the objects of a custom resource are stored.
#[derive(Clone, Debug, PartialEq)]
pub struct Storage {
    /// `apiVersion` of stored objects.
    pub api_version: String,
    /// The schema.
    pub schema: Arc<Structural>,
    /// Whether the definition has changed, so that objects can be of an older schema.
    pub has_old_objects: bool,
}
