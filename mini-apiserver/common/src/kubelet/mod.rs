//! The kubelet: runs the pods that are bound to its node and reports their status.
//!
//! It starts and stops sandboxes through a [`Runtime`]. Containers keep running when the kubelet
//! dies or cannot reach an apiserver; a new kubelet adopts them. Starting a pod requires an
//! apiserver: the kubelet fetches each ConfigMap and Secret of the pod, before 1.24 always
//! including the token. A stuck etcd client in an apiserver affects the nodes through these
//! requests.
//!
//! In 1.35 ([`current`]) a pod has all its containers with their probes, and [`Rule`]s make them fail.
//! An [`engine`] runs those whose image has a program, and a [`model`] can give the others a behaviour.

mod addresses;
mod current;
pub mod engine;
mod log;
pub mod model;
mod node;
mod pleg;
mod pod;
mod pod_spec;
mod rules;
mod runtime;
mod secrets;
pub mod server;
mod status;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use harness_env::host::BoxFuture;
use harness_env::{Env, Lock, Tasks};
use harness_http::SharedConnection;
use serde_json::Value;
use tokio::sync::{mpsc, watch};

pub use rules::{InvalidRule, RULES_ANNOTATION, Rule, repository};
pub use runtime::{Port, Runtime, Sandbox};

use crate::controller::events::Recorder;
use crate::rest_client::informer::{Change, Informer};
use crate::rest_client::throttle::Throttle;
use crate::rest_client::{Client, Identity, accessors};
use crate::version::Version;

/// `--kube-api-qps` and `--kube-api-burst` of the kubelet of 1.7.
const RATE_OF_1_7: (f64, u32) = (5.0, 10);
/// The same since 1.27. Events have a second limit of this size.
const RATE: (f64, u32) = (50.0, 100);
/// The grace period of a sandbox without a pod: the default of pods.
const ORPHAN_GRACE: Duration = Duration::from_secs(30);

/// Settings of a kubelet.
#[derive(Clone)]
pub struct Config {
    /// The name of the node.
    pub node: String,
    /// The zone of the node; empty for none.
    pub zone: String,
    /// Additional labels of the node.
    pub labels: BTreeMap<String, String>,
    /// Additional fields of the node's status, such as its capacity; null for none.
    pub status: Value,
    /// Whether pods mount a Secret with the token of their service account, as before 1.24.
    pub has_token_secrets: bool,
    /// The address of the apiserver, or of a load balancer in front of several.
    pub server: SocketAddr,
    /// The addresses for pods. The least recently used one is assigned next.
    pub pod_ips: Vec<IpAddr>,
    /// The container runtime.
    pub runtime: Arc<dyn Runtime>,
}

/// `--kube-api-qps` and `--kube-api-burst`. Each must be positive, and defaults to the release's value.
///
/// Setting either also selects the real kubelet's accounting, which matters only near the limit: a status update
/// counts as two requests, and heartbeats are exempt since 1.8.
#[derive(Clone, Copy, Debug, Default)]
pub struct RateLimit {
    /// The requests per second; `None` for the release's default.
    pub qps: Option<f64>,
    /// The requests that need no delay after a pause; `None` for the release's default.
    pub burst: Option<u32>,
}

/// Why a kubelet stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Does not occur: a kubelet runs until it is killed.
    #[error("the kubelet stopped")]
    Stopped,
}

/// The state that the parts of a kubelet share.
struct Node {
    version: Version,
    env: Env,
    name: String,
    has_token_secrets: bool,
    client: Client,
    heartbeat_client: Client,
    /// The connection of both clients.
    connection: SharedConnection,
    runtime: Arc<dyn Runtime>,
    addresses: Arc<addresses::Addresses>,
    secrets: secrets::Secrets,
    pleg: pleg::Pleg,
    statuses: status::Statuses,
    throttle: Throttle,
    /// The rules for the containers of all pods.
    rules: Vec<Rule>,
    /// The images that this kubelet has pulled.
    images: Lock<BTreeSet<String>>,
    /// The resources that pods can use.
    allocatable: Value,
}

/// The last known state of a pod.
#[derive(Clone)]
struct PodState {
    pod: Arc<Value>,
    /// Whether the object has been deleted.
    gone: bool,
}

impl PodState {
    /// Whether the pod must stop.
    fn is_stopping(&self) -> bool {
        self.gone || accessors::is_terminating(&self.pod)
    }
}

/// Runs the kubelet of a release forever. Only 1.35 follows the rules for containers.
///
/// # Errors
/// None at present.
pub fn run(
    env: Env,
    config: Config,
    version: Version,
    rules: Vec<Rule>,
    limit: RateLimit,
) -> BoxFuture<'static, Result<(), Error>> {
    Box::pin(run_kubelet(env, config, version, rules, limit))
}

/// As [`run`], without rules.
///
/// # Errors
/// None at present.
pub fn run_limited(
    env: Env,
    config: Config,
    version: Version,
    limit: RateLimit,
) -> BoxFuture<'static, Result<(), Error>> {
    Box::pin(run_kubelet(env, config, version, Vec::new(), limit))
}

