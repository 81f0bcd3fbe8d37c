//! The history of the objects of a run, as Kubernetes has stored them in etcd.
//!
//! A run keeps only the log entries, which are decoded when it has ended.

use std::collections::BTreeMap;

use anatomy_proto::etcdserverpb::InternalRaftRequest;
use anatomy_proto::etcdserverpb::request_op::Request;
use harness_scenario::{Scenario, Settings, SystemKind};
use mini_apiserver::Version;
use mini_apiserver::objects::{Kind, codec};
use mini_apiserver::rest_client::accessors::{self, items, text};
use prost::Message;
use serde_json::{Value, json};

use super::facts::{OPEN, Period, spans};

/// The service of the mesh's proxies.
pub const MESH: &str = "linkerd";
/// The resource whose status reports each rescale.
pub const AUTOSCALERS: &str = "horizontalpodautoscalers";
/// The reason with which a controller reports a rejected pod.
const FAILED_CREATE: &str = "FailedCreate";
const PREFIX: &[u8] = b"/registry/";
/// The first key of an entry lies within so many bytes.
const KEY_WITHIN: usize = 160;
/// The folders of etcd that are recorded, each with its resource.
const FOLDERS: [(&str, &str); 10] = [
    ("horizontalpodautoscalers/", AUTOSCALERS),
    ("minions/", "nodes"),
    ("events/", "events"),
    ("pods/", "pods"),
    ("deployments/", "deployments"),
    ("daemonsets/", "daemonsets"),
    ("statefulsets/", "statefulsets"),
    ("services/specs/", "services"),
    ("services/endpoints/", "endpoints"),
    ("networkpolicies/", "networkpolicies"),
];

/// Returns the resource of the first key in some bytes, and the bytes after its folder.
fn locate(bytes: &[u8]) -> Option<(&'static str, &[u8])> {
    let start = bytes.windows(PREFIX.len()).take(KEY_WITHIN).position(|it| it == PREFIX)?;
    let rest = &bytes[start + PREFIX.len()..];
    FOLDERS.iter().find_map(|(folder, name)| Some((*name, rest.strip_prefix(folder.as_bytes())?)))
}

/// Whether an entry of etcd's log belongs to the history. The locks of leader elections do not.
pub fn is_recorded(entry: &[u8]) -> bool {
    locate(entry).is_some_and(|(resource, key)| match resource {
        "endpoints" => !key.starts_with(b"kube-system/kube-"),
        "events" => key.windows(FAILED_CREATE.len()).any(|it| it == FAILED_CREATE.as_bytes()),
        _ => true,
    })
}

/// A version of an object; null once it is deleted.
pub struct Revision {
    pub at: f64,
    pub object: Value,
}

/// A pod over its life.
pub struct Pod {
    /// `NAMESPACE/NAME`.
    pub key: String,
    pub service: String,
    /// Its labels and its node selector when it was created.
    pub labels: Value,
    pub node_selector: Value,
    /// The deleted pod of the same controller whose place it takes.
    pub replaces: Option<usize>,
    /// The first one is that of its creation.
    pub states: Vec<PodState>,
}

/// What `kubectl get pod` shows from a time on.
#[derive(Clone, Default, PartialEq)]
pub struct PodState {
    pub at: f64,
    pub node: String,
    pub ip: String,
    pub is_ready: bool,
    /// Whether it is terminating or gone.
    pub is_deleted: bool,
    pub is_finished: bool,
    /// The reason of its `DisruptionTarget` condition.
    pub disruption: String,
    /// The image of the container that waits.
    pub image: String,
    /// Why it has no node, or why a container does not run.
    pub reason: String,
    pub message: String,
    /// Why a container last ended.
    pub exit: String,
    pub restarts: u64,
}

