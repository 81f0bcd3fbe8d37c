//! [coralogix-operator#595](https://github.com/coralogix/coralogix-operator/issues/595): the operator creates an
//! object in an outside system and saves its id in the status. If that write fails, the next attempt creates another.

use std::io;
use std::sync::Arc;

use kube::runtime::controller::Action;
use kube::runtime::watcher::Config;
use kube::{Client, ResourceExt};
use serde_json::json;

use crate::cloud::{Cloud, expect};
use crate::databases::{Database, control};

/// Lets the cloud choose the id.
pub async fn faulty(client: Client, cloud: impl Cloud) {
    let reconcile = |database, client| {
        reconcile(database, client, cloud.clone(), ("POST", "/servers".to_owned()))
    };
    control(client, Config::default(), reconcile).await;
}

/// Makes the uid of the object the id, so that a second request creates nothing.
pub async fn fixed(client: Client, cloud: impl Cloud) {
    control(client, Config::default(), |database, client| {
        let request = ("PUT", format!("/servers/{}", database.uid().unwrap_or_default()));
        reconcile(database, client, cloud.clone(), request)
    })
    .await;
}

async fn reconcile(
    database: Arc<Database>,
    client: Arc<Client>,
    cloud: impl Cloud,
    (method, path): (&'static str, String),
) -> io::Result<Action> {
    if database.id().is_none() {
        let id = expect(&cloud, method, &path).await?;
        database.report(&client, json!({ "id": id })).await.map_err(io::Error::other)?;
    }
    Ok(Action::await_change())
}
