//! Operators that write values which depend on more than the workload.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex};

use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::jiff::Timestamp;
use kube::runtime::controller::Action;
use kube::runtime::finalizer::{Event, finalizer};
use kube::{Client, ResourceExt};
use serde_json::json;

use crate::databases::api;
use crate::{apply, child_name, control, entry};

/// Writes times, a version, a random number, entries in the order of a hash, and what it took to write them.
pub async fn report(client: Client) {
    let failures = Arc::new(Mutex::new(Vec::new()));
    let order = RandomState::new();
    control(client, "report", |parent, client| {
        let (failures, now) = (failures.clone(), Timestamp::now());
        let mut hosts = ["a", "b", "c", "d"];
        hosts.sort_by_key(|host| order.hash_one(host));
        let errors: Vec<String> = failures.lock().expect("no panic").clone();
        let data = json!({
            "checked": now.as_second().to_string(),
            "message": format!("ready since {}", now.strftime("%Y-%m-%dT%H:%M:%S+00:00")),
            "seen": parent.resource_version(),
            "jitter": (order.hash_one(()) % 1_000_000).to_string(),
            "hosts": hosts.join(","),
            "attempts": (errors.len() + 1).to_string(),
            "lastError": errors.last().map_or("", String::as_str),
        });
        async move {
            let result =
                apply(&api(&client), &child_name(&parent, "report"), json!({ "data": data })).await;
            failures
                .lock()
                .expect("no panic")
                .extend(result.as_ref().err().map(ToString::to_string));
            result.map(|_| Action::await_change())
        }
    })
    .await;
}

/// Gives each parent the next free port, in the order in which it sees them.
pub async fn ports(client: Client) {
    control(client, "ports", |parent, client| async move {
        let maps = api::<ConfigMap>(&client);
        let mut table = maps.get("ports").await?;
        let ports = table.data.get_or_insert_with(BTreeMap::new);
        if !ports.contains_key(&parent.name_any()) {
            ports.insert(parent.name_any(), (8000 + ports.len()).to_string());
            maps.replace("ports", &Default::default(), &table).await?;
        }
        Ok::<_, kube::Error>(Action::await_change())
    })
    .await;
}

/// Keeps a record of each parent that it has cleaned up. A parent that it never sees gets none.
pub async fn records(client: Client) {
    control(client, "records", |parent, client| async move {
        let maps = api::<ConfigMap>(&client);
        finalizer(&maps, "example.com/record", parent, |event| async {
            if let Event::Cleanup(parent) = event {
                apply(&maps, &child_name(&parent, "removed"), json!({})).await?;
            }
            Ok::<_, kube::Error>(Action::await_change())
        })
        .await
    })
    .await;
}

/// Takes the next term at each start, as a fencing token.
pub async fn term(client: Client) -> kube::Result<()> {
    let maps = api::<ConfigMap>(&client);
    let last =
        maps.get_opt("fence").await?.map_or(0, |fence| entry(&fence, "term").parse().unwrap_or(0));
    apply(&maps, "fence", json!({ "data": { "term": (last + 1).to_string() } })).await?;
    std::future::pending().await
}
