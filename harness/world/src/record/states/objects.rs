//! The history of the objects of a run, as Kubernetes has stored them in etcd.
//!
//! A run only keeps the entries of the log. They are decoded when it has ended, and only if it has failures.

use std::collections::BTreeMap;

use anatomy_proto::etcdserverpb::InternalRaftRequest;
use anatomy_proto::etcdserverpb::request_op::Request;
use harness_scenario::Scenario;
use mini_apiserver::Version;
use mini_apiserver::objects::{Kind, codec};
use mini_apiserver::rest_client::accessors::{self, items, text};
use prost::Message;
use serde_json::Value;

const PREFIX: &[u8] = b"/registry/";
/// The first key of an entry lies within so many bytes.
const KEY_WITHIN: usize = 160;
/// The folders of etcd that are recorded, each with its resource.
const FOLDERS: [(&str, &str); 7] = [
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
    locate(entry).is_some_and(|(resource, key)| {
        resource != "endpoints" || !key.starts_with(b"kube-system/kube-")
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
        let mut conditions = items(pod, "/status/conditions").iter();
        let unplaced =
            conditions.find(|it| it["type"] == "PodScheduled" && it["status"] == "False");
        let idle =
            all().filter_map(|it| it["state"].get("waiting").or(it["state"].get("terminated")));
        let mut idle =
            idle.filter(|it| !["PodInitializing", "Completed"].contains(&text(it, "/reason")));
        let why = unplaced.or(idle.next()).unwrap_or(&Value::Null);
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
            reason: text(why, "/reason").to_owned(),
            message: text(why, "/message").to_owned(),
            exit: ended.map_or(String::new(), |it| format!("exit code {}", it["exitCode"])),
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

    /// Returns when it first had a property after a time.
    pub fn first(&self, after: f64, has: impl Fn(&PodState) -> bool) -> Option<f64> {
        self.states.iter().find(|state| state.at > after && has(state)).map(|state| state.at)
    }

    /// Returns when it last ceased to be an endpoint before a time.
    pub fn left(&self, time: f64) -> Option<&PodState> {
        let leaves =
            |two: &&[PodState]| two[1].at <= time && two[0].is_endpoint() && !two[1].is_endpoint();
        self.states.windows(2).rfind(leaves).map(|two| &two[1])
    }
}

/// The pods, and the changes of other objects by resource and key. A change of a status is none.
#[derive(Default)]
pub struct Objects {
    pub pods: Vec<Pod>,
    pub changes: BTreeMap<(&'static str, String), Vec<Revision>>,
}

impl Objects {
    /// Decodes the entries that have changed the store.
    pub fn decode(entries: &[(f64, bytes::Bytes)], scenario: &Scenario) -> Self {
        let (mut objects, mut living) = (Objects::default(), BTreeMap::new());
        for (at, entry) in entries {
            let txn = InternalRaftRequest::decode(&entry[..]).ok().and_then(|it| it.txn);
            for operation in txn.into_iter().flat_map(|txn| txn.success) {
                match operation.request {
                    Some(Request::RequestPut(put)) => {
                        objects.add(*at, &put.key, &put.value, (scenario, &mut living))
                    }
                    Some(Request::RequestDeleteRange(it)) => {
                        objects.add(*at, &it.key, &[], (scenario, &mut living))
                    }
                    _ => {}
                }
            }
        }
        objects
    }

    /// `living` has the place in `pods` of each pod that exists.
    fn add(
        &mut self,
        at: f64,
        key: &[u8],
        value: &[u8],
        (scenario, living): (&Scenario, &mut BTreeMap<String, usize>),
    ) {
        let Some((resource, key)) = locate(key) else { return };
        let key = String::from_utf8_lossy(key).into_owned();
        let legacy = || {
            let kind = Kind::of_resource(resource)?;
            Some(codec::read(kind, value).ok()?.to_value(kind.storage_version(), Version::V1_7))
        };
        let mut object = match value {
            [] => Value::Null,
            _ => match serde_json::from_slice(value).ok().or_else(legacy) {
                Some(object) => object,
                None => return,
            },
        };
        if resource != "pods" {
            if let Some(fields) = object.as_object_mut() {
                fields.retain(|name, _| name == "spec" || name == "subsets");
            }
            let all = self.changes.entry((resource, key)).or_default();
            if all.last().is_none_or(|last| last.object != object) {
                all.push(Revision { at, object });
            }
        } else if object.is_null() {
            let Some(pod) = living.remove(&key).map(|n| &mut self.pods[n]) else { return };
            let last = pod.states.last().cloned().unwrap_or_default();
            pod.states.push(PodState { at, is_deleted: true, is_ready: false, ..last });
        } else {
            let n = *living.entry(key.clone()).or_insert(self.pods.len());
            if n == self.pods.len() {
                self.pods.push(Pod {
                    key,
                    service: service_of(&object, scenario),
                    states: Vec::new(),
                });
            }
            self.pods[n].states.push(PodState::of(at, &object));
        }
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

fn service_of(pod: &Value, scenario: &Scenario) -> String {
    let owner = accessors::controller(pod).map_or(accessors::name(pod), |it| text(it, "/name"));
    let hash = format!("-{}", text(pod, "/metadata/labels/pod-template-hash"));
    let name = owner.strip_suffix(&hash).unwrap_or(owner);
    let mut known = scenario.manifests.workloads.iter();
    let known = known.find(|it| it.name == name && it.namespace == accessors::namespace(pod));
    let label = pod["metadata"]["labels"]["app"].as_str().filter(|_| !scenario.manifests.is_given);
    known.map(|it| &*it.service).or(label).unwrap_or(name).to_owned()
}
