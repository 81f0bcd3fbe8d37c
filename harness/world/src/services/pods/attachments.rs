//! Attaches each single-writer volume to one worker at a time, as Kubernetes' attach-detach controller does
//! (`pkg/controller/volume/attachdetach`).
//!
//! The controller reads pods, claims, volumes and nodes from the API. The attachments are the cloud's state, which
//! the workers read directly, so there are no VolumeAttachment objects. The controller starts with the first pod
//! that mounts such a claim, and adds no traffic to other runs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Once};
use std::time::Duration;

use harness_env::Env;
use harness_scenario::Scenario;
use harness_scenario::manifests::volumes::{PROVISIONER, class_attaches, driver_attaches};
use harness_scenario::outcome::event_kind::POD_MOUNT_FAILED;
use harness_sim::World;
use mini_apiserver::common::controller::events::{Recorder, Subject};
use mini_apiserver::common::controller::{claims, pod_status};
use mini_apiserver::rest_client::Identity;
use mini_apiserver::rest_client::accessors::{self, items, text};
use mini_apiserver::rest_client::informer::{Informer, Store};
use serde_json::Value;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};

use crate::base::api_endpoint::ApiEndpoint;
use crate::base::topology::Topology;
use crate::base::wording::info_with_detail;

/// The reason of the Event of a pod whose volume is attached to another node.
pub const FAILED_ATTACH: &str = "FailedAttachVolume";
const CONTROLLER: &str = "attachdetach-controller";
const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";
/// `ReconcilerLoopPeriod` and `ReconcilerMaxWaitForUnmountDuration`.
const LOOP_PERIOD: Duration = Duration::from_millis(100);
const UNMOUNT_WAIT_MAX: Duration = Duration::from_mins(6);
/// `quarantineTime` in `pkg/controller/podgc`.
const QUARANTINE: Duration = Duration::from_secs(40);
/// The sources of a PersistentVolume that are disks, besides `csi`.
const DISKS: [&str; 8] = [
    "awsElasticBlockStore",
    "azureDisk",
    "cinder",
    "fc",
    "gcePersistentDisk",
    "iscsi",
    "portworxVolume",
    "vsphereVolume",
];

/// The attachments of a cluster.
pub struct Attachments {
    server: ApiEndpoint,
    /// The machine of the controller.
    machine: String,
    /// The scenario's CSIDrivers and StorageClasses.
    storage: Vec<Value>,
    started: Once,
    /// By the name of the PersistentVolume.
    volumes: watch::Sender<BTreeMap<String, Access>>,
}

/// Which nodes can mount a volume.
enum Access {
    AllNodes,
    Attached(Attachment),
}

struct Attachment {
    node: String,
    /// Whether the node's kubelet has mounted the volume.
    is_mounted: bool,
    /// Set while no pod on the node needs the volume.
    release: Option<Release>,
}

struct Release {
    since: Instant,
    /// The time of the node's last status report before that.
    last_report: Value,
}

impl Attachments {
    pub fn new(topology: &Topology, scenario: &Scenario) -> Arc<Self> {
        let mut storage = scenario.all_objects();
        storage.retain(|object| object["kind"] == "CSIDriver" || object["kind"] == "StorageClass");
        Arc::new(Attachments {
            server: topology.api_endpoint(),
            machine: topology.office.name.clone(),
            storage,
            started: Once::new(),
            volumes: watch::Sender::default(),
        })
    }

    /// Returns when a node can mount the volume of a bound claim.
    pub async fn wait(self: Arc<Self>, world: World, node: String, claim: Value) {
        if allows_many_nodes(items(&claim, "/status/accessModes")) {
            return;
        }
        self.started.call_once(|| {
            let attachments = self.clone();
            world.start(&self.machine, CONTROLLER, move |env| attachments.control(env));
        });
        let mut changes = self.volumes.subscribe();
        while !self.try_mount(text(&claim, "/spec/volumeName"), &node) {
            changes.changed().await.expect("`self` owns the sender");
        }
    }

    /// Returns when no volume is attached to a node.
    pub async fn detached_from(&self, node: &str) {
        let is_on_node = |access: &Access| matches!(access, Access::Attached(attachment) if attachment.node == node);
        let mut changes = self.volumes.subscribe();
        while changes.borrow_and_update().values().any(is_on_node) {
            changes.changed().await.expect("`self` owns the sender");
        }
    }

