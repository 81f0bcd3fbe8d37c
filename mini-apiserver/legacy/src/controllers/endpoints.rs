//! The endpoints controller: writes the addresses behind each Service.
//!
//! Follows `pkg/controller/endpoint/endpoints_controller.go`, 1.5 to 1.8. A Service without pods
//! has an Endpoints object with an empty list of subsets. Before 1.8, an absent list differs from
//! an empty one ([`super::subsets::equal`]).
//!
//! Up to 1.7, each sync reads the Endpoints object from the apiserver, and all Services sync every
//! 30 s. Later releases read the informer and resync every 12 to 24 hours (kubernetes#47731,
//! kubernetes#47788; not in 1.7).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use harness_env::Env;
use mini_apiserver_common::controller::queue::Queue;
use mini_apiserver_common::election;
use mini_apiserver_common::rest_client::informer::{Change, DEFAULT_RESYNC, Store};
use mini_apiserver_common::rest_client::throttle::Throttle;
use mini_apiserver_common::rest_client::{Client, Error, accessors};
use mini_apiserver_common::version::Version;
use serde_json::{Value, json};

use super::informers::Informers;
use super::subsets::{self, Subset};

const WORKERS: usize = 5;
/// `--concurrent-endpoint-syncs` is 5. `maxRetries`: a Service that has failed this often in a row
/// is skipped until it or one of its pods changes.
const RETRIES_MAX: u32 = 15;
/// `FullServiceResyncPeriod`, up to 1.7.
const RESYNC_1_7: Duration = Duration::from_secs(30);

struct Controller {
    client: Client,
    version: Version,
    services: Store,
    pods: Store,
    endpoints: Store,
    throttle: Throttle,
}

/// Runs the controller forever.
pub(super) async fn run((env, informers): (Env, Informers), client: Client, version: Version) {
    let tasks = env.tasks();
    let queue = Arc::new(Queue::default());
    let resync = if has_direct_reads(version) { RESYNC_1_7..RESYNC_1_7 } else { DEFAULT_RESYNC };
    let Informers { services, pods, endpoints, .. } = informers;
    services.subscribe_and_resync(&tasks, resync, {
        let queue = queue.clone();
        move |change| queue.add(&accessors::key(change.object()))
    });
    pods.subscribe({
        let (queue, services) = (queue.clone(), services.store.clone());
        move |change| add_services_of(change, &services, &queue)
    });
    services.synced().await;
    pods.synced().await;
    endpoints.synced().await;
    let controller = Arc::new(Controller {
        client: client.clone(),
        version,
        services: services.store,
        pods: pods.store,
        endpoints: endpoints.store,
        throttle: Throttle::default(),
    });
    for _ in 0..WORKERS {
        let (controller, queue) = (controller.clone(), queue.clone());
        tasks.spawn(async move {
            loop {
                let key = queue.next().await;
                let result = controller.sync(&key).await;
                controller.log_result(&key, &result, queue.failures(&key) >= RETRIES_MAX);
                queue.finish(&key, &result, RETRIES_MAX);
            }
        });
    }
    tasks.spawn(async move { check_leftovers(&client, &queue).await });
    std::future::pending().await
}

/// Whether the controller reads Endpoints from the apiserver and not from its informer.
fn has_direct_reads(version: Version) -> bool {
    version <= Version::V1_7
}

/// Queues the Services that select a changed pod before or after the change.
fn add_services_of(change: &Change, services: &Store, queue: &Queue) {
    let (old, new) = match change {
        Change::Updated(old, new)
            if accessors::resource_version(old) == accessors::resource_version(new) =>
        {
            return;
        }
        Change::Updated(old, new) => (old, new),
        Change::Added(pod) | Change::Deleted(pod) => (pod, pod),
    };
    let selecting = services.selecting(old).chain(services.selecting(new));
    let keys: BTreeSet<String> = selecting.map(|service| accessors::key(&service)).collect();
    keys.iter().for_each(|key| queue.add(key));
}

/// Queues all Endpoints once, to find those whose Service was deleted while no controller was
/// running (`checkLeftoverEndpoints`). Leader locks have no Service and are skipped.
async fn check_leftovers(client: &Client, queue: &Queue) {
    match client.list("/api/v1/endpoints").await {
        Ok(list) => {
            let left =
                accessors::items(&list, "/items").iter().filter(|item| !election::is_lock(item));
            left.for_each(|item| queue.add(&accessors::key(item)));
        }
        Err(error) => tracing::debug!(
            kind = "endpoints.leftovers-unknown", %error,
            "cannot list Endpoints of deleted Services: {error}"
        ),
    }
}

