//! Divides the manifests of a `release` step as `helm upgrade` does (`pkg/action/hooks.go`).

use apimachinery::manifest::{self, helm};
use serde_json::Value;

use super::{Manifests, text};

/// The objects of a release, in the order in which they are written.
pub struct Release {
    /// The `pre-upgrade` hooks.
    pub before: Vec<Value>,
    /// The objects that are no hooks.
    pub objects: Vec<Value>,
    /// The `post-upgrade` hooks.
    pub after: Vec<Value>,
}

impl Manifests {
    /// Returns the release in a checked manifest.
    pub fn release_of(&self, manifest: &str) -> Release {
        let written = manifest::objects(manifest).unwrap_or_default();
        let all = self.with_namespaces(written.into_iter().map(|(_, object)| object));
        let (hooks, objects): (Vec<_>, Vec<_>) = all.into_iter().partition(is_hook);
        Release {
            before: helm::select(&hooks, "pre-upgrade"),
            objects,
            after: helm::select(&hooks, "post-upgrade"),
        }
    }
}

fn is_hook(object: &Value) -> bool {
    manifest::hooks(object).is_some()
}

/// Returns whether Helm deletes a hook at an occasion such as `hook-succeeded`. It never deletes a CRD.
pub fn is_deleted_at(hook: &Value, occasion: &str) -> bool {
    hook["kind"] != "CustomResourceDefinition" && helm::has_policy(hook, occasion)
}

/// Returns whether an object stays when a release no longer has it. A Node only labels its worker.
pub fn outlives_release(object: &Value) -> bool {
    is_hook(object) || object["kind"] == "Node" || helm::is_kept(object)
}

/// Returns whether two objects are versions of one. Their API versions may differ.
pub fn is_same_object(one: &Value, other: &Value) -> bool {
    let group = |object| text(object, "/apiVersion").rsplit_once('/').map(|(group, _)| group);
    let fields = ["/kind", "/metadata/namespace", "/metadata/name", "/metadata/generateName"];
    group(one) == group(other) && fields.iter().all(|field| text(one, field) == text(other, field))
}