    fn try_mount(&self, volume: &str, node: &str) -> bool {
        let mut can_mount = false;
        self.volumes.send_if_modified(|volumes| {
            match volumes.get_mut(volume) {
                Some(Access::AllNodes) => can_mount = true,
                Some(Access::Attached(attachment)) if attachment.node == node => {
                    attachment.is_mounted = true;
                    can_mount = true;
                }
                _ => {}
            }
            false
        });
        can_mount
    }

    async fn control(self: Arc<Self>, env: Env) -> Result<(), String> {
        let user = Identity::User("system:kube-controller-manager".to_owned());
        let api = self.server.client(&env, CONTROLLER, user);
        let tasks = env.tasks();
        let changed = Arc::new(Notify::new());
        let informers = ["pods", "persistentvolumeclaims", "persistentvolumes", "nodes"]
            .map(|name| Informer::start_lean(&env, &tasks, &api, &format!("/api/v1/{name}")));
        for informer in &informers {
            informer.synced().await;
            let changed = changed.clone();
            informer.subscribe(move |_| changed.notify_one());
        }
        let [pods, claims, volumes, nodes] = informers.map(|informer| informer.store);
        let mut controller = Controller {
            pods,
            claims,
            volumes,
            nodes,
            events: Recorder::start(&env, &tasks, api, CONTROLLER, ""),
            reported: BTreeSet::new(),
        };
        loop {
            let mut deadline = None;
            self.volumes.send_modify(|volumes| {
                controller.reconcile(volumes, &self.storage);
                deadline = volumes.values().filter_map(Access::forced_detach).min();
            });
            sleep(LOOP_PERIOD).await;
            match deadline {
                Some(at) => drop(tokio::time::timeout_at(at, changed.notified()).await),
                None => changed.notified().await,
            }
        }
    }
}

impl Access {
    /// Returns when the wait for an unmount ends, if that is in the future.
    fn forced_detach(&self) -> Option<Instant> {
        let Access::Attached(attachment) = self else { return None };
        Some(attachment.release.as_ref()?.since + UNMOUNT_WAIT_MAX)
            .filter(|at| *at > Instant::now())
    }
}

impl Attachment {
    /// Notes that no pod on the node needs the volume, and returns whether it can be detached. `node` is null if
    /// the Node is deleted.
    fn try_release(&mut self, node: &Value) -> bool {
        let report = &pod_status::condition(&node["status"], "Ready")["lastHeartbeatTime"];
        // Kubernetes keeps the pods of a deleted Node, and so their claim on the volume, for the quarantine.
        let since = Instant::now() + if node.is_null() { QUARANTINE } else { Duration::ZERO };
        let release =
            self.release.get_or_insert_with(|| Release { since, last_report: report.clone() });
        // A kubelet lists its volumes in each status report, so the next report confirms the unmount.
        let is_unmounted =
            !self.is_mounted || (!report.is_null() && *report != release.last_report);
        is_unmounted
            || (!accessors::is_ready(node) && Instant::now() >= release.since + UNMOUNT_WAIT_MAX)
            || items(node, "/spec/taints").iter().any(|taint| taint["key"] == OUT_OF_SERVICE)
    }
}

struct Controller {
    pods: Store,
    claims: Store,
    volumes: Store,
    nodes: Store,
    events: Recorder,
    /// Each volume with the UID of a pod that has been told that it must wait.
    reported: BTreeSet<[String; 2]>,
}

impl Controller {
    /// Detaches volumes first, so that a pod on another node gets them in the same pass.
    fn reconcile(&mut self, volumes: &mut BTreeMap<String, Access>, storage: &[Value]) {
        let users = self.users();
        volumes.retain(|name, access| {
            let pods = users.get(name).map_or(&[][..], Vec::as_slice);
            let Access::Attached(attachment) = access else { return !pods.is_empty() };
            if pods.iter().any(|pod| node_of(pod) == attachment.node) {
                attachment.release = None;
                return true;
            }
            !attachment.try_release(&self.nodes.get(&attachment.node).unwrap_or_default())
        });
        for (name, pods) in &users {
            let Some(volume) = self.volumes.get(name) else { continue };
            let access = volumes.entry(name.clone()).or_insert_with(|| {
                if !is_exclusive(&volume, storage) {
                    return Access::AllNodes;
                }
                let node = node_of(&pods[0]).to_owned();
                Access::Attached(Attachment { node, is_mounted: false, release: None })
            });
            if let Access::Attached(attachment) = access {
                self.report_waiting(&volume, &attachment.node, pods);
            }
        }
    }