impl PodState {
    fn of(at: f64, pod: &Value) -> Self {
        let all = || {
            items(pod, "/status/initContainerStatuses")
                .iter()
                .chain(items(pod, "/status/containerStatuses"))
        };
        let waits =
            |it: &&Value| !["", "PodInitializing"].contains(&text(it, "/state/waiting/reason"));
        let waiting = all().find(waits).unwrap_or(&Value::Null);
        let why = match condition(pod, "PodScheduled", "False") {
            Value::Null => &waiting["state"]["waiting"],
            unplaced => unplaced,
        };
        let ended = all().find_map(|it| {
            it["state"]
                .get("terminated")
                .filter(|it| it["exitCode"] != 0)
                .or(it["lastState"].get("terminated"))
        });
        PodState {
            at,
            node: text(pod, "/spec/nodeName").to_owned(),
            ip: text(pod, "/status/podIP").to_owned(),
            is_ready: accessors::is_ready(pod),
            is_deleted: accessors::is_terminating(pod),
            is_finished: accessors::is_finished(pod),
            disruption: text(condition(pod, "DisruptionTarget", "True"), "/reason").to_owned(),
            image: text(waiting, "/image").to_owned(),
            reason: text(why, "/reason").to_owned(),
            message: text(why, "/message").to_owned(),
            exit: ended.map_or_default(|it| format!("exit code {}", it["exitCode"])),
            restarts: all().filter_map(|it| it["restartCount"].as_u64()).sum(),
        }
    }

    /// Whether a Service sends it requests.
    pub fn is_endpoint(&self) -> bool {
        self.is_ready && !self.is_deleted
    }
}

impl Pod {
    pub fn name(&self) -> &str {
        accessors::split(&self.key).1
    }

    pub fn created(&self) -> f64 {
        self.states[0].at
    }

    /// Returns its state at a time; none before its creation.
    pub fn at(&self, time: f64) -> Option<&PodState> {
        self.states.iter().rfind(|state| state.at <= time)
    }

    /// Returns when it first had a property, or [`OPEN`].
    pub fn first(&self, has: impl Fn(&PodState) -> bool) -> f64 {
        self.states.iter().find(|it| has(it)).map_or(OPEN, |it| it.at)
    }

    pub fn deleted(&self) -> f64 {
        self.first(|it| it.is_deleted)
    }

    pub fn node(&self) -> &str {
        self.states.last().map_or("", |it| &it.node)
    }

    pub fn ready_periods(&self) -> impl Iterator<Item = Period> {
        spans(self.states.iter().map(|it| (it.at, it.is_endpoint().then_some(()))))
            .into_iter()
            .map(|it| it.1)
    }

    /// Returns when it last became ready before a time, or else its creation.
    pub fn ready_since(&self, time: f64) -> f64 {
        self.ready_periods().map(|it| it.0).filter(|at| *at < time).fold(self.created(), f64::max)
    }

    /// Returns whether an address of Endpoints refers to this pod.
    pub fn is_behind(&self, address: &Value) -> bool {
        address["targetRef"]["name"] == self.name()
            && self.states.iter().any(|it| address["ip"] == it.ip)
    }
}

/// Returns the ready addresses of Endpoints.
pub fn addresses(endpoints: &Value) -> impl Iterator<Item = &Value> {
    items(endpoints, "/subsets").iter().flat_map(|it| items(it, "/addresses"))
}

/// Returns an object's condition if it has this status, and otherwise null.
fn condition<'v>(object: &'v Value, kind: &str, status: &str) -> &'v Value {
    let mut all = items(object, "/status/conditions").iter();
    all.find(|it| it["type"] == kind && it["status"] == status).unwrap_or(&Value::Null)
}

