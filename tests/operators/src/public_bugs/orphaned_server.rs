//! [azure-service-operator#5633](https://github.com/Azure/azure-service-operator/issues/5633): the operator crashes
//! after it has created a server and before it has saved the id. The user deletes the object meanwhile. Without an
//! id, the operator sees nothing to clean up, and the server stays.

use std::io;
use std::sync::Arc;

use kube::runtime::controller::Action;
use kube::runtime::finalizer::{Error, Event, finalizer};
use kube::runtime::watcher::Config;
use kube::{Client, ResourceExt};
use serde_json::json;

use crate::cloud::{Cloud, expect};
use crate::databases::{Database, api, control};

/// Deletes the server only if the status has its id.
pub async fn faulty(client: Client, cloud: impl Cloud) {
    control(client, Config::default(), |database, client| {
        reconcile(database, client, cloud.clone(), true)
    })
    .await;
}

/// Deletes the server by its name in any case.
pub async fn fixed(client: Client, cloud: impl Cloud) {
    control(client, Config::default(), |database, client| {
        reconcile(database, client, cloud.clone(), false)
    })
    .await;
}

async fn reconcile(
    database: Arc<Database>,
    client: Arc<Client>,
    cloud: impl Cloud,
    needs_id: bool,
) -> Result<Action, Error<io::Error>> {
    let server = format!("/servers/{}", database.name_any());
    finalizer(&api(&client), "example.com/server", database, |event| async {
        match event {
            Event::Apply(database) if database.id().is_none() => {
                let id = expect(&cloud, "PUT", &server).await?;
                database.report(&client, json!({ "id": id })).await.map_err(io::Error::other)?;
            }
            Event::Cleanup(database) if database.id().is_some() || !needs_id => {
                expect(&cloud, "DELETE", &server).await?;
            }
            _ => {}
        }
        Ok(Action::await_change())
    })
    .await
}
