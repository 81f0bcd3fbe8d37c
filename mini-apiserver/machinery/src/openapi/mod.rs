//! The OpenAPI documents of the server, generated from the tables of types and resources.
//!
//! kubectl reads them to validate manifests, to merge lists on the client, and for `kubectl explain`.
//! Fields of built-in types have no descriptions. The names of types are those of kube-openapi.

mod custom;
mod names;
mod operations;
mod protobuf;
mod schemas;
mod swagger;

use std::sync::Arc;

use serde_json::{Map, Value, json};

use crate::Resource;
use schemas::Definitions;

pub use protobuf::encode;
pub use swagger::convert;

/// Returns the document (OpenAPI v3) of the resources of one version.
pub fn version<'a>(resources: impl Iterator<Item = &'a Arc<Resource>>) -> Value {
    let (mut definitions, mut paths) = (Definitions::default(), Map::new());
    for resource in resources {
        definitions.add(resource);
        operations::add(resource, &mut paths);
    }
    document(paths, definitions.finish())
}

/// Returns the document of a discovery path, for example `/apis/apps/`.
pub fn discovery(path: &str) -> Value {
    let words = path.split(['/', '.']).filter(|word| !word.is_empty());
    let name: String = words.map(operations::capitalize).collect();
    let get = json!({
        "operationId": format!("get{name}"),
        "responses": { "200": { "description": "OK" } },
    });
    document([(path.to_string(), json!({ "get": get }))].into_iter().collect(), Map::new())
}

fn document(paths: Map<String, Value>, schemas: Map<String, Value>) -> Value {
    json!({
        "openapi": "3.0.0",
        "info": { "title": "Kubernetes", "version": "1.35" },
        "paths": paths,
        "components": { "schemas": schemas },
    })
}

/// Returns a reference to a type.
fn reference(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}
