//! kube-rs with its default features, which include TLS.

use std::future::pending;
use std::sync::Arc;

use anatomy_cluster::{Chaos, Result, sim};
use futures::StreamExt;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::runtime::{Controller, controller::Action};
use tokio::time::sleep;

use crate::secs;

const MANIFESTS: &str = "
{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: reader}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: default, namespace: default}]
---
{apiVersion: v1, kind: Pod, metadata: {name: reader}, spec: {containers: [{name: a, image: reader}]}}
";

async fn read_settings(old: kube_1::Client, new: kube::Client) -> Result<bool> {
    let old = kube_1::Api::<k8s_openapi_1::api::core::v1::ConfigMap>::default_namespaced(old);
    let new = kube::Api::<ConfigMap>::default_namespaced(new);
    Ok(old.get("settings").await?.metadata.uid == new.get("settings").await?.metadata.uid)
}

async fn with_default_clients() -> Result<bool> {
    read_settings(kube_1::Client::try_default().await?, kube::Client::try_default().await?).await
}

#[test]
fn kube_1_and_5_find_the_apiserver() {
    crate::use_ring();
    let runs = sim().nodes(1).sweep(0..1, async |sim| {
        sim.image("reader", async move |_| {
            sim.note("pod", with_default_clients().await?);
            let old = kube_1::Config::incluster()?.try_into()?;
            let new = kube::Config::incluster_dns()?.try_into()?;
            sim.note("in-cluster TLS", read_settings(old, new).await?);
            pending().await
        });
        sim.kubectl().apply(MANIFESTS).await?;
        sleep(secs(15)).await;
        sim.note("host", sim.client("laptop", async |_| with_default_clients().await).await?);
        Ok(())
    });
    let log = runs[0].to_string();
    assert!(log.ends_with("pod: true\nin-cluster TLS: true\nhost: true\n"), "{log}");
}

async fn reconcile(map: Arc<ConfigMap>, api: Arc<kube::Api<ConfigMap>>) -> kube::Result<Action> {
    api.get(&kube::ResourceExt::name_any(&*map)).await?;
    tracing::info!("reconciled");
    Ok(Action::requeue(secs(10)))
}

#[test]
fn controller_repeats_under_chaos() {
    crate::use_ring();
    let runs = sim().nodes(0).sweep([3; 3], async |sim| {
        for n in 0..8 {
            let map = format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: c{n}}}}}");
            sim.kubectl().apply(&map).await?;
        }
        sim.host("operator", async |_| {
            let api = kube::Api::default_namespaced(kube::Client::try_default().await?);
            Controller::new(api.clone(), Default::default())
                .shutdown_on_signal()
                .run(reconcile, |_, _, _| Action::requeue(secs(5)), Arc::new(api))
                .for_each(async |_| ())
                .await;
            Ok(())
        });
        sim.chaos("operator", Chaos::ANY);
        sleep(secs(40)).await;
        Ok(sim.events().iter().filter(|event| event.message == "reconciled").count())
    });
    assert!(runs.iter().all(|run| run.value >= 8 && run.digest == runs[0].digest), "{runs:?}");
}
