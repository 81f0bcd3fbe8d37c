//! What the cloud provider does with the workers: it recreates those that do not report, and adds some
//! for pods that do not fit. It knows both only from the API.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use harness_env::{Env, Task};
use harness_scenario::describe_duration;
use harness_scenario::manifests::server_containers;
use harness_scenario::outcome::event_kind::{NODE_ADDED, NODE_RECREATED};
use harness_scenario::platform::Nodes;
use harness_sim::World;
use mini_apiserver::common::controller::pod_status;
use mini_apiserver::current::autoscaler;
use mini_apiserver::rest_client::{Client, Error, Identity, accessors, ignore_not_found};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::nodes::Workers;
use crate::base::retry::{RETRY_LIMIT, retry};
use crate::base::topology::Topology;
use crate::services::pods::model::resources;

/// `--scan-interval` of the cluster-autoscaler. It is also the interval of the repair, and their timeout.
const SCAN: Duration = Duration::from_secs(10);

#[derive(Clone)]
struct Cloud {
    world: World,
    api: Client,
    workers: Arc<Workers>,
    nodes: Nodes,
}

/// Starts the repair and the autoscaler, as far as `nodes` has them.
pub(crate) fn start(world: World, topology: &Topology, workers: &Arc<Workers>, nodes: &Nodes) {
    let (server, workers, nodes) = (topology.api_endpoint(), workers.clone(), nodes.clone());
    world.start(&topology.office.name, "cloud", move |env| async move {
        let user = Identity::User("system:serviceaccount:kube-system:cloud".to_owned());
        let api = server.client(&env, "cloud", user).with_timeout(SCAN);
        let cloud = Cloud { world, api, workers, nodes };
        tokio::join!(cloud.repair(&env), cloud.scale_up());
        Ok(())
    });
}

/// Starts the horizontal pod autoscaler.
pub(crate) fn start_pod_autoscaler(world: World, topology: &Topology, workers: &Arc<Workers>) {
    let (server, workers) = (topology.api_endpoint(), workers.clone());
    world.start(&topology.office.name, "autoscaler", move |env| async move {
        let user = Identity::User("system:kube-controller-manager".to_owned());
        let api = server.client(&env, "horizontal-pod-autoscaler", user).with_timeout(SCAN);
        match autoscaler::run(env, api, |pod| workers.usage(pod)).await {}
    });
}

/// Returns the time of a node's last report, if it is ready.
pub(crate) fn heartbeat(node: &Value) -> Option<&str> {
    let ready =
        accessors::items(node, "/status/conditions").iter().find(|it| it["type"] == "Ready")?;
    ready["lastHeartbeatTime"].as_str().filter(|_| ready["status"] == "True")
}

/// Returns the path of the list of a node's pods.
pub(crate) fn pods_on(node: &str) -> String {
    format!("/api/v1/pods?fieldSelector=spec.nodeName%3D{node}")
}

impl Cloud {
    async fn repair(&self, env: &Env) {
        let Some(patience) = self.nodes.repair_after else { return };
        let (tasks, mut repairs) = (env.tasks(), Vec::<Task>::new());
        // The last report of each node, and the instant from which its silence counts.
        let mut reports: BTreeMap<String, (String, Instant)> = BTreeMap::new();
        loop {
            sleep(SCAN).await;
            // Without the API no node reports. GKE recreated such nodes at Jetstack.
            let list = self.api.list("/api/v1/nodes?resourceVersion=0").await.unwrap_or_default();
            let nodes = accessors::items(&list, "/items").iter();
            let latest: BTreeMap<_, _> =
                nodes.filter_map(|it| Some((accessors::name(it), heartbeat(it)?))).collect();
            repairs.retain(|repair| !repair.is_finished());
            for name in self.workers.names() {
                let (known, since) =
                    reports.entry(name.clone()).or_insert((String::new(), Instant::now()));
                if let Some(report) = latest.get(name.as_str()).filter(|report| **report != known) {
                    (*known, *since) = ((*report).to_owned(), Instant::now().max(*since));
                } else if since.elapsed() >= patience
                    && repairs.len() < self.nodes.repairs_at_once as usize
                {
                    let silence = describe_duration(since.elapsed().as_secs_f64());
                    tracing::info!(
                        kind = NODE_RECREATED,
                        node = name,
                        "{name} is recreated after {silence} without a report"
                    );
                    *since = Instant::now() + self.nodes.boot_time;
                    repairs.push(tasks.spawn_owned(self.clone().recreate(name)));
                }
            }
        }
    }

    async fn recreate(self, node: String) {
        self.world.power_off(&node);
        self.workers.registry.forget(&node);
        let forget = timeout(self.nodes.boot_time, retry(RETRY_LIMIT, || self.forget(&node)));
        // The machine is replaced even if the API refuses.
        let _ = tokio::join!(forget, sleep(self.nodes.boot_time));
        self.world.power_on(&node);
    }

    /// Deletes a Node and its pods.
    async fn forget(&self, node: &str) -> Result<(), Error> {
        ignore_not_found(self.api.delete(&format!("/api/v1/nodes/{node}")).await)?;
        let (pods, at_once) =
            (self.api.list(&pods_on(node)).await?, json!({ "gracePeriodSeconds": 0 }));
        for pod in accessors::items(&pods, "/items") {
            ignore_not_found(self.api.delete_with(&pod_status::path(pod), &at_once).await)?;
        }
        Ok(())
    }

    async fn scale_up(&self) {
        let mut spare = self.nodes.spare as usize;
        while spare > 0 {
            sleep(SCAN).await;
            let Ok(pending) = self.api.list(&pods_on("")).await else { continue };
            let needed = self.nodes_for(accessors::items(&pending, "/items")).min(spare);
            if needed > 0 {
                spare -= needed;
                sleep(self.nodes.boot_time).await;
                for node in (0..needed).map(|_| self.workers.add()) {
                    tracing::info!(kind = NODE_ADDED, node, "the autoscaler has added {node}");
                }
                // The scheduler needs time to use them.
                sleep(2 * SCAN).await;
            }
        }
    }

    /// Returns the number of empty nodes on which the unschedulable pods fit.
    fn nodes_for(&self, pods: &[Value]) -> usize {
        let is_waiting = |pod: &&Value| {
            accessors::items(pod, "/status/conditions")
                .iter()
                .any(|it| it["reason"] == "Unschedulable")
                && accessors::controller(pod).is_none_or(|owner| owner["kind"] != "DaemonSet")
                && accessors::text(pod, "/status/nominatedNodeName").is_empty()
        };
        let (empty, mut free) = ([self.nodes.cpu, self.nodes.memory], Vec::new());
        for pod in pods.iter().filter(is_waiting) {
            let requested = |n: usize| {
                server_containers(pod).filter_map(|it| resources(it, "requests")[n]).sum::<u64>()
            };
            let [cpu, memory] = [0, 1].map(requested);
            let with_pod =
                |node: [u64; 2]| Some([node[0].checked_sub(cpu)?, node[1].checked_sub(memory)?]);
            match free.iter_mut().find_map(|node| Some((with_pod(*node)?, node))) {
                Some((left, node)) => *node = left,
                None => free.extend(with_pod(empty)),
            }
        }
        free.len()
    }
}