/// A resource, and `NAMESPACE/NAME` or `NAME`.
type Key = (&'static str, String);

/// The pods, and the versions of other objects without their status.
#[derive(Default)]
pub struct Objects {
    pub pods: Vec<Pod>,
    pub by_service: BTreeMap<String, Vec<usize>>,
    /// For each workload, the error with which its pods are rejected from a time on.
    pub rejections: BTreeMap<Key, Vec<(f64, Option<String>)>>,
    changes: BTreeMap<Key, Vec<Revision>>,
    by_name: BTreeMap<String, Vec<usize>>,
    /// The pods that exist, by key.
    living: BTreeMap<String, usize>,
    /// The pods that no other pod has replaced, by the UID of their controller.
    unreplaced: BTreeMap<String, Vec<usize>>,
}

impl Objects {
    /// Decodes the entries that have changed the store.
    pub fn decode(
        entries: &[(f64, bytes::Bytes)],
        scenario: &Scenario,
        settings: &Settings,
    ) -> Self {
        let mut objects = Objects::default();
        for (at, entry) in entries {
            let txn = InternalRaftRequest::decode(&entry[..]).ok().and_then(|it| it.txn);
            for operation in txn.into_iter().flat_map(|txn| txn.success) {
                let (key, value) = match &operation.request {
                    Some(Request::RequestPut(it)) => (&it.key[..], &it.value[..]),
                    Some(Request::RequestDeleteRange(it)) => (&it.key[..], &[][..]),
                    _ => continue,
                };
                let Some((resource, key)) =
                    locate(key).filter(|_| scenario.world == SystemKind::Kubernetes)
                else {
                    continue;
                };
                let legacy = || {
                    let version =
                        scenario.version(settings, "kubernetes").parse::<Version>().ok()?;
                    let kind = Kind::of_resource(resource).filter(|_| version < Version::V1_35)?;
                    Some(
                        codec::read(kind, value)
                            .ok()?
                            .to_value(kind.storage_version(), Version::V1_7),
                    )
                };
                let object = match value {
                    [] => Some(Value::Null),
                    [b'{', ..] => serde_json::from_slice(value).ok(),
                    _ => legacy().or_else(|| apimachinery::protobuf::to_json(value).ok()),
                };
                if let Some(object) = object {
                    objects.add(
                        *at,
                        (resource, String::from_utf8_lossy(key).into_owned()),
                        object,
                        scenario,
                    );
                }
            }
        }
        objects
    }

    /// Adds a version of an object, which is null for a deletion.
    pub fn add(&mut self, at: f64, key: Key, mut object: Value, scenario: &Scenario) {
        let error = |report: &Value| {
            (report["reason"] == FAILED_CREATE).then(|| text(report, "/message").to_owned())
        };
        match key.0 {
            "pods" => return self.add_pod(at, key.1, &object, scenario),
            "events" => {
                let about = &object["involvedObject"];
                let resource = match text(about, "/kind") {
                    "StatefulSet" => "statefulsets",
                    "DaemonSet" => "daemonsets",
                    _ => return,
                };
                let key =
                    (resource, accessors::join(text(about, "/namespace"), text(about, "/name")));
                return self.rejections.entry(key).or_default().push((at, error(&object)));
            }
            "deployments" => {
                let error = error(condition(&object, "ReplicaFailure", "True"));
                self.rejections.entry(key.clone()).or_default().push((at, error));
            }
            // An Event can be stored after the pod that ends its rejection.
            "daemonsets" | "statefulsets" if has_all_pods(&object) => {
                self.rejections.entry(key.clone()).or_default().push((at, None));
            }
            AUTOSCALERS if !object.is_null() => {
                object = json!({
                    "target": object["spec"]["scaleTargetRef"],
                    "from": object["status"]["currentReplicas"],
                    "to": object["status"]["desiredReplicas"],
                    "scaled": object["status"]["lastScaleTime"],
                });
            }
            "nodes" if !object.is_null() => {
                object = json!({
                    "spec": { "unschedulable": object["spec"]["unschedulable"] == true },
                    "labels": object["metadata"]["labels"],
                    "lost": !condition(&object, "Ready", "Unknown").is_null(),
                });
            }
            _ => {}
        }
        if let Some(fields) = object.as_object_mut() {
            fields.retain(|name, _| name != "metadata" && name != "status");
        }
        let all = self.changes.entry(key).or_default();
        if all.last().is_none_or(|last| last.object != object) {
            all.push(Revision { at, object });
        }
    }

    fn add_pod(&mut self, at: f64, key: String, object: &Value, scenario: &Scenario) {
        if object.is_null() {
            let Some(pod) = self.living.remove(&key).map(|n| &mut self.pods[n]) else { return };
            let last = pod.states.last().cloned().unwrap_or_default();
            return pod.states.push(PodState { at, is_deleted: true, is_ready: false, ..last });
        }
        let n = *self.living.entry(key.clone()).or_insert(self.pods.len());
        if n == self.pods.len() {
            let service = service_of(object, scenario);
            let owner = format!("{service} {}", accessors::controller_uid(object));
            let siblings = self.unreplaced.entry(owner).or_default();
            let gone = (0..siblings.len()).map(|k| (k, self.pods[siblings[k]].deleted()));
            let last = gone.filter(|it| it.1 <= at).max_by(|one, other| one.1.total_cmp(&other.1));
            let replaces = last.map(|it| siblings.remove(it.0));
            siblings.push(n);
            self.by_service.entry(service.clone()).or_default().push(n);
            self.by_name.entry(accessors::split(&key).1.to_owned()).or_default().push(n);
            let labels = object["metadata"]["labels"].clone();
            let node_selector = object["spec"]["nodeSelector"].clone();
            self.pods.push(Pod {
                key,
                service,
                labels,
                node_selector,
                replaces,
                states: Vec::new(),
            });
        }
        self.pods[n].states.push(PodState::of(at, object));
    }

    /// Returns the pod of a process named `POD`, `POD/CONTAINER` or `NAMESPACE/POD/CONTAINER`.
    pub fn pod_of_process(&self, process: &str, time: f64) -> Option<usize> {
        // Probes and hooks have a suffix after a space.
        let mut parts = process.split('/').take(2).filter(|_| !process.contains(' '));
        let named = parts.find_map(|name| self.by_name.get(name))?;
        named.iter().copied().rfind(|n| self.pods[*n].created() <= time)
    }

    pub fn keys(&self, resource: &'static str) -> impl Iterator<Item = &str> {
        let from = self.changes.range((resource, String::new())..).map(|it| it.0);
        from.take_while(move |it| it.0 == resource).map(|it| &*it.1)
    }

    /// Returns the periods in which an object has a property.
    pub fn periods(
        &self,
        resource: &'static str,
        key: &str,
        has: impl Fn(&Value) -> bool,
    ) -> Vec<Period> {
        let versions = self.history(resource, key).iter();
        spans(versions.map(|it| (it.at, has(&it.object).then_some(()))))
            .into_iter()
            .map(|it| it.1)
            .collect()
    }

    /// Returns the versions of an object.
    pub fn history(&self, resource: &'static str, key: &str) -> &[Revision] {
        self.changes.get(&(resource, key.to_owned())).map_or(&[], Vec::as_slice)
    }

    /// Returns an object as it was at a time; none before its creation.
    pub fn at(&self, resource: &'static str, key: &str, time: f64) -> Option<&Revision> {
        self.history(resource, key).iter().rfind(|it| it.at <= time)
    }
}

/// Returns whether the status of a DaemonSet or StatefulSet counts every pod that it wants.
fn has_all_pods(workload: &Value) -> bool {
    let count = |path: &str| accessors::number(workload, path);
    let wanted = count("/status/desiredNumberScheduled").or(count("/spec/replicas"));
    wanted.is_some()
        && wanted == count("/status/currentNumberScheduled").or(count("/status/replicas"))
}

fn service_of(pod: &Value, scenario: &Scenario) -> String {
    let owner = accessors::controller(pod).map_or(accessors::name(pod), |it| text(it, "/name"));
    let hash = format!("-{}", text(pod, "/metadata/labels/pod-template-hash"));
    let name = owner.trim_suffix(&hash);
    let mut known = scenario.manifests.workloads.iter();
    let known = known.find(|it| it.name == name && it.namespace == accessors::namespace(pod));
    let label = pod["metadata"]["labels"]["app"].as_str().filter(|_| !scenario.manifests.is_given);
    let service = known.map(|it| &*it.service).or(label).unwrap_or(name);
    // An API journey numbers the workloads of its requests.
    let mut journeys = scenario.workload.journeys.iter().filter(|it| it.entry.is_api());
    let own = journeys.find(|it| service.starts_with(&format!("journey-{}-", it.name)));
    own.map_or(service.to_owned(), |it| format!("journey-{}", it.name))
}
