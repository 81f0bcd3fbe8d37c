//! The faults in which other clients change the program's objects, its pods or their nodes.

use std::sync::Arc;
use std::time::Duration;

use anatomy_proto::etcdserverpb::PutRequest;
use apimachinery::items;
use harness_env::{Env, Lock};
use harness_sim::World;
use mini_apiserver::rest_client::accessors::text;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::requests::{decode, object_of_request, resource_of, tested_finalizers};
use crate::operator::setup::api::Api;
use crate::operator::setup::webhooks::Relay;
use crate::operator::setup::workloads::surges;
use crate::operator::state::fields::CONTAINERS;
use crate::operator::state::mirror::Mirror;
use crate::operator::state::objects::Objects;
use crate::search::{Effect, Exchange, Fault, Injector};

/// The finalizer that another client holds during a conflict.
const FINALIZER: &str = "anatomy.dev/another-client";
/// How long that client waits for the operator's request before it removes its finalizer.
const CONFLICT_MAX: Duration = Duration::from_secs(2);
/// The aggregated API that [`Fault::BrokenGroup`] adds, and the time after which discovery has it.
pub(crate) const BROKEN_GROUP: &str = "broken.anatomy.dev";
const REGISTRATION: Duration = Duration::from_millis(50);
/// The number of seconds for which a fault waits for a running pod.
const POD_WAIT: u32 = 30;
/// The time for which a Deployment has a second replica.
const SURGE: Duration = Duration::from_secs(60);
/// The longest chain of owners between a pod and the object that the program has written.
const OWNERS_MAX: usize = 3;

/// The other clients of a cluster.
#[derive(Clone)]
pub(crate) struct OtherClients {
    pub world: World,
    pub api: Api,
    /// The process from which they reach etcd.
    pub env: Env,
    pub mirror: Arc<Lock<Mirror>>,
    /// `None` if the apiserver calls the webhooks of pods.
    pub webhooks: Option<Arc<Relay>>,
}

impl OtherClients {
    /// Does their part of a fault.
    pub async fn interfere(&self, exchange: Exchange<'_>) {
        let Exchange { fault, replica, head, body, answer, injector, effect } = exchange;
        let path = head.uri.path().trim_end_matches("/status").trim_end_matches("/scale");
        let Some((status, answer)) = answer else {
            match fault {
                Fault::Conflict => self.begin_conflict(path, &decode(body), injector).await,
                Fault::BrokenGroup if resource_of(path).0.is_empty() => {
                    effect.record(self.add_broken_group().await);
                }
                Fault::WebhookOutage => match &self.webhooks {
                    Some(relay) => relay.begin_outage(injector, effect.clone()),
                    None => injector.cut_off_pods(effect.clone()),
                },
                _ => {}
            }
            return;
        };
        if fault == Fault::Conflict {
            effect.record(matches!(status.as_u16(), 409 | 422));
            return self.end_conflict(path).await;
        }
        if fault == Fault::SecondReplica
            && let Some(container) = injector.replicas().container(replica)
        {
            return effect.record(self.surge(&container.pod(), injector).await.is_some());
        }
        if !fault.changes_objects() || !status.is_success() {
            return;
        }
        let written = decode(answer);
        let (collection, path) = match (head.method == http::Method::POST, path.rsplit_once('/')) {
            (false, Some((collection, _))) => (collection, path.to_owned()),
            _ => (path, format!("{path}/{}", text(&written, "/metadata/name"))),
        };
        // The program receives its answer afterwards, so it cannot remove the child in between.
        match fault {
            Fault::DeletedChild => effect.record(self.api.delete(&path).await.is_ok()),
            Fault::ChangedChild => {
                let Some(patch) = drift(&decode(body), &written) else { return };
                effect.record(self.api.patch(&path, &patch).await.is_ok());
            }
            Fault::ReplacedChild => {
                effect
                    .record(self.api.delete(&format!("{path}?gracePeriodSeconds=0")).await.is_ok());
                // Admission can write the creator into an object, so the program's account creates it if it may.
                // Both attempts fail while a finalizer keeps the old object.
                let copy = copy(written);
                if self.api.create_as(&head.headers, collection, &copy).await.is_err() {
                    let _ = self.api.create(collection, &copy).await;
                }
            }
            _ => self.world.spawn(self.clone().harm_pod(
                fault,
                written,
                injector.clone(),
                effect.clone(),
            )),
        }
    }

