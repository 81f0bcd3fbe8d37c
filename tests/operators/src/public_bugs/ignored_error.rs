//! [KubeUser#54](https://github.com/openkube-hub/KubeUser/issues/54): the operator ignores the errors of its
//! cleanup and removes the finalizer, so the account of a deleted user stays.

use std::sync::Arc;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::runtime::controller::Action;
use kube::runtime::finalizer::{Error, Event, finalizer};
use kube::{Api, Client};
use serde_json::json;

use crate::{apply, child_name, control, orphans};

/// Ignores errors of the cleanup.
pub async fn faulty(client: Client) {
    run(client, true).await;
}

/// Repeats the cleanup after an error.
pub async fn fixed(client: Client) {
    run(client, false).await;
}

async fn run(client: Client, ignores_errors: bool) {
    let users = Api::<ConfigMap>::default_namespaced(client.clone());
    tokio::join!(
        control(client.clone(), "ignored-error", |user, client| {
            reconcile(user, client, ignores_errors)
        }),
        orphans::delete_late_children(users, client),
    );
}

async fn reconcile(
    user: Arc<ConfigMap>,
    client: Arc<Client>,
    ignores_errors: bool,
) -> Result<Action, Error<kube::Error>> {
    let users = Api::<ConfigMap>::default_namespaced((*client).clone());
    // An object cannot own one of another namespace, so the operator has to delete it.
    let accounts = Api::<ConfigMap>::namespaced((*client).clone(), "kube-public");
    let account = child_name(&user, "account");
    finalizer(&users, "example/account", user, |event| async move {
        match event {
            Event::Apply(user) => {
                let map = json!({ "metadata": orphans::metadata(&*user) });
                apply(&accounts, &account, map).await?;
            }
            Event::Cleanup(_) => match accounts.delete(&account, &Default::default()).await {
                Err(kube::Error::Api(status)) if status.is_not_found() => {}
                Err(error) if !ignores_errors => return Err(error),
                _ => {}
            },
        }
        Ok(Action::await_change())
    })
    .await
}
