//! [metacontroller#406](https://github.com/metacontroller/metacontroller/issues/406): the operator waits for the
//! discovery of all API groups before it starts. While one group fails, it does nothing, although it needs only others.

use std::time::Duration;

use kube::Client;
use kube::discovery::Discovery;
use kube::runtime::controller::Action;
use kube::runtime::watcher::Config;
use tokio::time::{sleep, timeout};

use crate::databases::control;

const PAUSE: Duration = Duration::from_secs(5);

/// Needs an answer of every group.
pub async fn faulty(client: Client) {
    while Discovery::new(client.clone()).run().await.is_err() {
        sleep(PAUSE).await;
    }
    run(client).await;
}

/// Goes on without the groups that fail.
pub async fn fixed(client: Client) {
    while !served_kinds(&client).await.iter().any(|kind| kind == "Database") {
        sleep(PAUSE).await;
    }
    run(client).await;
}

async fn served_kinds(client: &Client) -> Vec<String> {
    let mut kinds = Vec::new();
    let groups = client.list_api_groups().await.into_iter().flat_map(|list| list.groups);
    for version in groups.filter_map(|group| group.preferred_version) {
        if let Ok(Ok(list)) =
            timeout(PAUSE, client.list_api_group_resources(&version.group_version)).await
        {
            kinds.extend(list.resources.into_iter().map(|resource| resource.kind));
        }
    }
    kinds
}

async fn run(client: Client) {
    control(client, Config::default(), |database, client| async move {
        database.apply_set(&client).await.map(|()| Action::await_change())
    })
    .await;
}
