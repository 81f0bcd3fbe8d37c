//! Binds PersistentVolumeClaims to PersistentVolumes, and provisions volumes without storage.
//!
//! Follows the controllers of `pkg/controller/volume` and an external provisioner. [`binding`] decides.
//! The controller begins to work when the first claim or volume exists.

mod binding;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use harness_env::{Env, Tasks};
use serde_json::{Value, json};

use super::inventory::{Change, Inventory};
use crate::common::controller::queue::Queue;
use crate::common::rest_client::informer::Informer;
use crate::common::rest_client::throttle::Throttle;
use crate::common::rest_client::{Client, Error, accessors};

const CLAIM: &str = "PersistentVolumeClaim";
const CLAIMS: &str = "/api/v1/persistentvolumeclaims";
const VOLUMES: &str = "/api/v1/persistentvolumes";
const CLASSES: &str = "/apis/storage.k8s.io/v1/storageclasses";

/// The pause before the default StorageClass is created again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The finalizer of a claim that pods may use.
const CLAIM_PROTECTION: &str = "kubernetes.io/pvc-protection";
/// The finalizer of a volume that may be bound.
const VOLUME_PROTECTION: &str = "kubernetes.io/pv-protection";

struct Controller {
    client: Client,
    claims: Informer,
    volumes: Informer,
    classes: Informer,
    /// `namespace/name` of claims and `name` of volumes.
    queue: Arc<Queue>,
}

/// Starts the controller on `tasks`.
pub fn start(env: &Env, tasks: &Tasks, client: &Client, inventory: &Arc<Inventory>) {
    let queue = Arc::new(Queue::default());
    // A claim can be deleted when no pod uses it any more.
    let (released, mut terminating) = (queue.clone(), BTreeSet::new());
    inventory.subscribe(move |change| match change {
        Change::Changed(claim) if claim.is("v1", CLAIM) && claim.is_terminating => {
            terminating.insert((claim.namespace.clone(), claim.name.clone()));
        }
        Change::Gone(claim) if claim.is("v1", CLAIM) => {
            terminating.remove(&(claim.namespace.clone(), claim.name.clone()));
        }
        Change::Gone(pod) if pod.is("v1", "Pod") => {
            for (namespace, name) in terminating.iter().filter(|key| key.0 == pod.namespace) {
                released.add(&accessors::join(namespace, name));
            }
        }
        _ => {}
    });
    let (claim, volume) = (inventory.first("v1", CLAIM), inventory.first("v1", "PersistentVolume"));
    let (env, client) = (env.clone(), client.clone());
    tasks.spawn(async move {
        tokio::select! {
            biased;
            () = claim => {}
            () = volume => {}
        }
        let tasks = env.tasks();
        let follow = |path: &str| Informer::start(&env, &tasks, &client, path);
        let (claims, volumes, classes) = (follow(CLAIMS), follow(VOLUMES), follow(CLASSES));
        Controller { client: client.clone(), claims, volumes, classes, queue }.run().await;
    });
}

impl Controller {
    async fn run(&self) {
        for informer in [&self.claims, &self.volumes, &self.classes] {
            informer.synced().await;
        }
        let queue = self.queue.clone();
        self.claims.subscribe(move |change| {
            let claim = change.object();
            queue.add(&accessors::key(claim));
            let volume = accessors::text(claim, "/spec/volumeName");
            if !volume.is_empty() {
                queue.add(volume);
            }
        });
        let (queue, claims) = (self.queue.clone(), self.claims.store.clone());
        let add_unbound = move || {
            for claim in claims.all() {
                if accessors::text(&claim, "/status/phase") != "Bound" {
                    queue.add(&accessors::key(&claim));
                }
            }
        };
        let (queue, add) = (self.queue.clone(), add_unbound.clone());
        self.volumes.subscribe(move |change| {
            queue.add(accessors::name(change.object()));
            add();
        });
        self.classes.subscribe(move |_| add_unbound());
        let throttle = Throttle::default();
        loop {
            let key = self.queue.next().await;
            let result = match accessors::split(&key) {
                ("", name) => self.sync_volume(name).await,
                _ => self.sync_claim(&key).await,
            };
            if let Err(error) = &result
                && !error.is_conflict()
                && let Some(times) = throttle.admit(&key)
            {
                tracing::info!(
                    kind = "volume.sync-failed", %key, times, %error,
                    "cannot bind or release {key}: {error}"
                );
            }
            self.queue.finish(&key, &result, u32::MAX);
        }
    }