async fn run_kubelet(
    env: Env,
    config: Config,
    version: Version,
    rules: Vec<Rule>,
    limit: RateLimit,
) -> Result<(), Error> {
    let user = Identity::User(format!("system:node:{}", config.node));
    let name = format!("kubelet/{}", config.node);
    let connection = SharedConnection::new(&env, config.server);
    let (qps, burst) = if version >= Version::V1_35 { RATE } else { RATE_OF_1_7 };
    let has_custom_limit = limit.qps.is_some() || limit.burst.is_some();
    let unlimited = Client::new(&env, &name, config.server, user)
        .with_http2(connection.clone())
        .for_release(&env, version);
    let client = unlimited.with_rate_limit(limit.qps.unwrap_or(qps), limit.burst.unwrap_or(burst));
    let exempts_heartbeats = has_custom_limit && version >= Version::V1_8;
    let kubelet = Arc::new(Node {
        version,
        env: env.clone(),
        name: config.node.clone(),
        has_token_secrets: config.has_token_secrets,
        client: client.clone(),
        heartbeat_client: if exempts_heartbeats { unlimited } else { client.clone() },
        connection,
        addresses: addresses::Addresses::new(config.pod_ips.clone()),
        secrets: secrets::Secrets::new(client.clone()),
        pleg: pleg::Pleg::new(config.runtime.clone()),
        statuses: status::Statuses::new(version),
        runtime: config.runtime.clone(),
        throttle: Throttle::default(),
        rules,
        images: Lock::default(),
        allocatable: config.status["allocatable"].clone(),
    });
    let tasks = env.tasks();
    tasks.spawn(node::run(kubelet.clone(), config.clone()));
    tasks.spawn({
        let kubelet = kubelet.clone();
        async move { kubelet.pleg.run().await }
    });
    tasks.spawn({
        let kubelet = kubelet.clone();
        async move { kubelet.statuses.run(&kubelet.client, has_custom_limit).await }
    });
    if let Some(engine) = config.runtime.engine() {
        tasks.spawn(server::run(env.clone(), engine));
    }
    let (sender, changes) = mpsc::unbounded_channel();
    let on = move |change: &Change| {
        // The receiver lives as long as this kubelet.
        let _ = sender.send(change.clone());
    };
    let path = format!("/api/v1/pods?fieldSelector=spec.nodeName%3D{}", config.node);
    let start = if version >= Version::V1_35 { Informer::start_lean } else { Informer::start };
    let pods = start(&env, &tasks, &client, &path);
    pods.subscribe(on);
    pods.synced().await;
    stop_orphans(&kubelet, &tasks, &pods);
    follow(&kubelet, &tasks, changes).await;
    Err(Error::Stopped)
}

/// Stops sandboxes whose pod was deleted while no kubelet was running.
fn stop_orphans(kubelet: &Arc<Node>, tasks: &Tasks, pods: &Informer) {
    let known: BTreeSet<String> =
        pods.store.all().iter().map(|pod| accessors::uid(pod).to_string()).collect();
    for uid in kubelet.runtime.running().into_iter().filter(|uid| !known.contains(uid)) {
        let runtime = kubelet.runtime.clone();
        runtime.engine().inspect(|engine| engine.remove_pod(&uid));
        runtime.model().inspect(|model| model.remove_pod(&uid));
        tasks.spawn(async move { runtime.stop(&uid, ORPHAN_GRACE).await });
    }
}

/// Forwards changes to the tasks of the pods.
async fn follow(kubelet: &Arc<Node>, tasks: &Tasks, mut changes: mpsc::UnboundedReceiver<Change>) {
    let events = (kubelet.version >= Version::V1_35).then(|| {
        let client = kubelet.client.with_rate_limit(RATE.0, RATE.1);
        Recorder::start(&kubelet.env, tasks, client, "kubelet", &kubelet.name)
    });
    // A kubelet can stop between the last status of a pod and the removal of its object.
    let needs_removal = |pod: &Value| {
        let grace = accessors::number(pod, "/metadata/deletionGracePeriodSeconds");
        events.is_some() && grace.is_some_and(|grace| grace > 0)
    };
    let mut workers: BTreeMap<String, watch::Sender<PodState>> = BTreeMap::new();
    while let Some(change) = changes.recv().await {
        let pod = change.object().clone();
        let uid = accessors::uid(&pod).to_string();
        let gone = matches!(change, Change::Deleted(_));
        // The pod was deleted and created again with the same name between two lists.
        if let Change::Updated(old, _) = &change
            && accessors::uid(old) != uid
            && let Some(worker) = workers.remove(accessors::uid(old))
        {
            worker.send_replace(PodState { pod: old.clone(), gone: true });
        }
        if let Some(worker) = workers.get(&uid) {
            kubelet.statuses.reconcile(&pod);
            worker.send_replace(PodState { pod, gone });
        } else if !gone && (!accessors::is_finished(&pod) || needs_removal(&pod)) {
            let (sender, receiver) = watch::channel(PodState { pod, gone });
            workers.insert(uid.clone(), sender);
            match events.clone() {
                Some(events) => tasks.spawn(current::run(kubelet.clone(), events, receiver)),
                None => tasks.spawn(pod::run(kubelet.clone(), receiver)),
            }
        }
        if gone {
            workers.remove(&uid);
            kubelet.statuses.forget(&uid);
        }
    }
}
