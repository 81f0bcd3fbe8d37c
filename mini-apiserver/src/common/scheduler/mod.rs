//! The scheduler: assigns pods to nodes.
//!
//! Several instances run and one leads. The leader processes pending pods one at a time in the
//! order of their events, selects a node ([`select_node`]) and sends the binding without waiting
//! for the response, as in 1.7 (`plugin/pkg/scheduler/scheduler.go`); from then on it assumes that
//! the pod is bound. A pod that fits no node, or whose binding failed, is retried after 1 s,
//! doubled up to a minute.

pub(crate) mod affinity;
mod select_node;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_env::host::BoxFuture;
use harness_env::{Env, Lock};
use serde_json::{Value, json};

pub use crate::common::controller::Error;
use crate::common::controller::queue::Queue;
use crate::common::election::{Elector, LeaderLock};
use crate::common::rest_client::informer::{Change, Informer};
use crate::common::rest_client::throttle::Throttle;
use crate::common::rest_client::{Client, Identity, accessors};

/// `--kube-api-qps` and `--kube-api-burst` of the scheduler of 1.7.
const QPS: f64 = 50.0;
const BURST: u32 = 100;
/// First and longest pause before a retry (`util.CreateDefaultPodBackoff`).
const BACKOFF: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(60);

/// Settings of a scheduler.
#[derive(Clone, Debug)]
pub struct Config {
    /// The address of the apiserver, or of a load balancer in front of several.
    pub server: SocketAddr,
    /// The kind of object that holds the leader lock.
    pub leader_lock: LeaderLock,
    /// The unique name of this instance in the election, for example `master-a`.
    pub identity: String,
}

/// Nodes of pods whose binding the informer does not show yet, by key of the pod.
type AssumedPods = Arc<Lock<BTreeMap<String, String>>>;

/// Runs a scheduler.
///
/// # Errors
/// [`Error::LeaseLost`] when it loses its lease.
pub fn run(env: Env, config: Config) -> BoxFuture<'static, Result<(), Error>> {
    Box::pin(run_scheduler(env, config))
}

async fn run_scheduler(env: Env, config: Config) -> Result<(), Error> {
    let client = |name: &str| {
        let user = Identity::User("system:kube-scheduler".to_string());
        Client::new(&env, &format!("kube-scheduler/{name}"), config.server, user)
            .with_rate_limit(QPS, BURST)
    };
    let elector = Elector::new(
        &env,
        client("leader-election"),
        config.leader_lock,
        "kube-scheduler",
        &config.identity,
    );
    Ok(elector.lead(schedule(env.clone(), client("scheduler"))).await?)
}

/// Runs a scheduler forever, without an election: there must be only one.
pub async fn run_alone(env: Env, client: Client) {
    schedule(env, client).await;
}

async fn schedule(env: Env, client: Client) {
    let tasks = env.tasks();
    let queue = Arc::new(Queue::default());
    let assumed = AssumedPods::default();
    let tries: Arc<Lock<BTreeMap<String, u32>>> = Arc::default();
    let pods = Informer::start(&env, &tasks, &client, "/api/v1/pods");
    pods.subscribe({
        let (queue, assumed, tries) = (queue.clone(), assumed.clone(), tries.clone());
        move |change: &Change| {
            let pod = change.object();
            let gone = matches!(change, Change::Deleted(_));
            if !gone && accessors::text(pod, "/spec/nodeName").is_empty() {
                // A waiting pod is retried after a failure, not after a change.
                if matches!(change, Change::Added(_)) {
                    queue.add(&accessors::key(pod));
                }
            } else {
                assumed.lock().remove(&accessors::key(pod));
                tries.lock().remove(&accessors::key(pod));
            }
        }
    });
    let nodes = Informer::start(&env, &tasks, &client, "/api/v1/nodes");
    pods.synced().await;
    nodes.synced().await;
    let mut rng = env.rng("place");
    let throttle = Arc::new(Throttle::default());
    loop {
        let key = queue.next().await;
        queue.done(&key);
        let Some(pod) = pods.store.get(&key) else { continue };
        let waiting = accessors::text(&pod, "/spec/nodeName").is_empty()
            && !accessors::is_terminating(&pod)
            && !assumed.lock().contains_key(&key);
        if !waiting {
            continue;
        }
        let pause = {
            let mut tries = tries.lock();
            let tries = tries.entry(key.clone()).or_default();
            *tries += 1;
            BACKOFF.saturating_mul(1 << (*tries - 1).min(10)).min(BACKOFF_MAX)
        };
        let chosen = {
            let assumed = assumed.lock();
            select_node::select_node(
                &pod,
                &pods.store.all(),
                &assumed,
                &nodes.store.all(),
                &mut rng,
            )
        };
        let Some(node) = chosen else {
            log_failure(&throttle, &key, "no node fits");
            queue.add_after(&key, pause);
            continue;
        };
        assumed.lock().insert(key.clone(), node.clone());
        let (client, queue, assumed) = (client.clone(), queue.clone(), assumed.clone());
        let throttle = throttle.clone();
        tasks.spawn(async move {
            let (path, binding) = binding(&pod, &node);
            if let Err(error) = client.create(&path, &binding).await {
                assumed.lock().remove(&key);
                if !error.is_not_found() {
                    log_failure(&throttle, &key, &error.to_string());
                    queue.add_after(&key, pause);
                }
            }
        });
    }
}

fn binding(pod: &Value, node: &str) -> (String, Value) {
    let (namespace, name) = (accessors::namespace(pod), accessors::name(pod));
    let binding = json!({
        "apiVersion": "v1",
        "kind": "Binding",
        "metadata": { "namespace": namespace, "name": name, "uid": accessors::uid(pod) },
        "target": { "apiVersion": "v1", "kind": "Node", "name": node },
    });
    (format!("/api/v1/namespaces/{namespace}/pods/{name}/binding"), binding)
}

fn log_failure(throttle: &Throttle, pod: &str, why: &str) {
    if let Some(times) = throttle.admit("schedule") {
        tracing::info!(
            kind = "pod.unschedulable", %pod, times, why,
            "cannot schedule {pod}: {why}"
        );
    }
}