    async fn sync_claim(&self, key: &str) -> Result<(), Error> {
        let Some(claim) = self.claims.store.get(key) else { return Ok(()) };
        let (namespace, name) = accessors::split(key);
        let path = format!("/api/v1/namespaces/{namespace}/persistentvolumeclaims/{name}");
        if accessors::is_terminating(&claim) {
            let is_used = async || {
                let pods =
                    self.client.list(&format!("/api/v1/namespaces/{namespace}/pods")).await?;
                let pods = accessors::items(&pods, "/items").iter();
                Ok::<bool, Error>(pods.into_iter().any(|pod| binding::uses_claim(pod, name)))
            };
            if has_finalizer(&claim, CLAIM_PROTECTION) && !is_used().await? {
                self.remove_finalizer(&path, &claim, CLAIM_PROTECTION).await?;
            }
            return Ok(());
        }
        if accessors::text(&claim, "/status/phase") == "Bound" {
            return Ok(());
        }
        let volume = match binding::choose(&claim, &self.volumes.store.all()) {
            Some(volume) => volume,
            None => {
                let class = accessors::text(&claim, "/spec/storageClassName");
                let class = self.classes.store.get(class);
                let Some(volume) = class.and_then(|class| binding::provision(&claim, &class))
                else {
                    return Ok(());
                };
                match self.client.create(VOLUMES, &volume).await {
                    Ok(volume) => Arc::new(volume),
                    // The informer lags behind: its next change adds the claim again.
                    Err(error) if error.is_already_exists() => return Ok(()),
                    Err(error) => return Err(error),
                }
            }
        };
        self.bind(&path, &claim, &volume).await
    }

    /// Binds a claim and a volume. Each step can be repeated.
    async fn bind(&self, claim_path: &str, claim: &Value, volume: &Value) -> Result<(), Error> {
        let (name, path) =
            (accessors::name(volume), format!("{VOLUMES}/{}", accessors::name(volume)));
        if accessors::text(volume, "/spec/claimRef/uid") != accessors::uid(claim) {
            let reference = binding::reference(claim);
            let metadata = json!({ "resourceVersion": accessors::resource_version(volume) });
            let patch = json!({ "metadata": metadata, "spec": { "claimRef": reference } });
            self.client.patch_merge(&path, &patch).await?;
        }
        let bound = json!({ "status": { "phase": "Bound" } });
        self.client.patch_merge(&format!("{path}/status"), &bound).await?;
        if accessors::text(claim, "/spec/volumeName").is_empty() {
            let annotations = json!({
                "pv.kubernetes.io/bind-completed": "yes",
                "pv.kubernetes.io/bound-by-controller": "yes",
            });
            let metadata = json!({ "annotations": annotations, "uid": accessors::uid(claim) });
            let patch = json!({ "metadata": metadata, "spec": { "volumeName": name } });
            self.client.patch_merge(claim_path, &patch).await?;
        }
        let status = json!({
            "phase": "Bound",
            "accessModes": volume["spec"]["accessModes"],
            "capacity": volume["spec"]["capacity"],
        });
        let path = format!("{claim_path}/status");
        self.client.patch_merge(&path, &json!({ "status": status })).await?;
        Ok(())
    }

    async fn sync_volume(&self, name: &str) -> Result<(), Error> {
        let Some(volume) = self.volumes.store.get(name) else { return Ok(()) };
        let path = format!("{VOLUMES}/{name}");
        let reference = &volume["spec"]["claimRef"];
        let key = accessors::join(
            accessors::text(reference, "/namespace"),
            accessors::text(reference, "/name"),
        );
        let claim = self.claims.store.get(&key);
        let phase = binding::phase(&volume, claim.as_deref());
        if accessors::is_terminating(&volume) {
            if phase != "Bound" && has_finalizer(&volume, VOLUME_PROTECTION) {
                self.remove_finalizer(&path, &volume, VOLUME_PROTECTION).await?;
            }
            return Ok(());
        }
        if accessors::text(&volume, "/status/phase") != phase {
            let patch = json!({ "status": { "phase": phase } });
            self.client.patch_merge(&format!("{path}/status"), &patch).await?;
        }
        if phase == "Released" && binding::is_reclaimed(&volume) {
            let options = json!({ "preconditions": { "uid": accessors::uid(&volume) } });
            self.client.delete_with(&path, &options).await?;
        }
        Ok(())
    }

    async fn remove_finalizer(&self, path: &str, object: &Value, name: &str) -> Result<(), Error> {
        let finalizers = accessors::items(object, "/metadata/finalizers").iter();
        let kept: Vec<&Value> = finalizers.filter(|finalizer| **finalizer != name).collect();
        let version = accessors::resource_version(object);
        let metadata = json!({ "resourceVersion": version, "finalizers": kept });
        self.client.patch_merge(path, &json!({ "metadata": metadata })).await?;
        Ok(())
    }
}

fn has_finalizer(object: &Value, name: &str) -> bool {
    accessors::items(object, "/metadata/finalizers").iter().any(|finalizer| finalizer == name)
}

/// Creates the default StorageClass unless the cluster has one of that name.
pub async fn create_default_class(client: &Client) {
    let (class, throttle) = (binding::default_class(), Throttle::default());
    loop {
        match client.create(CLASSES, &class).await {
            Err(error) if !error.is_already_exists() => {
                if let Some(times) = throttle.admit("") {
                    tracing::info!(
                        kind = "volume.no-default-class", times, %error,
                        "cannot create the default StorageClass: {error}"
                    );
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            _ => return,
        }
    }
}