    /// Gives the Deployment of a pod one more replica for a minute, if its updates would do so.
    async fn surge(&self, pod: &Value, injector: &Injector) -> Option<()> {
        let namespace = text(pod, "/metadata/namespace");
        let owner = |object: &Value, resource: &str| {
            let name = text(object, "/metadata/ownerReferences/0/name");
            self.mirror.lock().objects.get(&format!("{resource}/{namespace}/{name}")).cloned()
        };
        let deployment = owner(&owner(pod, "replicasets")?, "deployments").filter(surges)?;
        let name = text(&deployment, "/metadata/name");
        let path = format!("/apis/apps/v1/namespaces/{namespace}/deployments/{name}/scale");
        let scale = move |api: Api, change: i64| {
            let path = path.clone();
            async move {
                let replicas = api.get(&path).await.ok()?["spec"]["replicas"].as_i64()?;
                api.patch(&path, &json!({ "spec": { "replicas": replicas + change } })).await.ok()
            }
        };
        scale(self.api.clone(), 1).await?;
        injector.extend(SURGE);
        let api = self.api.clone();
        self.world.spawn(async move {
            sleep(SURGE).await;
            scale(api, -1).await;
        });
        Some(())
    }

    /// Registers an aggregated API whose Service does not exist, as after the removal of a metrics server.
    async fn add_broken_group(&self) -> bool {
        let spec = json!({
            "group": BROKEN_GROUP, "version": "v1", "groupPriorityMinimum": 100, "versionPriority": 100,
            "service": { "namespace": "kube-system", "name": "broken" }, "insecureSkipTLSVerify": true,
        });
        let service = json!({ "metadata": { "name": format!("v1.{BROKEN_GROUP}") }, "spec": spec });
        let created =
            self.api.create("/apis/apiregistration.k8s.io/v1/apiservices", &service).await;
        sleep(REGISTRATION).await;
        created.is_ok()
    }

    /// Changes what a write depends on: the finalizers if it tests them, and otherwise only the version. For that it
    /// stores the object again as it is, because the program could copy any field that a request had changed.
    async fn begin_conflict(&self, path: &str, body: &Value, injector: &Injector) {
        if tested_finalizers(body).is_some()
            && let Ok(object) = self.api.get(path).await
        {
            let meta = &object["metadata"];
            let all: Value =
                items(&meta["finalizers"]).cloned().chain([FINALIZER.into()]).collect();
            let meta = json!({ "finalizers": all, "resourceVersion": meta["resourceVersion"] });
            self.world.spawn(self.clone().expire_conflict(path.to_owned()));
            let _ = self.api.patch(path, &json!({ "metadata": meta })).await;
            return;
        }
        let object = object_of_request(&http::Method::PUT, path, &Value::Null);
        let Some(key) = self.mirror.lock().stored_key(resource_of(path).0, &object) else { return };
        let request =
            PutRequest { key, ignore_value: true, ignore_lease: true, ..Default::default() };
        let _ = injector.cluster().etcd_client(&self.env, "another-client").put(request).await;
    }

    /// Ends a conflict whose request gets no response because another fault rejects or drops it.
    async fn expire_conflict(self, path: String) {
        let is_held = |it: &Value| items(&it["metadata"]["finalizers"]).any(|it| it == FINALIZER);
        sleep(CONFLICT_MAX).await;
        while self.mirror.lock().objects.iter().any(|(_, it)| is_held(it)) {
            self.end_conflict(&path).await;
            sleep(CONFLICT_MAX).await;
        }
    }

