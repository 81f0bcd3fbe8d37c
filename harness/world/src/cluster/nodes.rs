//! The workers, each with a kubelet and a container engine.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryFutureExt;
use harness_env::host::BoxFuture;
use harness_env::{Lock, Rng};
use harness_scenario::platform::Nodes;
use harness_sim::{Process, World};
use mini_apiserver::Version;
use mini_apiserver::current::autoscaler::Usage;
use mini_apiserver::kubelet::model::Model;
use mini_apiserver::kubelet::{self, Runtime, Sandbox, engine};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::base::topology::{Topology, Worker};
use crate::base::unit::{SupervisedMachine, Unit, program, until_stopped};
use crate::services::generated_objects::BANK;
use crate::services::network::kube_proxy::KUBE_PROXY;
use crate::services::pods::model::{NodeModel, SharedModel};
use crate::services::pods::registry::Registry;
use crate::services::pods::{StartedPod, StartedPods, template};
use crate::services::simulated_images::{Images, KEEPALIVE, is_built_in};

/// How long a container takes to start listening if its image is on the node. An estimate.
const CONTAINER_START: std::ops::Range<Duration> = Duration::from_secs(1)..Duration::from_secs(4);
/// How long the pod of a Job without a program runs.
const TASK_TIME: Duration = Duration::from_secs(1);

/// The workers, with the spare ones at the end.
pub(crate) struct Workers {
    pub machines: Vec<SupervisedMachine>,
    pub pods: StartedPods,
    pub registry: Registry,
    models: BTreeMap<String, Arc<NodeModel>>,
    /// The release with which each kubelet starts.
    versions: Vec<Arc<Lock<Version>>>,
    /// The number of those that belong to the cluster.
    joined: Lock<usize>,
}

/// Returns the capacity that a kubelet reports.
fn capacity(nodes: &Nodes, has_storage: bool) -> Value {
    let mut resources = template::resources(Some(nodes.cpu), Some(nodes.memory));
    resources.insert("pods".to_owned(), "110".into());
    resources.extend(
        has_storage
            .then(|| ("ephemeral-storage".to_owned(), nodes.ephemeral_storage.to_string().into())),
    );
    json!({ "capacity": resources, "allocatable": resources })
}

/// Returns a capacity into which every pod fits. The real scheduler places none on a node that reports no capacity.
fn ample_capacity() -> Value {
    let resources =
        json!({ "cpu": "100000", "memory": "1Pi", "ephemeral-storage": "1Pi", "pods": "1000" });
    json!({ "capacity": resources, "allocatable": resources })
}

