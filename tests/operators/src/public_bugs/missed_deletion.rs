//! A bug that these tests found in a public operator: after status 410, its watch starts again at version "0". The
//! existing objects then arrive as new ones, and the code for those does not look for a deletion. The finalizer stays.

use std::pin::pin;
use std::time::Duration;

use futures_util::TryStreamExt;
use kube::api::{Patch, PatchParams, WatchEvent};
use kube::{Client, ResourceExt};
use serde_json::json;

use crate::databases::{Database, api};

const FINALIZER: &str = "example.com/backup";

/// Continues with a watch of any version.
pub async fn faulty(client: Client) {
    run(client, false).await;
}

/// Lists and reconciles all objects again.
pub async fn fixed(client: Client) {
    run(client, true).await;
}

async fn run(client: Client, lists_again: bool) {
    loop {
        let _ = list_and_watch(&client, lists_again).await;
        tokio::time::sleep(Duration::from_secs(5)).await;
    }
}

async fn list_and_watch(client: &Client, lists_again: bool) -> kube::Result<()> {
    let databases = api::<Database>(client);
    let list = databases.list(&Default::default()).await?;
    let mut version = list.metadata.resource_version.clone().unwrap_or_default();
    for database in list {
        reconcile(client, &database).await?;
    }
    loop {
        let mut events = pin!(databases.watch(&Default::default(), &version).await?);
        while let Some(event) = events.try_next().await? {
            match &event {
                WatchEvent::Added(database) if database.finalizers().is_empty() => {
                    reconcile(client, database).await?
                }
                WatchEvent::Modified(database) => reconcile(client, database).await?,
                WatchEvent::Error(_) if lists_again => return Ok(()),
                WatchEvent::Error(_) => version = "0".to_owned(),
                _ => {}
            }
            if let WatchEvent::Added(it) | WatchEvent::Modified(it) | WatchEvent::Deleted(it) =
                event
            {
                version = it.resource_version().unwrap_or_default();
            }
        }
    }
}

/// Keeps the finalizer on an object until it is deleted.
async fn reconcile(client: &Client, database: &Database) -> kube::Result<()> {
    let mut finalizers: Vec<_> =
        database.finalizers().iter().map(String::as_str).filter(|it| *it != FINALIZER).collect();
    finalizers.extend(database.metadata.deletion_timestamp.is_none().then_some(FINALIZER));
    if finalizers.len() != database.finalizers().len() {
        let meta =
            json!({ "finalizers": finalizers, "resourceVersion": database.resource_version() });
        let patch = Patch::Merge(json!({ "metadata": meta }));
        api::<Database>(client)
            .patch(&database.name_any(), &PatchParams::default(), &patch)
            .await?;
    }
    Ok(())
}
