//! The containers of manifests on one worker. Each runs the program of a service, with the limits of its spec.
//!
//! Only the container that serves has the pod's address. A sidecar gets its share of each request, and both get their
//! probes, through a channel into their process; so these wait while it is paused or busy.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use apimachinery::quantity;
use harness_env::Lock;
use harness_env::host::BoxFuture;
use harness_scenario::Scenario;
use harness_scenario::manifests::{main_container, open_ports, settings_annotation};
use harness_scenario::outcome::event_kind::POD_PULL_FAILED;
use harness_scenario::platform::{Keys, Profile, Schema};
use harness_sim::World;
use mini_apiserver::current::autoscaler::Usage;
use mini_apiserver::kubelet::engine::Instance;
use mini_apiserver::kubelet::model::Model;
use mini_apiserver::rest_client::accessors::{self, items, text};
use serde_json::Value;

use super::modelled::{Run, Sidecars};
use super::real_pods::has_program;
use super::{StartedPod, StartedPods};
use crate::base::topology::Worker;
use crate::services::simulated_images::{Images, KEEPALIVE, is_built_in};

/// Returns the service of a container, and whether it is the one that serves.
pub fn service_of(scenario: &Scenario, pod: &Value, container: &str) -> (String, bool) {
    match main_container(pod, workload_of(pod))["name"] == container {
        true => (main_service(scenario, pod).to_owned(), true),
        false => (container.to_owned(), false),
    }
}

/// Returns the service of a pod's main container.
fn main_service<'a>(scenario: &'a Scenario, pod: &'a Value) -> &'a str {
    let workload = workload_of(pod);
    let mut known = scenario.manifests.workloads.iter();
    let known = known.find(|it| it.name == workload && it.namespace == accessors::namespace(pod));
    known.map_or(workload, |it| &it.service)
}

fn workload_of(pod: &Value) -> &str {
    let owner = accessors::controller(pod).map_or(accessors::name(pod), |it| text(it, "/name"));
    let hash = format!("-{}", text(pod, "/metadata/labels/pod-template-hash"));
    owner.trim_suffix(&hash)
}

/// Returns the CPU in thousandths of a core and the memory in bytes of `requests` or `limits`.
pub fn resources(container: &Value, kind: &str) -> [Option<u64>; 2] {
    [("cpu", 1_000_000), ("memory", 1_000_000_000)].map(|(name, nanos)| {
        let amount = quantity::amount(&container["resources"][kind][name]) / nanos;
        u64::try_from(amount).ok().filter(|amount| *amount > 0)
    })
}

pub struct NodeModel {
    pub world: World,
    pub worker: Worker,
    pub images: Arc<Images>,
    pub started: StartedPods,
    /// The pods by their uid.
    pub pods: Lock<BTreeMap<String, Pod>>,
}

#[derive(Default)]
pub struct Pod {
    /// The latest run of each container.
    runs: BTreeMap<String, Arc<Run>>,
    sidecars: Sidecars,
}

impl NodeModel {
    /// Returns what the containers of a pod have used since the last call.
    pub fn usage(&self, pod: &Value) -> Option<Usage> {
        let pods = self.pods.lock();
        let runs = pods.get(accessors::uid(pod))?.runs.iter();
        runs.map(|(name, run)| Some((name.clone(), run.usage()?))).collect()
    }

    /// Returns the keys of a container, and whether the scenario has given it any.
    fn profile(
        &self,
        service: &str,
        pod: &Value,
        container: &Value,
    ) -> Result<(Profile, bool), String> {
        let (scenario, annotation) = (&self.images.scenario, settings_annotation(service));
        let mut keys = scenario.platform.services.get(service).cloned().unwrap_or_default();
        let wrong = |why: String| format!("the annotation {annotation}: {why}");
        if let Some(own) = pod["metadata"]["annotations"][&annotation].as_str() {
            keys.extend(serde_json::from_str::<Keys>(own).map_err(|why| wrong(why.to_string()))?);
        }
        let mut profile = Profile::default();
        for (key, value) in &keys {
            profile
                .set(key, value)
                .map_err(|allowed| wrong(format!("`{key}`: expected {allowed}")))?;
        }
        [profile.cpu_request, profile.memory_request] = resources(container, "requests");
        [profile.cpu_limit, profile.memory_limit] = resources(container, "limits");
        Ok((profile, !keys.is_empty()))
    }

