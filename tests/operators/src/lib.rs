//! Small Kubernetes operators. Some have the bugs of public ones, which `tests/` finds.

pub mod cloud;
pub mod credentials;
pub mod databases;
pub mod deployments;
mod elector;
mod orphans;
pub mod pages;
pub mod public_bugs;
pub mod shards;
pub mod snapshots;
pub mod sound;

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{DeleteParams, Patch, PatchParams, Preconditions};
use kube::runtime::controller::{Action, Controller};
use kube::runtime::watcher::Config;
use kube::{Api, Client, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Calls `reconcile` for every ConfigMap with the label `operator=NAME`, whenever it or one of its children
/// changes.
async fn control<F, E>(
    client: Client,
    name: &str,
    reconcile: impl Fn(Arc<ConfigMap>, Arc<Client>) -> F,
) where
    F: Future<Output = Result<Action, E>> + Send + 'static,
    E: std::error::Error + Send + 'static,
{
    let maps = Api::<ConfigMap>::default_namespaced(client.clone());
    let controller =
        Controller::new(maps.clone(), Config::default().labels(&format!("operator={name}")));
    run(controller.owns(maps, Config::default()), client, reconcile).await;
}

/// Runs a controller that tries again five seconds after an error.
async fn run<K, F, E>(
    controller: Controller<K>,
    client: Client,
    reconcile: impl Fn(Arc<K>, Arc<Client>) -> F,
) where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug + Send + Sync + 'static,
    F: Future<Output = Result<Action, E>> + Send + 'static,
    E: std::error::Error + Send + 'static,
{
    controller
        .run(reconcile, |_, _, _| Action::requeue(Duration::from_secs(5)), Arc::new(client))
        .for_each(async |_| {})
        .await;
}

/// Creates or changes a ConfigMap (server-side apply).
async fn apply(maps: &Api<ConfigMap>, name: &str, mut map: Value) -> kube::Result<ConfigMap> {
    map["apiVersion"] = "v1".into();
    map["kind"] = "ConfigMap".into();
    map["metadata"]["name"] = name.into();
    maps.patch(name, &PatchParams::apply("example").force(), &Patch::Apply(map)).await
}

/// Deletes exactly this object and no other one with the same name. It may be gone already.
async fn delete<K: Resource + Clone + DeserializeOwned + Debug>(
    api: &Api<K>,
    object: &K,
) -> kube::Result<()> {
    let preconditions = Some(Preconditions { uid: object.uid(), resource_version: None });
    let params = DeleteParams { preconditions, ..DeleteParams::background() };
    match api.delete(&object.name_any(), &params).await {
        Err(kube::Error::Api(status)) if status.is_not_found() => Ok(()),
        result => result.map(drop),
    }
}

/// Returns an entry of a ConfigMap; empty if it is missing.
fn entry<'a>(map: &'a ConfigMap, name: &str) -> &'a str {
    map.data.as_ref().and_then(|data| data.get(name)).map_or("", String::as_str)
}

/// Returns the name of a child.
fn child_name(parent: &ConfigMap, suffix: &str) -> String {
    format!("{}-{suffix}", parent.name_any())
}
