//! Deletes the content of namespaces that are marked for deletion, then their finalizer.
//!
//! Follows `pkg/controller/namespace` of Kubernetes 1.35: pods are deleted first, and the conditions
//! of the namespace name the objects and finalizers that remain.

mod conditions;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use harness_env::{Env, Lock, Tasks};
use mini_apiserver_common::controller::queue::Queue;
use mini_apiserver_common::rest_client::throttle::Throttle;
use mini_apiserver_common::rest_client::{Client, Error, accessors};
use serde_json::json;

use super::inventory::{Change, Inventory};
use conditions::Content;

/// `--concurrent-namespace-syncs`.
const WORKERS: usize = 10;
/// The finalizer in the spec of a namespace that this controller removes.
const FINALIZER: &str = "kubernetes";
/// The pause before the next attempt to delete the content of a namespace, if no change wakes it.
const RECHECK: Duration = Duration::from_secs(8);
/// The first and the longest delay after a failure (`nsControllerRateLimiter`).
const RETRY: Duration = Duration::from_millis(5);
const RETRY_MAX: Duration = Duration::from_secs(60);

struct Controller {
    env: Env,
    client: Client,
    inventory: Arc<Inventory>,
    queue: Queue,
    /// The namespaces that wait for their content.
    waiting: Lock<BTreeSet<String>>,
    throttle: Throttle,
}

/// Starts the controller on `tasks`. It handles a namespace `delay` after its deletion.
pub fn start(
    env: &Env,
    tasks: &Tasks,
    client: &Client,
    inventory: &Arc<Inventory>,
    delay: Duration,
) {
    let controller = Arc::new(Controller {
        env: env.clone(),
        client: client.clone(),
        inventory: inventory.clone(),
        queue: Queue::with_backoff(RETRY, RETRY_MAX),
        waiting: Lock::default(),
        throttle: Throttle::default(),
    });
    let shared = controller.clone();
    inventory.subscribe(move |change| match change {
        Change::Changed(object) if object.is_terminating && object.is("v1", "Namespace") => {
            shared.queue.add_after(&object.name, delay);
        }
        Change::Gone(object) if shared.waiting.lock().contains(&object.namespace) => {
            shared.queue.add(&object.namespace);
        }
        _ => {}
    });
    for _ in 0..WORKERS {
        let controller = controller.clone();
        tasks.spawn(async move { controller.work().await });
    }
}

impl Controller {
    async fn work(&self) {
        loop {
            let name = self.queue.next().await;
            // An object that disappears during the sync must trigger another one.
            self.waiting.lock().insert(name.clone());
            let result = self.sync(&name).await;
            if matches!(result, Ok(true)) {
                self.waiting.lock().remove(&name);
            }
            match &result {
                Ok(true) => {}
                Ok(false) => self.queue.add_after(&name, RECHECK),
                Err(error) if error.is_conflict() => {}
                Err(error) => {
                    if let Some(times) = self.throttle.admit(&name) {
                        tracing::info!(
                            kind = "namespace.deletion-failed", namespace = %name, times, %error,
                            "cannot delete the content of {name}: {error}"
                        );
                    }
                }
            }
            self.queue.finish(&name, &result.map(drop), u32::MAX);
        }
    }

    /// Deletes the content of a namespace, then the finalizer. Returns whether the work is complete.
    async fn sync(&self, name: &str) -> Result<bool, Error> {
        let path = format!("/api/v1/namespaces/{name}");
        let mut namespace = match self.client.get(&path).await {
            Err(error) if error.is_not_found() => return Ok(true),
            result => result?,
        };
        let finalizers = accessors::items(&namespace, "/spec/finalizers");
        if !accessors::is_terminating(&namespace) || !finalizers.contains(&FINALIZER.into()) {
            return Ok(true);
        }
        let content = self.delete_content(name).await;
        let now = jiff::Timestamp::from_second(self.env.wall().unix()).unwrap_or_default();
        if conditions::update(&mut namespace["status"], &content, now) {
            namespace = self.client.update(&format!("{path}/status"), &namespace).await?;
        }
        if !content.is_empty() {
            return Ok(false);
        }
        if let Some(finalizers) = namespace["spec"]["finalizers"].as_array_mut() {
            finalizers.retain(|finalizer| finalizer != FINALIZER);
        }
        match self.client.update(&format!("{path}/finalize"), &namespace).await {
            Err(error) if !error.is_not_found() => Err(error),
            _ => Ok(true),
        }
    }

    /// Deletes all collections of a namespace, and returns the remaining content.
    async fn delete_content(&self, namespace: &str) -> Content {
        let root = format!("/api/v1/namespaces/{namespace}");
        let (pods, events) = (format!("{root}/pods"), format!("{root}/events"));
        let mut collections: BTreeSet<String> = {
            let ownership = self.inventory.ownership.lock();
            let inside = ownership.objects().filter(|object| object.namespace == namespace);
            inside.map(|object| object.collection().to_string()).collect()
        };
        let mut content = Content::default();
        if collections.remove(&pods) {
            self.delete_collection(&pods, &mut content).await;
            if !content.is_empty() {
                content.has_pods = true;
                return content;
            }
        }
        // The inventory has no events.
        collections.insert(events);
        for collection in collections {
            self.delete_collection(&collection, &mut content).await;
        }
        content
    }

    async fn delete_collection(&self, collection: &str, content: &mut Content) {
        let options = json!({ "propagationPolicy": "Background" });
        let result = async {
            self.client.delete_with(collection, &options).await?;
            self.client.list(collection).await
        };
        match result.await {
            Ok(rest) => content.add(collection, accessors::items(&rest, "/items")),
            // The resource is no longer served.
            Err(error) if error.is_not_found() => {}
            Err(error) => content.errors.push(error.to_string()),
        }
    }
}