    async fn launch(
        self: Arc<Self>,
        pod: Arc<Value>,
        container: Value,
        ip: IpAddr,
    ) -> Result<Arc<dyn Instance>, String> {
        let (uid, name, host) =
            (accessors::uid(&pod), text(&container, "/name"), &self.worker.host);
        let (service, is_main) = service_of(&self.images.scenario, &pod, name);
        let (profile, has_keys) = self.profile(&service, &pod, &container)?;
        let address = if is_main { ip } else { host.ip };
        // A kubelet that was killed can have left a run at this address, or one of this container.
        let earlier: Vec<Arc<Run>> = {
            let pods = self.pods.lock();
            let all = pods.iter().flat_map(|(id, pod)| pod.runs.iter().map(move |it| (id, it)));
            let is_in_the_way = |run: &Run| address != host.ip && run.address == address;
            let all =
                all.filter(|(id, (own, run))| *id == uid && *own == name || is_in_the_way(run));
            all.map(|(_, (_, run))| run.clone()).collect()
        };
        earlier.iter().for_each(|run| self.world.kill(run.process()));
        let sidecars = self.pods.lock().entry(uid.to_owned()).or_default().sidecars.clone();
        let mut spec =
            self.images.spec(&self.worker, &service, profile, text(&container, "/image"));
        spec.pod_ip = Some(ip);
        spec.called_ports = spec.routes.as_ref().map_or_default(|routes| routes.called_ports(&pod));
        let port = spec
            .routes
            .as_ref()
            .map_or(Some(crate::base::topology::port::SERVICE), |it| it.port_at(&service, ip));
        let mut ports = open_ports(&pod, &container);
        if let Some(ports) = &mut ports {
            let hosts = self.images.scenario.manifests.hosts(&service);
            ports.extend(hosts.flat_map(|it| &it.assumed_ports));
        }
        if let Some(routes) = spec.routes.as_ref().filter(|_| is_main) {
            routes.set_ports(&service, ip, ports.clone());
        }
        let program = port.filter(|_| is_main).map(|port| {
            spec.sidecars = sidecars.clone();
            self.images.role(&self.worker, &service, port, accessors::namespace(&pod))
        });
        let process = match is_main {
            true => accessors::name(&pod).to_owned(),
            false => format!("{}/{name}", accessors::name(&pod)),
        };
        let config = self.images.service_config(&self.worker, &service, 0);
        let run =
            Run::start(self.world, (&host.name, &process, address), spec, config, program, ports);
        run.process().keepalive(self.images.apiserver, KEEPALIVE);
        if !is_main && has_keys {
            sidecars.add(name, &run);
        }
        let started = StartedPod {
            machine: host.name.clone(),
            pod: accessors::name(&pod).to_owned(),
            service,
            process: run.process().clone(),
        };
        self.started.lock().insert(process, started);
        self.pods
            .lock()
            .entry(uid.to_owned())
            .or_default()
            .runs
            .insert(name.to_owned(), run.clone());
        Ok(run)
    }
}

/// The model as its kubelet holds it.
pub struct SharedModel(pub Arc<NodeModel>);

impl Model for SharedModel {
    fn covers(&self, pod: &Value, container: &Value) -> bool {
        let (regular, init) = (items(pod, "/spec/containers"), items(pod, "/spec/initContainers"));
        let manifests = &self.0.images.scenario.manifests;
        let is_init = init.iter().any(|it| it["name"] == container["name"]);
        !is_built_in(text(pod, "/spec/containers/0/image"))
            && pod["spec"]["restartPolicy"] == "Always"
            && (!is_init || container["restartPolicy"] == "Always")
            && !regular.iter().chain(init).any(|it| has_program(manifests, it))
    }

    fn start(
        &self,
        pod: Arc<Value>,
        container: Value,
        ip: IpAddr,
    ) -> BoxFuture<'static, Result<Arc<dyn Instance>, String>> {
        Box::pin(self.0.clone().launch(pod, container, ip))
    }

    fn instance(&self, pod: &str, container: &str) -> Option<Arc<dyn Instance>> {
        Some(self.0.pods.lock().get(pod)?.runs.get(container)?.clone())
    }

    fn remove_pod(&self, pod: &str) {
        let removed = self.0.pods.lock().remove(pod);
        removed.iter().flat_map(|pod| pod.runs.values()).for_each(|run| run.kill());
    }

    fn attach(&self, claim: Value) -> BoxFuture<'static, ()> {
        let node = self.0.worker.host.name.clone();
        Box::pin(self.0.images.attachments.clone().wait(self.0.world, node, claim))
    }

    fn pull(&self, pod: &Value, container: &Value) -> Result<(), String> {
        let (image, policy) = (text(container, "/image"), text(container, "/imagePullPolicy"));
        let (images, worker) = (&self.0.images, &self.0.worker.host.name);
        if policy == "Never" || images.registry.pull(worker, image, policy == "Always") {
            return Ok(());
        }
        let service = main_service(&images.scenario, pod);
        tracing::info!(
            kind = POD_PULL_FAILED,
            service,
            "a pod of {service} cannot pull its image {image}"
        );
        Err(format!("failed to pull and unpack image {image:?}: the registry does not answer"))
    }
}
