//! Publishes each ConfigMap with the label `publish=yes` in the namespace `kube-public`, with `kube` 0.89.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::runtime::controller::{Action, Controller};
use kube::runtime::finalizer::{Error, Event, finalizer};
use kube::runtime::watcher::Config;
use kube::{Api, Client, ResourceExt};
use serde_json::json;

/// Runs the operator. If `ignores_errors`, it removes its finalizer although the cleanup has failed.
pub async fn run(client: Client, ignores_errors: bool) {
    let maps = Api::<ConfigMap>::default_namespaced(client.clone());
    Controller::new(maps, Config::default().labels("publish=yes"))
        .shutdown_on_signal()
        .run(
            |map, client| reconcile(map, client, ignores_errors),
            |_, _, _| Action::requeue(Duration::from_secs(5)),
            Arc::new(client),
        )
        .for_each(async |_| {})
        .await;
}

async fn reconcile(
    map: Arc<ConfigMap>,
    client: Arc<Client>,
    ignores_errors: bool,
) -> Result<Action, Error<kube::Error>> {
    let maps = Api::<ConfigMap>::default_namespaced((*client).clone());
    let public = Api::<ConfigMap>::namespaced((*client).clone(), "kube-public");
    let name = map.name_any();
    finalizer(&maps, "example.com/published", map, |event| async move {
        match event {
            Event::Apply(map) => {
                let copy = json!({
                    "apiVersion": "v1",
                    "kind": "ConfigMap",
                    "metadata": { "name": name },
                    "data": map.data,
                });
                public.patch(&name, &PatchParams::apply("publisher"), &Patch::Apply(copy)).await?;
            }
            Event::Cleanup(_) => match public.delete(&name, &Default::default()).await {
                Err(kube::Error::Api(status)) if status.code == 404 => {}
                Err(error) if !ignores_errors => return Err(error),
                _ => {}
            },
        }
        Ok(Action::await_change())
    })
    .await
}