impl Controller {
    async fn sync(&self, key: &str) -> Result<(), Error> {
        let (namespace, name) = accessors::split(key);
        let collection = format!("/api/v1/namespaces/{namespace}/endpoints");
        let path = format!("{collection}/{name}");
        let Some(service) = self.services.get(key) else {
            return match self.client.delete(&path).await {
                Err(error) if !error.is_not_found() => Err(error),
                _ => Ok(()),
            };
        };
        let selector = accessors::map(&service, "/spec/selector");
        if selector.is_empty() {
            // Without a selector, the controller does not manage the Endpoints.
            return Ok(());
        }
        let pods = self.pods.with_labels(namespace, &selector);
        let computed = subsets::compute(&service, pods.iter().map(|pod| &**pod));
        let current = self.current(key, &path).await?;
        if current.as_ref().is_some_and(|current| self.is_current(current, &service, &computed)) {
            return Ok(());
        }
        let written = build_endpoints(current.as_ref(), &service, &computed);
        match current {
            Some(_) => self.client.update(&path, &written).await?,
            None => self.client.create(&collection, &written).await?,
        };
        let addresses: usize = computed.iter().map(|subset| subset.addresses.len()).sum();
        tracing::debug!(
            kind = "endpoints.updated", service = %key, addresses,
            "{key} has {addresses} ready addresses"
        );
        Ok(())
    }

    /// Returns the current Endpoints object. The controller-manager of 1.7 reads protobuf
    /// (`--kube-api-content-type`), which turns an empty list into an absent one, whatever the
    /// apiserver has converted. Services without pods are therefore written again at each sync
    /// (kubernetes#42798).
    async fn current(&self, key: &str, path: &str) -> Result<Option<Value>, Error> {
        if !has_direct_reads(self.version) {
            return Ok(self.endpoints.get(key).map(|object| (*object).clone()));
        }
        match self.client.get(path).await {
            Ok(mut object) => {
                if accessors::items(&object, "/subsets").is_empty() {
                    object["subsets"] = Value::Null;
                }
                Ok(Some(object))
            }
            Err(error) if error.is_not_found() => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn is_current(&self, current: &Value, service: &Value, computed: &[Subset]) -> bool {
        let nil_equals_empty = self.version >= Version::V1_8;
        subsets::equal(current.get("subsets"), computed, nil_equals_empty)
            && accessors::labels(current) == accessors::labels(service)
    }

    fn log_result(&self, key: &str, result: &Result<(), Error>, given_up: bool) {
        match result {
            Ok(()) => self.throttle.clear(key),
            Err(error) if error.is_conflict() || error.is_already_exists() => {}
            Err(error) => {
                if let Some(times) = self.throttle.admit(key) {
                    tracing::warn!(
                        kind = "endpoints.update-failed", service = %key, times, given_up, %error,
                        "cannot update the Endpoints of {key}: {error}"
                    );
                }
            }
        }
        if given_up && result.is_err() {
            tracing::warn!(
                kind = "endpoints.given-up", service = %key,
                "retries the Endpoints of {key} only after its next change"
            );
        }
    }
}

/// Returns the Endpoints object to write: `current` with the Service's labels and new subsets.
fn build_endpoints(current: Option<&Value>, service: &Value, computed: &[Subset]) -> Value {
    let mut object = current.cloned().unwrap_or_else(|| {
        json!({
            "metadata": { "namespace": accessors::namespace(service), "name": accessors::name(service) },
        })
    });
    object["apiVersion"] = "v1".into();
    object["kind"] = "Endpoints".into();
    object["metadata"]["labels"] = json!(accessors::labels(service));
    object["subsets"] = subsets::to_json(computed);
    object
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_endpoints_keep_the_resource_version_that_was_read() {
        let service = json!({"metadata": {"namespace": "n", "name": "s", "labels": {"app": "s"}}});
        let current = json!({"metadata": {"namespace": "n", "name": "s", "resourceVersion": "7"}});
        let written = build_endpoints(Some(&current), &service, &[]);
        assert_eq!(accessors::resource_version(&written), "7");
        assert_eq!(accessors::labels(&written)["app"], "s");
        assert_eq!(written["subsets"], json!([]), "an empty list, not null");
    }

    #[test]
    fn label_change_of_a_pod_queues_its_old_and_new_service() {
        let (services, queue) = (Store::default(), Queue::default());
        for app in ["a", "b", "c"] {
            services.apply(mini_apiserver_common::rest_client::reflector::Delta::Upsert(json!({
                "metadata": {"namespace": "n", "name": app},
                "spec": {"selector": {"app": app}},
            })));
        }
        let pod = |app: &str, version: &str| {
            Arc::new(json!({"metadata": {
                "namespace": "n", "name": "p", "labels": {"app": app}, "resourceVersion": version,
            }}))
        };
        add_services_of(&Change::Updated(pod("a", "1"), pod("b", "2")), &services, &queue);
        let next = || futures_util::FutureExt::now_or_never(queue.next());
        assert_eq!([next(), next(), next()], [Some("n/a".into()), Some("n/b".into()), None]);
    }
}