impl Workers {
    pub fn start(
        world: World,
        topology: &Topology,
        images: &Arc<Images>,
        version: Version,
        programs: Option<&harness_containers::Runtime>,
        has_real_scheduler: bool,
        rate_limit: kubelet::RateLimit,
    ) -> Self {
        let mut workers = Workers {
            machines: Vec::new(),
            pods: Arc::default(),
            registry: images.registry.clone(),
            models: BTreeMap::new(),
            versions: Vec::new(),
            joined: Lock::default(),
        };
        for worker in &topology.workers {
            let installed = Arc::new(Lock::new(version));
            workers.versions.push(installed.clone());
            let model = Arc::new(NodeModel {
                world,
                worker: worker.clone(),
                images: images.clone(),
                started: workers.pods.clone(),
                pods: Lock::default(),
            });
            workers.models.insert(worker.host.name.clone(), model.clone());
            let engine = Arc::new(Engine {
                model: Arc::new(SharedModel(model)),
                programs: programs.map(|runtime| runtime.engine(&worker.host.name)),
                empty: Arc::default(),
                world,
                worker: worker.clone(),
                images: images.clone(),
                pods: Arc::default(),
                started: workers.pods.clone(),
                last: Lock::default(),
                pace: Lock::new(world.rng(&format!("engine/{}", worker.host.name))),
            });
            let mut config = kubelet::Config {
                node: worker.host.name.clone(),
                zone: worker.host.zone.clone(),
                labels: BTreeMap::new(),
                status: topology
                    .nodes
                    .as_ref()
                    .map(|it| capacity(it, images.mechanisms.ephemeral_storage))
                    .or(has_real_scheduler.then(ample_capacity))
                    .unwrap_or_default(),
                has_token_secrets: version < Version::V1_35,
                server: topology.api(),
                pod_ips: Vec::new(),
                runtime: engine.clone(),
            };
            if programs.is_some() {
                // The apiserver then passes `exec`, logs and forwarded ports on to the kubelet.
                config.status["nodeInfo"]["containerRuntimeVersion"] =
                    kubelet::server::RUNTIME.into();
                config.status["daemonEndpoints"]["kubeletEndpoint"]["Port"] =
                    kubelet::server::PORT.into();
            }
            let kubelet = program(move |env, _| {
                let config = kubelet::Config { pod_ips: engine.addresses(), ..config.clone() };
                kubelet::run_limited(env, config, *installed.lock(), rate_limit)
                    .map_err(|e| e.to_string())
            });
            let mut units = vec![Unit::new(world, &worker.host.name, "kubelet", kubelet)];
            units.extend(start_routing(world, worker, images));
            workers.machines.push(SupervisedMachine { host: worker.host.clone(), units });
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

    /// Returns what the metrics server would report for a pod.
    pub fn usage(&self, pod: &Value) -> Option<Usage> {
        self.models.get(pod["spec"]["nodeName"].as_str()?)?.usage(pod)
    }

    pub fn set_version(&self, n: usize, version: Version) {
        *self.versions[n].lock() = version;
    }
}

/// Opens the node ports of a worker without a mesh, and returns its kube-proxy.
fn start_routing(world: World, worker: &Worker, images: &Images) -> Option<Unit> {
    let (routes, name) = (images.routes(worker)?, &worker.host.name);
    let (own, entries, workload) = (routes.clone(), images.entries(), images.workload.clone());
    let ports = program(move |env, _| {
        own.clone().serve_node_ports(world, env, entries.clone(), workload.clone())
    });
    // They belong to the kernel, so they are no program that a fault can kill.
    Unit::new(world, name, "node-ports", ports).start();
    if routes.subscription().is_some() {
        let own = routes.clone();
        let follow = program(move |env, _| own.clone().follow_source(world, env));
        Unit::new(world, name, "routes", follow).start();
    }
    let follow = program(move |env, _| routes.clone().follow(world, env));
    Some(Unit::new(world, name, KUBE_PROXY, follow))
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
    /// The sandboxes of the pods of manifests, whose containers `model` or `programs` run.
    empty: Arc<Lock<BTreeMap<String, EmptySandbox>>>,
    model: Arc<dyn Model>,
    programs: Option<Arc<dyn engine::Engine>>,
}

struct EmptySandbox {
    /// The boot of the machine with which it ends.
    boot: u64,
    /// The end of a task.
    ends: Option<Instant>,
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
        if !is_built_in(&sandbox.image) {
            let empty = self.empty.clone();
            return Box::pin(async move {
                sleep(takes).await;
                let ends = sandbox.is_task.then(|| Instant::now() + TASK_TIME);
                empty.lock().insert(sandbox.uid, EmptySandbox { boot: world.boot(&machine), ends });
                Ok(())
            });
        }
        Box::pin(async move {
            let program = program?;
            sleep(takes).await;
            let (stop, stop_signal) = watch::channel(false);
            let run = |env| async move { until_stopped(stop_signal, program(env)).await };
            let process = world.start_at(&machine, &sandbox.name, sandbox.ip, run);
            process.keepalive(apiserver, KEEPALIVE);
            let image = sandbox.image.split(':').next().unwrap_or_default();
            let (pod, service) =
                (sandbox.name.clone(), image.strip_prefix(BANK).unwrap_or_default().to_owned());
            started.lock().insert(
                sandbox.name,
                StartedPod { machine, pod, service, process: process.clone() },
            );
            pods.lock().insert(sandbox.uid, Pod { process, stop });
            Ok(())
        })
    }

    fn stop(&self, uid: &str, grace: Duration) -> BoxFuture<'static, ()> {
        self.empty.lock().remove(uid);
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
        let mut running: Vec<String> = pods.iter().filter_map(alive).collect();
        let mut empty = self.empty.lock();
        empty.retain(|_, sandbox| {
            sandbox.boot == self.world.boot(&self.worker.host.name)
                && sandbox.ends.is_none_or(|end| end > Instant::now())
        });
        running.extend(empty.keys().cloned());
        running
    }

    fn engine(&self) -> Option<Arc<dyn engine::Engine>> {
        self.programs.clone()
    }

    fn model(&self) -> Option<Arc<dyn Model>> {
        Some(self.model.clone())
    }
}
