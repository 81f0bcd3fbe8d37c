//! Deploys a function as the pods behind a Service.

use std::time::Duration;

use mini_apiserver::Version;
use mini_apiserver::rest_client::accessors;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::cluster::kubernetes;
use super::kubectl::Kubectl;
use crate::hosts::launch::{Main, check_new_name};
use crate::model::error::Result;
use crate::state::report::report;

const ROLLOUT_TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// See [`Sim::deploy`](crate::Sim::deploy).
pub(crate) async fn deploy(name: &str, replicas: usize, main: Main) -> Result {
    let kubectl = Kubectl::new();
    let version = kubernetes().version;
    let revision = 1 + kubernetes().services().iter().filter(|known| *known == name).count();
    if revision == 1 {
        check_new_name(name);
    }
    let image = format!("{name}:v{revision}");
    kubernetes().images.borrow_mut().insert(image.clone(), (name.to_owned(), main));
    report().note(format!("deploy {image}, replicas={replicas}"));
    kubectl.apply_object(&service(name)).await?;
    kubectl.apply_object(&deployment(version, name, replicas, &image)).await?;

    let path = format!("/api/v1/namespaces/default/pods?labelSelector=app%3D{name}");
    let deadline = Instant::now() + ROLLOUT_TIMEOUT;
    loop {
        let list = kubectl.get(&path).await;
        // Sleeping after the request also gives the Endpoints time to follow the pods.
        sleep(POLL_INTERVAL).await;
        match list.and_then(|list| check_rollout(&list, replicas, &image)) {
            Ok(()) => return Ok(()),
            Err(error) if Instant::now() >= deadline => {
                return Err(format!("the rollout of {image} timed out: {error:?}").into());
            }
            Err(_) => {}
        }
    }
}

fn check_rollout(list: &Value, replicas: usize, image: &str) -> Result {
    let pods = Vec::from_iter(
        accessors::items(list, "/items").iter().filter(|it| !accessors::is_terminating(it)),
    );
    let is_done =
        |pod| accessors::is_ready(pod) && accessors::text(pod, "/spec/containers/0/image") == image;
    let done = pods.iter().filter(|pod| is_done(pod)).count();
    if done == replicas && pods.len() == replicas {
        return Ok(());
    }
    Err(format!("{done} of {} pods are updated and ready", pods.len().max(replicas)).into())
}

fn service(name: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": { "name": name },
        "spec": { "selector": { "app": name }, "ports": [{ "name": "http", "port": 80 }] },
    })
}

fn deployment(version: Version, name: &str, replicas: usize, image: &str) -> Value {
    json!({
        "apiVersion": if version >= Version::V1_10 { "apps/v1" } else { "extensions/v1beta1" },
        "kind": "Deployment",
        "metadata": { "name": name },
        "spec": {
            "replicas": replicas,
            "selector": { "matchLabels": { "app": name } },
            "template": {
                "metadata": { "labels": { "app": name } },
                "spec": { "containers": [{ "name": name, "image": image }] },
            },
        },
    })
}
