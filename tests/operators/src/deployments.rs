//! An operator that runs a Deployment for its parent. The entry `replicas` is its number of pods, and `image`
//! the end of their image's tag.

use std::sync::Arc;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::runtime::controller::Action;
use kube::{Api, Client, Resource};
use serde_json::json;

use crate::{child_name, control, entry};

/// Runs the operator.
pub async fn run(client: Client) {
    control(client, "deployments", reconcile).await;
}

async fn reconcile(parent: Arc<ConfigMap>, client: Arc<Client>) -> kube::Result<Action> {
    let name = child_name(&parent, "web");
    let labels = json!({ "app": name });
    let containers =
        json!([{ "name": "web", "image": format!("web:1{}", entry(&parent, "image")) }]);
    let deployment = json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": { "name": name, "ownerReferences": [parent.controller_owner_ref(&())] },
        "spec": {
            "replicas": entry(&parent, "replicas").parse().unwrap_or(1),
            "selector": { "matchLabels": labels },
            "template": { "metadata": { "labels": labels }, "spec": { "containers": containers } },
        },
    });
    let deployments = Api::<Deployment>::default_namespaced((*client).clone());
    let params = PatchParams::apply("example").force();
    deployments.patch(&name, &params, &Patch::Apply(deployment)).await?;
    Ok(Action::await_change())
}