    /// Returns the pods that need each volume, the oldest first.
    fn users(&self) -> BTreeMap<String, Vec<Arc<Value>>> {
        let mut pods = self.pods.all();
        pods.retain(|pod| claims::of(pod).next().is_some() && needs_volumes(pod));
        pods.retain(|pod| self.nodes.get(node_of(pod)).is_some());
        pods.sort_by_cached_key(|pod| text(pod, "/metadata/creationTimestamp").to_owned());
        let mut users: BTreeMap<String, Vec<Arc<Value>>> = BTreeMap::new();
        for pod in &pods {
            for (name, _) in claims::of(pod) {
                let claim = self.claims.get(&accessors::join(accessors::namespace(pod), &name));
                if let Some(claim) = claim.filter(|claim| claims::is_bound(claim)) {
                    let volume = text(&claim, "/spec/volumeName").to_owned();
                    users.entry(volume).or_default().push(pod.clone());
                }
            }
        }
        users
    }

    /// Tells each pod on another node than `node` once why it waits.
    fn report_waiting(&mut self, volume: &Value, node: &str, pods: &[Arc<Value>]) {
        let name = accessors::name(volume);
        let claim = text(volume, "/spec/claimRef/name");
        let (holders, waiting): (Vec<_>, Vec<_>) =
            pods.iter().partition(|pod| node_of(pod) == node);
        for pod in waiting {
            if !self.reported.insert([name.to_owned(), accessors::uid(pod).to_owned()]) {
                continue;
            }
            let holders = Vec::from_iter(holders.iter().map(|pod| accessors::name(pod)));
            let why = if holders.is_empty() {
                "is already exclusively attached to one node and can't be attached to another"
                    .into()
            } else {
                format!("is already used by pod(s) {}", holders.join(", "))
            };
            let message = format!("Multi-Attach error for volume {name:?} Volume {why}");
            self.events.warn(&Subject::pod(pod), FAILED_ATTACH, &message);
            let pod = accessors::key(pod);
            info_with_detail!(
                format!("{pod} cannot start"),
                format!("Multi-Attach error: the volume of claim {claim} is attached to {node}"),
                kind = POD_MOUNT_FAILED,
                pod,
                attached_to = node
            );
        }
    }
}

fn node_of(pod: &Value) -> &str {
    text(pod, "/spec/nodeName")
}

fn allows_many_nodes(modes: &[Value]) -> bool {
    modes.iter().any(|mode| mode == "ReadWriteMany" || mode == "ReadOnlyMany")
}

/// Whether a PersistentVolume is a disk for one node.
fn is_exclusive(volume: &Value, storage: &[Value]) -> bool {
    let spec = &volume["spec"];
    let provisioner = &volume["metadata"]["annotations"]["pv.kubernetes.io/provisioned-by"];
    let is_disk = provisioner == PROVISIONER
        && class_attaches(storage, text(spec, "/storageClassName"))
        || spec["csi"]["driver"].as_str().is_some_and(|name| driver_attaches(storage, name))
        || DISKS.iter().any(|source| spec[source].is_object());
    is_disk && !allows_many_nodes(items(spec, "/accessModes"))
}

/// The opposite of `IsPodTerminated`. A deleted pod on a lost node keeps its volumes, because its last status
/// shows running containers.
fn needs_volumes(pod: &Value) -> bool {
    let lists = ["initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses"];
    let mut statuses = lists.iter().flat_map(|list| apimachinery::items(&pod["status"][list]));
    let is_running = statuses.any(|status| status["state"]["running"].is_object());
    !accessors::is_finished(pod) && (is_running || !accessors::is_terminating(pod))
}
