//! Fetches the ConfigMaps and Secrets that a pod mounts, before 1.35.
//!
//! Follows the volume manager of 1.7. Each volume is set up independently and retried after 0.5 s,
//! doubled up to 2 min 2 s. A pod waits 2 min 3 s for all its volumes, logs a failure and waits
//! again; until then it stays `ContainerCreating`. A ConfigMap is read with a plain GET, which the
//! apiserver answers from etcd: the kubelet's cache of ConfigMaps came later (kubernetes#46470).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::Value;

use super::Node;
use super::pod_spec::{self, Mount, Source};
use super::secrets::Content;
use crate::rest_client::{Error, accessors};

/// `exponentialbackoff`: first and longest pause.
pub(super) const BACKOFF: Duration = Duration::from_millis(500);
pub(super) const BACKOFF_MAX: Duration = Duration::from_secs(122);
/// `podAttachAndMountTimeout`, and the pause of a pod's worker after an error (`backOffPeriod`).
const MOUNT_TIMEOUT: Duration = Duration::from_secs(123);
const MOUNT_PAUSE: Duration = Duration::from_secs(10);
/// The volumes of a running pod are fetched again after 60 to 90 s (`resyncInterval` with jitter
/// 0.5).
const REFRESH_PERIOD: std::ops::Range<Duration> = Duration::from_secs(60)..Duration::from_secs(90);

/// The most bytes in the files of a pod. One ConfigMap can be mounted thousands of times.
pub(super) const FILES_MAX: usize = 64 << 20;

/// Fetches all volumes of a pod, however long it takes, and returns its files.
pub(super) async fn mount_all(node: &Node, pod: &Value) -> BTreeMap<String, String> {
    let mounts = pod_spec::mounts(pod, node.has_token_secrets);
    for mount in mounts.iter().filter(|mount| mount.source == Source::Secret) {
        node.secrets.invalidate(accessors::namespace(pod), &mount.object);
    }
    let objects = distinct(&mounts);
    let fetched = join_all(objects.iter().map(|mount| fetch_with_retries(node, pod, mount)));
    let timeouts = async {
        loop {
            tokio::time::sleep(MOUNT_TIMEOUT).await;
            log_failure(node, pod, "timeout expired waiting for volumes to attach/mount");
            tokio::time::sleep(MOUNT_PAUSE).await;
        }
    };
    let contents: Vec<Content> = tokio::select! {
        biased;
        contents = fetched => contents,
        () = timeouts => Vec::new(),
    };
    let contents: BTreeMap<_, _> =
        objects.iter().map(|mount| (mount.source, &mount.object)).zip(&contents).collect();
    let filled = mounts.iter().map(|mount| (mount, &**contents[&(mount.source, &mount.object)]));
    let mut bytes = 0;
    if filled.clone().any(|(mount, content)| {
        bytes += mount.bytes(content);
        bytes > FILES_MAX
    }) {
        log_failure(node, pod, &format!("its volumes have more than {} MiB", FILES_MAX >> 20));
        return std::future::pending().await;
    }
    pod_spec::files(filled)
}

/// Returns the first mount of each object.
fn distinct(mounts: &[Mount]) -> Vec<&Mount> {
    let mut known = BTreeSet::new();
    mounts.iter().filter(|mount| known.insert((mount.source, &mount.object))).collect()
}

/// Fetches one volume and retries until it succeeds.
async fn fetch_with_retries(node: &Node, pod: &Value, mount: &Mount) -> Content {
    let mut pause = BACKOFF;
    loop {
        match fetch(node, accessors::namespace(pod), mount).await {
            Ok(content) => return content,
            Err(error) => {
                let volume = &mount.volume;
                log_failure(
                    node,
                    pod,
                    &format!("MountVolume.SetUp failed for volume {volume}: {error}"),
                );
            }
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(BACKOFF_MAX);
    }
}

async fn fetch(node: &Node, namespace: &str, mount: &Mount) -> Result<Content, Error> {
    let name = &mount.object;
    match mount.source {
        Source::Secret => node.secrets.get(namespace, name).await,
        Source::ConfigMap => {
            let path = format!("/api/v1/namespaces/{namespace}/configmaps/{name}");
            let object = node.client.get(&path).await?;
            Ok(Arc::new(accessors::map(&object, "/data")))
        }
    }
}

/// Fetches the volumes of a running pod periodically. The content is discarded: these requests
/// matter as load, because they are most of what kubelets send on an idle cluster.
pub(super) async fn refresh(node: &Node, pod: &Value) {
    let mounts = pod_spec::mounts(pod, node.has_token_secrets);
    let mut rng = node.env.rng(&format!("refresh {}", accessors::key(pod)));
    loop {
        tokio::time::sleep(rng.duration(REFRESH_PERIOD)).await;
        let fetches = distinct(&mounts)
            .into_iter()
            .map(|mount| fetch(node, accessors::namespace(pod), mount));
        for error in join_all(fetches).await.into_iter().filter_map(Result::err) {
            if let Some(times) = node.throttle.admit("refresh") {
                tracing::info!(
                    kind = "pod.refresh-failed", node = %node.name, pod = %accessors::key(pod), times,
                    %error, "cannot refresh the configuration of {}: {error}", accessors::key(pod)
                );
            }
        }
    }
}

pub(super) fn log_failure(node: &Node, pod: &Value, why: &str) {
    let pod = accessors::key(pod);
    if let Some(times) = node.throttle.admit("mount") {
        tracing::warn!(
            kind = "pod.mount-failed", node = %node.name, %pod, times, why,
            "{pod} cannot start: {why}"
        );
    } else {
        tracing::debug!(kind = "pod.mount-failed", %pod, why, "{pod} cannot start: {why}");
    }
}
