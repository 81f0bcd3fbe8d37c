//! The workers, each with a kubelet and a container engine.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_env::host::BoxFuture;
use harness_env::{Env, Lock, Rng};
use harness_scenario::platform::Nodes;
use harness_sim::{Process, World};
use mini_apiserver::Version;
use mini_apiserver::kubelet::{self, Runtime, Sandbox};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::images::{Images, KEEPALIVE};
use super::pods::template;
use super::topology::{Topology, Worker};
use super::unit::{Program, SupervisedMachine, Unit, stop_requested};

/// How long a container takes to start listening if its image is on the node. An estimate.
const CONTAINER_START: std::ops::Range<Duration> = Duration::from_secs(1)..Duration::from_secs(4);

/// Starts the kubelets. Pods are not units, so they survive the kill of a kubelet.
pub fn start(
    world: World,
    topology: &Topology,
    images: &Arc<Images>,
    version: Version,
) -> Vec<SupervisedMachine> {
    Workers::start(world, topology, images, version).machines
}

/// The last container of each pod that has run, by the name of the pod and of its process.
pub(crate) type StartedPods = Arc<Lock<BTreeMap<String, StartedPod>>>;

pub(crate) struct StartedPod {
    pub machine: String,
    /// The image without its tag.
    pub image: String,
    pub process: Process,
}

/// The workers, with the spare ones at the end.
pub(crate) struct Workers {
    pub machines: Vec<SupervisedMachine>,
    pub pods: StartedPods,
    /// The release with which each kubelet starts.
    versions: Vec<Arc<Lock<Version>>>,
    /// The number of those that belong to the cluster.
    joined: Lock<usize>,
}

/// Returns the capacity that a kubelet reports.
fn capacity(nodes: &Nodes) -> Value {
    let mut resources = template::resources(Some(nodes.cpu), Some(nodes.memory));
    resources.insert("pods".to_owned(), "110".into());
    json!({ "capacity": resources, "allocatable": resources })
}

impl Workers {
    pub fn start(
        world: World,
        topology: &Topology,
        images: &Arc<Images>,
        version: Version,
    ) -> Self {
        let mut workers = Workers {
            machines: Vec::new(),
            pods: Arc::default(),
            versions: Vec::new(),
            joined: Lock::default(),
        };
        for worker in &topology.workers {
            let installed = Arc::new(Lock::new(version));
            workers.versions.push(installed.clone());
            let engine = Arc::new(Engine {
                world,
                worker: worker.clone(),
                images: images.clone(),
                pods: Arc::default(),
                started: workers.pods.clone(),
                last: Lock::default(),
                pace: Lock::new(world.rng(&format!("engine/{}", worker.host.name))),
            });
            let config = kubelet::Config {
                node: worker.host.name.clone(),
                zone: worker.host.zone.clone(),
                labels: BTreeMap::new(),
                status: topology.nodes.as_ref().map_or(Value::Null, capacity),
                has_token_secrets: version < Version::V1_35,
                server: topology.api(),
                pod_ips: Vec::new(),
                runtime: engine.clone(),
            };
            let program: Program = Arc::new(move |env: Env, _| {
                let config = kubelet::Config { pod_ips: engine.addresses(), ..config.clone() };
                let version = *installed.lock();
                Box::pin(async move {
                    kubelet::run_release(env, config, version).await.map_err(|e| e.to_string())
                })
            });
            let unit = Unit::new(world, &worker.host.name, "kubelet", program);
            workers
                .machines
                .push(SupervisedMachine { host: worker.host.clone(), units: vec![unit] });
        }
        for _ in
            topology.nodes.as_ref().map_or(0, |nodes| nodes.spare as usize)..topology.workers.len()
        {
            workers.add();
        }
        workers
    }

    /// Starts the kubelet of the next spare worker, and returns its name.
    pub fn add(&self) -> String {
        let mut joined = self.joined.lock();
        let machine = &self.machines[*joined];
        *joined += 1;
        machine.units.iter().for_each(Unit::start);
        machine.host.name.clone()
    }

    /// Returns the workers that belong to the cluster.
    pub fn names(&self) -> Vec<String> {
        self.machines[..*self.joined.lock()].iter().map(|it| it.host.name.clone()).collect()
    }

    pub fn set_version(&self, n: usize, version: Version) {
        *self.versions[n].lock() = version;
    }
}

/// The container engine of a node. It survives the kubelet. A power loss ends all pods, and the
/// kubelet starts them again.
struct Engine {
    world: World,
    worker: Worker,
    images: Arc<Images>,
    pods: Arc<Lock<BTreeMap<String, Pod>>>,
    started: StartedPods,
    /// The last address that was assigned to a pod. `host-local` stores it on disk.
    last: Lock<Option<IpAddr>>,
    pace: Lock<Rng>,
}

impl Engine {
    /// The order in which a new kubelet assigns addresses: it continues after the last one.
    fn addresses(&self) -> Vec<IpAddr> {
        let mut all = self.worker.pod_ips.clone();
        let last = *self.last.lock();
        if let Some(at) = all.iter().position(|ip| Some(*ip) == last) {
            all.rotate_left(at + 1);
        }
        all
    }
}

struct Pod {
    process: Process,
    stop: watch::Sender<bool>,
}

impl Runtime for Engine {
    fn start(&self, sandbox: Sandbox) -> BoxFuture<'static, Result<(), String>> {
        let takes = self.pace.lock().duration(CONTAINER_START);
        let program = self.images.program(&sandbox, &self.worker);
        let (world, machine) = (self.world, self.worker.host.name.clone());
        let (pods, started, apiserver) =
            (self.pods.clone(), self.started.clone(), self.images.apiserver);
        if self.worker.pod_ips.contains(&sandbox.ip) {
            *self.last.lock() = Some(sandbox.ip);
        }
        Box::pin(async move {
            let program = program?;
            sleep(takes).await;
            let (stop, mut stop_signal) = watch::channel(false);
            let process = world.start_at(&machine, &sandbox.name, sandbox.ip, |env| async move {
                tokio::select! {
                    biased;
                    result = program(env) => result,
                    () = stop_requested(&mut stop_signal) => Ok(()),
                }
            });
            process.keepalive(apiserver, KEEPALIVE);
            let image = sandbox.image.split(':').next().unwrap_or_default().to_owned();
            started
                .lock()
                .insert(sandbox.name, StartedPod { machine, image, process: process.clone() });
            pods.lock().insert(sandbox.uid, Pod { process, stop });
            Ok(())
        })
    }

    fn stop(&self, uid: &str, grace: Duration) -> BoxFuture<'static, ()> {
        let pod = self.pods.lock().remove(uid);
        let world = self.world;
        Box::pin(async move {
            let Some(pod) = pod else { return };
            pod.stop.send_replace(true);
            if timeout(grace, pod.process.exited()).await.is_err() {
                world.kill(&pod.process);
            }
        })
    }

    fn running(&self) -> Vec<String> {
        let pods = self.pods.lock();
        let alive = |(uid, pod): (&String, &Pod)| pod.process.is_alive().then(|| uid.clone());
        pods.iter().filter_map(alive).collect()
    }
}
