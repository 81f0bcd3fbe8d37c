//! Tests of the operators under faults.

mod deployments;
mod pages;
mod public_bugs;
mod repeatability;
mod shards;
mod snapshots;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Client};
use serde_json::{Value, from_value, json};

/// Returns the ConfigMaps of the default namespace.
fn maps(client: Client) -> Api<ConfigMap> {
    Api::default_namespaced(client)
}

/// Creates the ConfigMap `users` for an operator.
async fn create_parent(client: Client, operator: &str, data: Value) -> kube::Result<()> {
    let labels = json!({ "operator": operator });
    let parent = json!({ "metadata": { "name": "users", "labels": labels }, "data": data });
    let parent = from_value(parent).expect("a ConfigMap");
    maps(client).create(&Default::default(), &parent).await.map(drop)
}
