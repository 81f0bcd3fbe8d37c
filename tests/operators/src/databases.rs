//! A custom resource that several operators use, and the objects that they create for it.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Patch, PatchParams};
use kube::runtime::controller::{Action, Controller};
use kube::runtime::watcher::Config;
use kube::{Api, Client, CustomResource, Resource, ResourceExt};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, from_value, json};

/// The database that a user wants.
#[derive(Clone, CustomResource, Debug, Deserialize, JsonSchema, Serialize)]
#[kube(
    group = "example.com",
    version = "v1",
    kind = "Database",
    namespaced,
    status = "DatabaseStatus"
)]
pub struct DatabaseSpec {
    /// The number of pods.
    pub replicas: usize,
    /// The size of each volume.
    pub storage: String,
}

/// What an operator has done.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, Serialize)]
pub struct DatabaseStatus {
    /// The id that an outside system has given it.
    pub id: Option<String>,
    /// The number of its pods.
    pub pods: Option<usize>,
}

impl Database {
    /// Returns the id in the status.
    pub(crate) fn id(&self) -> Option<&str> {
        self.status.as_ref()?.id.as_deref()
    }

    /// Changes fields of the status.
    pub(crate) async fn report(&self, client: &Client, status: Value) -> kube::Result<()> {
        let patch = Patch::Merge(json!({ "status": status }));
        api::<Self>(client)
            .patch_status(&self.name_any(), &PatchParams::default(), &patch)
            .await
            .map(drop)
    }

    /// Returns a pod. `name` has the field `name` or `generateName`.
    pub(crate) fn pod(&self, mut name: Value) -> Pod {
        name["ownerReferences"] = json!([self.controller_owner_ref(&())]);
        from_value(json!({ "metadata": name, "spec": pod_spec() })).expect("a pod")
    }

    /// Creates or changes the StatefulSet, which has the same name and a claim `data` for each pod.
    pub(crate) async fn apply_set(&self, client: &Client) -> kube::Result<()> {
        let (name, labels) = (self.name_any(), json!({ "database": self.name_any() }));
        let claim = json!({
            "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": self.spec.storage } },
        });
        let set = json!({
            "apiVersion": "apps/v1",
            "kind": "StatefulSet",
            "metadata": { "name": name, "ownerReferences": [self.controller_owner_ref(&())] },
            "spec": {
                "replicas": self.spec.replicas,
                "serviceName": name,
                "selector": { "matchLabels": labels },
                "template": { "metadata": { "labels": labels }, "spec": pod_spec() },
                "volumeClaimTemplates": [{ "metadata": { "name": "data" }, "spec": claim }],
            },
        });
        let params = PatchParams::apply("example").force();
        api::<StatefulSet>(client).patch(&name, &params, &Patch::Apply(set)).await.map(drop)
    }
}

fn pod_spec() -> Value {
    json!({ "containers": [{ "name": "database", "image": "database:1" }] })
}

/// Returns the objects of a kind in the default namespace.
pub fn api<K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>>(
    client: &Client,
) -> Api<K> {
    Api::default_namespaced(client.clone())
}

/// Calls `reconcile` for every database, whenever it or its StatefulSet changes.
pub(crate) async fn control<F, E>(
    client: Client,
    config: Config,
    reconcile: impl Fn(Arc<Database>, Arc<Client>) -> F,
) where
    F: Future<Output = Result<Action, E>> + Send + 'static,
    E: std::error::Error + Send + 'static,
{
    let controller = Controller::new(api::<Database>(&client), config);
    crate::run(controller.owns(api::<StatefulSet>(&client), Config::default()), client, reconcile)
        .await;
}

/// Calls `reconcile` for every database every five seconds, whether it fails or not.
pub(crate) async fn poll<F: Future<Output = kube::Result<()>>>(
    client: &Client,
    reconcile: impl Fn(Database) -> F,
) {
    loop {
        for database in
            api::<Database>(client).list(&Default::default()).await.into_iter().flatten()
        {
            let _ = reconcile(database).await;
        }
        tokio::time::sleep(Duration::from_secs(5)).await;
    }
}
