//! An operator that copies its parent once, under a random name.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::ListParams;
use kube::runtime::controller::Action;
use kube::{Api, Client, ResourceExt};
use serde_json::json;

use crate::{apply, child_name, control};

/// Runs the operator. Only one replica may run.
pub async fn run(client: Client) {
    control(client, "snapshots", reconcile).await;
}

async fn reconcile(parent: Arc<ConfigMap>, client: Arc<Client>) -> kube::Result<Action> {
    let maps = Api::<ConfigMap>::default_namespaced((*client).clone());
    let selector = ListParams::default().labels(&format!("copy-of={}", parent.name_any()));
    let name = match maps.list(&selector).await?.iter().next() {
        Some(copy) => copy.name_any(),
        None => child_name(&parent, &format!("{:x}", RandomState::new().hash_one(()))),
    };
    let labels = json!({ "copy-of": parent.name_any() });
    apply(&maps, &name, json!({ "metadata": { "labels": labels }, "data": parent.data })).await?;
    let saved = json!({ "metadata": { "annotations": { "copy": name } } });
    apply(&maps, &parent.name_any(), saved).await?;
    Ok(Action::await_change())
}
