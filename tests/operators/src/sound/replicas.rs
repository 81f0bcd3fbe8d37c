//! Operators with several replicas that are active at the same time.

use std::time::Duration;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::Client;
use serde_json::{from_value, json};
use tokio::time::sleep;

use crate::apply;
use crate::databases::api;
use crate::elector::Elector;

/// Each replica proposes a value and copies the one that was proposed first.
pub async fn agree(client: Client) -> kube::Result<()> {
    let (maps, name) =
        (api::<ConfigMap>(&client), hostname::get().unwrap_or_default().display().to_string());
    let proposal = json!({ "metadata": { "name": "choice" }, "data": { "value": format!("proposal-of-{name}") } });
    let _ = maps.create(&Default::default(), &from_value(proposal).expect("a ConfigMap")).await;
    let choice = maps.get("choice").await?;
    apply(&maps, &name, json!({ "data": choice.data })).await?;
    std::future::pending().await
}

/// Has a lease for each of two shards, and works on a shard as long as it holds that lease.
pub async fn sharded(client: Client) {
    let lead = async |shard: &'static str| {
        let (maps, mut elector) =
            (api::<ConfigMap>(&client), Elector::new(client.clone(), shard, false));
        let work = || async {
            loop {
                let _ = apply(&maps, shard, json!({})).await;
                sleep(Duration::from_secs(7)).await;
            }
        };
        loop {
            elector.acquire().await;
            tokio::select! {
                biased;
                () = elector.hold() => {}
                () = work() => {}
            }
        }
    };
    tokio::join!(lead("shard-a"), lead("shard-b"));
}
