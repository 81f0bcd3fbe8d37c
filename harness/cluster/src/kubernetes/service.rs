//! Deploys a function as the pods behind a Service.

use std::time::Duration;

use mini_apiserver::Version;
use mini_apiserver::rest_client::accessors;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::hosts::erase;
use crate::report::Effect;
use crate::{Env, Result, Sim};

const ROLLOUT_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl Sim {
    /// Creates a Deployment whose pods run `main`, and a Service for them, in the `default`
    /// namespace. Returns when the rollout is complete.
    ///
    /// The name resolves to the ready pods, on any port. The mesh sends its requests to port 80.
    /// Deploying the same name again starts a rolling update. An old pod stops immediately, unless it
    /// waits for [`Env::terminated`]. An error or a panic in a pod fails the test.
    ///
    /// # Errors
    /// The apiserver rejects an object, or the rollout takes more than two minutes.
    pub async fn deploy(
        self,
        name: &str,
        replicas: usize,
        main: impl AsyncFn(Env) -> Result + 'static,
    ) -> Result {
        let (kubectl, version) = (self.kubectl(), self.kubernetes_config().version);
        let revision =
            1 + self.state().kubernetes.services().iter().filter(|it| *it == name).count();
        if revision == 1 {
            self.check_new_name(name);
        }
        let image = format!("{name}:v{revision}");
        self.state()
            .kubernetes
            .images
            .borrow_mut()
            .insert(image.clone(), (name.to_owned(), erase(main)));
        self.log(format!("deploy {image}, replicas={replicas}"), Effect::Known(true));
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
