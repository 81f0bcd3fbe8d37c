//! [rabbitmq/cluster-operator#648](https://github.com/rabbitmq/cluster-operator/issues/648): a cluster is deleted,
//! and another one with the same name is created. The operator restarts and reads the old cluster from a late
//! apiserver. It is marked for deletion, so the operator deletes the StatefulSet of its successor.

use std::sync::Arc;

use k8s_openapi::api::apps::v1::StatefulSet;
use kube::runtime::controller::Action;
use kube::runtime::finalizer::{Error, Event, finalizer};
use kube::runtime::watcher::Config;
use kube::{Client, ResourceExt};

use crate::databases::{Database, api, control};
use crate::delete;

/// Finds the set by its name.
pub async fn faulty(client: Client) {
    run(client, false).await;
}

/// Deletes the set only if the deleted cluster owns it.
pub async fn fixed(client: Client) {
    run(client, true).await;
}

async fn run(client: Client, checks_owner: bool) {
    // As client-go does, the operator accepts old objects when it starts.
    let config = Config { page_size: None, ..Config::default().any_semantic() };
    control(client, config, |cluster, client| reconcile(cluster, client, checks_owner)).await;
}

async fn reconcile(
    cluster: Arc<Database>,
    client: Arc<Client>,
    checks_owner: bool,
) -> Result<Action, Error<kube::Error>> {
    let sets = api::<StatefulSet>(&client);
    finalizer(&api(&client), "example.com/set", cluster, |event| async {
        match event {
            Event::Apply(cluster) => cluster.apply_set(&client).await?,
            Event::Cleanup(cluster) => {
                if let Some(set) = sets.get_opt(&cluster.name_any()).await? {
                    let owner = set.owner_references().first().map(|owner| owner.uid.clone());
                    if !checks_owner || owner == cluster.uid() {
                        delete(&sets, &set).await?;
                    }
                }
            }
        }
        Ok::<_, kube::Error>(Action::await_change())
    })
    .await
}
