//! Deletes children in `kube-public` that were written after the cleanup of their parent.
//!
//! A finalizer is not enough for a child without an owner reference: during a rolling update, one replica
//! can clean up while the other still reconciles an older version of the parent.

use std::fmt::Debug;
use std::sync::Arc;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::runtime::controller::{Action, Controller};
use kube::runtime::watcher::Config;
use kube::{Api, Client, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::{delete, run};

/// The label of a child whose value is the name of its parent.
const PARENT: &str = "parent";

/// Returns the metadata of a child.
pub(crate) fn metadata(parent: &impl Resource) -> Value {
    json!({ "labels": { PARENT: parent.name_any() } })
}

/// Asks the server for the parent whenever a child is written.
pub(crate) async fn delete_late_children<K>(parents: Api<K>, client: Client)
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
{
    let children = Api::<ConfigMap>::namespaced(client.clone(), "kube-public");
    let controller = Controller::new(children.clone(), Config::default().labels(PARENT));
    run(controller, client, |child: Arc<ConfigMap>, _| {
        let (parents, children) = (parents.clone(), children.clone());
        async move {
            let parent = parents.get_opt(&child.labels()[PARENT]).await?;
            if parent.is_none_or(|parent| parent.meta().deletion_timestamp.is_some()) {
                delete(&children, &child).await?;
            }
            Ok::<_, kube::Error>(Action::await_change())
        }
    })
    .await;
}
