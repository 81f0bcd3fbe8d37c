//! Applies edits to a copy of the manifests. The runs and the saved files use the same patches.

use apimachinery::{Resource, strategic};
use serde::Serialize;
use serde_json::Value;

use super::remedy::Remedy;
use crate::interactions::objects::identity;

/// One remedy for one service.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Edit {
    /// Its kind.
    pub remedy: Remedy,
    /// The service.
    pub service: String,
    /// The new setting, such as `replicas: 2`.
    pub text: String,
    /// Strategic merge patches. One whose object does not exist is a complete new object.
    pub patches: Vec<Value>,
}

/// Returns the objects with the edits.
pub(super) fn apply(objects: &[Value], edits: &[Edit]) -> Result<Vec<Value>, String> {
    let mut objects = objects.to_vec();
    for patch in edits.iter().flat_map(|it| &it.patches) {
        let wanted = identity(patch);
        match objects.iter_mut().rfind(|it| identity(it) == wanted) {
            Some(object) => merge(object, patch)?,
            None => objects.push(patch.clone()),
        }
    }
    Ok(objects)
}

fn merge(object: &mut Value, patch: &Value) -> Result<(), String> {
    let resource = Resource::builtin().iter().find(|it| patch["kind"] == *it.kind);
    let resource = resource.expect("remedies edit only built-in kinds");
    let fields = patch.as_object().expect("a patch is an object");
    strategic::merge(&resource.schema, &resource.ty, object, fields)
        .map_err(|error| format!("cannot patch {}: {}", patch["metadata"]["name"], error.message))
}