    async fn end_conflict(&self, path: &str) {
        while let Ok(object) = self.api.get(path).await
            && let Some(index) =
                items(&object["metadata"]["finalizers"]).position(|it| it == FINALIZER)
        {
            let place = format!("/metadata/finalizers/{index}");
            let patch = json!([{ "op": "test", "path": place, "value": FINALIZER }, { "op": "remove", "path": place }]);
            if self.api.patch(path, &patch).await.is_err() {
                sleep(Duration::from_secs(1)).await;
            }
        }
    }

    /// Waits until a pod of an object runs, and evicts it, crashes it, or switches its node off.
    async fn harm_pod(self, fault: Fault, owner: Value, injector: Arc<Injector>, effect: Effect) {
        for _ in 0..POD_WAIT {
            injector.extend(Duration::from_secs(1));
            sleep(Duration::from_secs(1)).await;
            let pod = running_pod(&self.mirror.lock().objects, &owner);
            let Some(pod) = pod else { continue };
            let (namespace, name) =
                (text(&pod, "/metadata/namespace"), text(&pod, "/metadata/name"));
            let path = format!("/api/v1/namespaces/{namespace}/pods/{name}");
            let has_effect = match fault {
                Fault::EvictedPod => {
                    let eviction = json!({ "apiVersion": "policy/v1", "kind": "Eviction", "metadata": { "name": name } });
                    self.api.create(&format!("{path}/eviction"), &eviction).await.is_ok()
                }
                Fault::CrashedPod => {
                    let patch = json!({ "metadata": { "annotations": { CONTAINERS: "exit=1 times=1 id=fault" } } });
                    self.api.patch(&path, &patch).await.is_ok()
                }
                Fault::LostNode => injector.lose_node(text(&pod, "/spec/nodeName")),
                _ => panic!("{} changes objects, but has no implementation", fault.name()),
            };
            return effect.record(has_effect);
        }
    }
}

/// Returns a running pod that is the object or belongs to it.
fn running_pod(objects: &Objects, owner: &Value) -> Option<Value> {
    let mut uids = vec![&owner["metadata"]["uid"]];
    let candidates: Vec<_> = ["deployments", "statefulsets", "daemonsets", "replicasets", "pods"]
        .into_iter()
        .flat_map(|it| objects.list(it))
        .collect();
    for _ in 0..OWNERS_MAX {
        let is_owned = |it: &&&Value| {
            items(&it["metadata"]["ownerReferences"]).any(|it| uids.contains(&&it["uid"]))
        };
        let owned: Vec<_> =
            candidates.iter().filter(is_owned).map(|it| &it["metadata"]["uid"]).collect();
        uids.extend(owned);
    }
    let is_running = |pod: &&Value| {
        pod["status"]["phase"] == "Running" && pod["metadata"]["deletionTimestamp"].is_null()
    };
    objects
        .list("pods")
        .filter(is_running)
        .find(|pod| uids.contains(&&pod["metadata"]["uid"]))
        .cloned()
}

/// Returns a patch that changes a field which the program has sent: the replicas, an entry, or a label.
fn drift(sent: &Value, written: &Value) -> Option<Value> {
    if let Some(replicas) = sent["spec"]["replicas"].as_u64() {
        return Some(json!({ "spec": { "replicas": replicas + 1 } }));
    }
    let first = |map: &Value| map.as_object()?.keys().next().cloned();
    // The new value is also valid base64 and a valid label.
    match first(&sent["data"]).filter(|_| written["immutable"] != true) {
        Some(key) => Some(json!({ "data": { key: "ZHJpZnRz" } })),
        None => first(&sent["metadata"]["labels"])
            .map(|key| json!({ "metadata": { "labels": { key: "drift" } } })),
    }
}

/// Returns an object as a backup restores it.
fn copy(mut object: Value) -> Value {
    if let Some(meta) = object["metadata"].as_object_mut() {
        for field in ["uid", "resourceVersion", "creationTimestamp", "generation"] {
            meta.remove(field);
        }
    }
    object.as_object_mut().map(|fields| fields.remove("status"));
    object
}
