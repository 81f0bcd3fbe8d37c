//! [kuberay#715](https://github.com/ray-project/kuberay/issues/715): the operator counts its pods in a cache. While
//! the cache lacks the new ones, it creates more. Later it deletes the surplus, which can be a pod that works already.

use futures_util::StreamExt;
use k8s_openapi::api::core::v1::Pod;
use kube::runtime::reflector::{Store, store};
use kube::runtime::watcher::Config;
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Client, ResourceExt};
use serde_json::json;

use crate::databases::{Database, api, poll};
use crate::delete;

/// Lets the apiserver choose the names.
pub async fn faulty(client: Client) {
    run(client, false).await;
}

/// Numbers the pods, so that the apiserver refuses to create one twice.
pub async fn fixed(client: Client) {
    run(client, true).await;
}

async fn run(client: Client, numbers_pods: bool) {
    let (cache, writer) = store();
    let pods = watcher(api::<Pod>(&client), Config::default()).default_backoff().reflect(writer);
    let databases = async {
        let _ = cache.wait_until_ready().await;
        poll(&client, |database| reconcile(database, client.clone(), cache.clone(), numbers_pods))
            .await;
    };
    tokio::join!(pods.for_each(async |_| {}), databases);
}

async fn reconcile(
    database: Database,
    client: Client,
    cache: Store<Pod>,
    numbers_pods: bool,
) -> kube::Result<()> {
    let (pods, prefix, wanted) =
        (api::<Pod>(&client), format!("{}-", database.name_any()), database.spec.replicas);
    let mut known = cache.state();
    known.retain(|pod| pod.name_any().starts_with(&prefix));
    known.sort_by_key(|pod| pod.name_any());
    let missing: Vec<_> = if numbers_pods {
        let names = (0..wanted).map(|number| format!("{prefix}{number}"));
        let names = names.filter(|name| known.iter().all(|pod| pod.name_any() != *name));
        names.map(|name| json!({ "name": name })).collect()
    } else {
        (known.len()..wanted).map(|_| json!({ "generateName": prefix })).collect()
    };
    for name in missing {
        pods.create(&Default::default(), &database.pod(name)).await?;
    }
    for pod in known.into_iter().skip(wanted) {
        delete(&pods, &pod).await?;
    }
    Ok(())
}
