//! [volcano#5986](https://github.com/volcano-sh/volcano/issues/5986): the operator keeps its pods in a table by name,
//! and handles their deletion late. If a pod has a successor of the same name by then, it forgets the successor.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use k8s_openapi::api::core::v1::Pod;
use kube::runtime::watcher::{Config, Event};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Client, ResourceExt};
use serde_json::json;

use crate::databases::{Database, api, poll};

/// The time that a deletion waits in its queue.
const DELAY: Duration = Duration::from_secs(10);

/// The uids of the pods by their names.
type Table = Arc<Mutex<BTreeMap<String, Option<String>>>>;

/// Forgets the pod with the name of the deleted one.
pub async fn faulty(client: Client) {
    run(client, false).await;
}

/// Forgets a pod only if it has the uid of the deleted one.
pub async fn fixed(client: Client) {
    run(client, true).await;
}

async fn run(client: Client, compares_uids: bool) {
    let table = Table::default();
    let databases = poll(&client, |database| reconcile(database, client.clone(), table.clone()));
    tokio::join!(databases, follow_pods(&client, &table, compares_uids));
}

async fn follow_pods(client: &Client, table: &Table, compares_uids: bool) {
    let mut events = pin!(watcher(api::<Pod>(client), Config::default()).default_backoff());
    let mut deletions = FuturesUnordered::new();
    let table = || table.lock().expect("no panic");
    loop {
        tokio::select! {
            Some(event) = events.next() => match event {
                Ok(Event::Init) => table().clear(),
                Ok(Event::Apply(pod) | Event::InitApply(pod)) => drop(table().insert(pod.name_any(), pod.uid())),
                Ok(Event::Delete(pod)) => deletions.push(async move {
                    tokio::time::sleep(DELAY).await;
                    (pod.name_any(), pod.uid())
                }),
                Ok(Event::InitDone) | Err(_) => {}
            },
            Some((deleted, deleted_uid)) = deletions.next() => {
                table().retain(|name, uid| *name != deleted || (compares_uids && *uid != deleted_uid));
            }
        }
    }
}

async fn reconcile(database: Database, client: Client, table: Table) -> kube::Result<()> {
    let name = format!("{}-0", database.name_any());
    let pods = usize::from(table.lock().expect("no panic").contains_key(&name));
    if database.status.as_ref().and_then(|status| status.pods) != Some(pods) {
        database.report(&client, json!({ "pods": pods })).await?;
    }
    if pods == 0 {
        api::<Pod>(&client)
            .create(&Default::default(), &database.pod(json!({ "name": name })))
            .await?;
    }
    Ok(())
}
