//! Operators that delete their own children for good reasons.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::ListParams;
use kube::runtime::controller::Action;
use kube::{Client, Resource};
use serde_json::{from_value, json};

use crate::databases::api;
use crate::{child_name, control, delete};

/// Keeps one child with a generated name. It repeats a create that has failed, and deletes a surplus child.
pub async fn surplus(client: Client) {
    control(client, "surplus", |parent, client| async move {
        let maps = api::<ConfigMap>(&client);
        let children = maps.list(&ListParams::default().labels("role=worker")).await?.items;
        let meta = json!({
            "generateName": child_name(&parent, ""),
            "labels": { "role": "worker" },
            "ownerReferences": [parent.controller_owner_ref(&())],
        });
        let child = from_value(json!({ "metadata": meta })).expect("a ConfigMap");
        if children.is_empty() && maps.create(&Default::default(), &child).await.is_err() {
            maps.create(&Default::default(), &child).await?;
        }
        for child in children.iter().skip(1) {
            delete(&maps, child).await?;
        }
        Ok::<_, kube::Error>(Action::await_change())
    })
    .await;
}

/// Runs a Job once for each start of the operator: it deletes the Job of an earlier process.
pub async fn migration(client: Client) {
    let is_done = Arc::new(AtomicBool::new(false));
    control(client, "migration", |parent, client| {
        let is_done = is_done.clone();
        async move {
            let (jobs, name) = (api::<Job>(&client), child_name(&parent, "migration"));
            if is_done.load(Ordering::Relaxed) {
                return Ok(Action::await_change());
            }
            if let Some(job) = jobs.get_opt(&name).await? {
                delete(&jobs, &job).await?;
            }
            let pod = json!({ "restartPolicy": "Never", "containers": [{ "name": "run", "image": "migrate:1" }] });
            let meta = json!({ "name": name, "ownerReferences": [parent.controller_owner_ref(&())] });
            let job = from_value(json!({ "metadata": meta, "spec": { "template": { "spec": pod } } }));
            jobs.create(&Default::default(), &job.expect("a Job")).await?;
            is_done.store(true, Ordering::Relaxed);
            Ok::<_, kube::Error>(Action::await_change())
        }
    })
    .await;
}
