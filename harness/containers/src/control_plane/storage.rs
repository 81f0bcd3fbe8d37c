//! A storage driver whose volumes exist only as objects, beside the real volume controllers.
//!
//! It does what the sidecars of a CSI driver do, and makes the class and the volumes that our own controllers make.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_env::Env;
use mini_apiserver::Version;
use mini_apiserver::rest_client::accessors::{self, text};
use mini_apiserver::rest_client::informer::{Informer, Store};
use mini_apiserver::rest_client::{Client, Error, Identity, ignore_not_found};
use serde_json::{Value, json};
use tokio::sync::Notify;
use tokio::time::sleep;

const PROVISIONER: &str = "mini-apiserver/simulated";
const PROVISIONED_BY: &str = "pv.kubernetes.io/provisioned-by";
/// The annotation with which the binder asks a driver for a volume.
const WANTED_FROM: &str = "volume.kubernetes.io/storage-provisioner";
const CLASSES: &str = "/apis/storage.k8s.io/v1/storageclasses";
const VOLUMES: &str = "/api/v1/persistentvolumes";
const RETRY: Duration = Duration::from_secs(1);

/// Creates the default StorageClass, and then serves claims until it is dropped.
pub async fn run(env: Env, server: SocketAddr) -> Result<(), String> {
    let user = Identity::User("system:volume-driver".to_owned());
    let client = Client::new(&env, "volume-driver", server, user).for_release(&env, Version::V1_35);
    let tasks = env.tasks();
    let class = json!({
        "metadata": {
            "name": "standard",
            "annotations": { "storageclass.kubernetes.io/is-default-class": "true" },
        },
        "provisioner": PROVISIONER, "allowVolumeExpansion": true,
    });
    while create(&client, CLASSES, &class).await.is_err() {
        sleep(RETRY).await;
    }
    let changed = Arc::new(Notify::new());
    let [claims, volumes] = ["/api/v1/persistentvolumeclaims", VOLUMES].map(|path| {
        let (informer, changed) = (Informer::start(&env, &tasks, &client, path), changed.clone());
        informer.subscribe(move |_| changed.notify_one());
        informer
    });
    loop {
        changed.notified().await;
        let mut has_failed = false;
        for claim in claims.store.all() {
            has_failed |= serve(&client, &claim, &volumes.store).await.is_err();
        }
        for volume in volumes.store.all().into_iter().filter(|it| is_abandoned(it)) {
            let path = format!("{VOLUMES}/{}", accessors::name(&volume));
            has_failed |= ignore_not_found(client.delete(&path).await).is_err();
        }
        if has_failed {
            sleep(RETRY).await;
            changed.notify_one();
        }
    }
}

async fn create(client: &Client, collection: &str, object: &Value) -> Result<(), Error> {
    match client.create(collection, object).await {
        Err(error) if !error.is_already_exists() => Err(error),
        _ => Ok(()),
    }
}

fn is_abandoned(volume: &Value) -> bool {
    volume["metadata"]["annotations"][PROVISIONED_BY] == PROVISIONER
        && volume["status"]["phase"] == "Released"
        && volume["spec"]["persistentVolumeReclaimPolicy"] == "Delete"
        && !accessors::is_terminating(volume)
}

/// Provisions or expands the volume of a claim.
async fn serve(client: &Client, claim: &Value, volumes: &Store) -> Result<(), Error> {
    if claim["metadata"]["annotations"][WANTED_FROM] != PROVISIONER
        || accessors::is_terminating(claim)
    {
        return Ok(());
    }
    let (name, spec) = (format!("pvc-{}", accessors::uid(claim)), &claim["spec"]);
    let size = json!({ "storage": spec["resources"]["requests"]["storage"] });
    if text(claim, "/spec/volumeName").is_empty() && volumes.get(&name).is_none() {
        let class = client.get(&format!("{CLASSES}/{}", text(spec, "/storageClassName"))).await?;
        let meta = &claim["metadata"];
        let volume = json!({
            "metadata": { "name": name, "annotations": { PROVISIONED_BY: PROVISIONER } },
            "spec": {
                "accessModes": spec["accessModes"],
                "capacity": size,
                "claimRef": {
                    "apiVersion": "v1", "kind": "PersistentVolumeClaim", "namespace": meta["namespace"],
                    "name": meta["name"], "uid": meta["uid"], "resourceVersion": meta["resourceVersion"],
                },
                "hostPath": { "path": format!("/var/lib/volumes/{name}"), "type": "DirectoryOrCreate" },
                "persistentVolumeReclaimPolicy": class["reclaimPolicy"],
                "storageClassName": spec["storageClassName"],
                "volumeMode": spec["volumeMode"],
            },
        });
        return create(client, VOLUMES, &volume).await;
    }
    if claim["status"]["phase"] == "Bound"
        && spec["volumeName"] == *name
        && claim["status"]["capacity"] != size
    {
        client
            .patch_merge(&format!("{VOLUMES}/{name}"), &json!({ "spec": { "capacity": size } }))
            .await?;
        let (namespace, name) = (accessors::namespace(claim), accessors::name(claim));
        let path = format!("/api/v1/namespaces/{namespace}/persistentvolumeclaims/{name}/status");
        client.patch_merge(&path, &json!({ "status": { "capacity": size } })).await?;
    }
    Ok(())
}
