//! The load balancer between users and the workers. It follows the Node objects.
//!
//! Nodes are excluded as by the service controller of `k8s.io/cloud-provider`. The balancer also avoids cordoned and
//! NotReady nodes while it has others, which stands for the deregistration that a provider does before maintenance.
//! The Node watch adds API traffic, so it starts only when something can change a node's standing.

use std::collections::BTreeMap;
use std::sync::{Arc, Once, OnceLock};
use std::time::Duration;

use harness_env::{Env, Lock};
use harness_http::balancer::{self, Backends, Standing};
use harness_sim::World;
use mini_apiserver::rest_client::Identity;
use mini_apiserver::rest_client::accessors::{self, items};
use mini_apiserver::rest_client::informer::{Change, Informer, Store};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use crate::base::topology::Topology;
use crate::services::simulated_images::Images;

const EXCLUDE_LABEL: &str = "node.kubernetes.io/exclude-from-external-load-balancers";
const DELETION_TAINT: &str = "ToBeDeletedByClusterAutoscaler";
/// The time of the two health checks that a returning node must pass.
const REGISTRATION: Duration = Duration::from_secs(10);
const DRAIN_POLL: Duration = Duration::from_secs(1);

pub(crate) struct EdgeBalancer {
    world: World,
    topology: Arc<Topology>,
    /// The workers, once for each entry service.
    backends: Vec<Backends>,
    nodes: Arc<Nodes>,
    watch: Once,
}

#[derive(Default)]
struct Nodes {
    /// Set once the watch has synced.
    store: OnceLock<Store>,
    /// When each node was last seen out of rotation.
    last_out: Lock<BTreeMap<String, Instant>>,
}

impl EdgeBalancer {
    pub fn start(world: World, topology: &Arc<Topology>, images: &Images) -> Arc<Self> {
        let (nodes, mut all) = (Arc::<Nodes>::default(), Vec::new());
        for (service, port) in images.entries() {
            let addresses = Vec::from_iter(topology.workers.iter().map(|it| it.host.port(port)));
            let workers =
                topology.workers.iter().map(|it| (it.host.name.clone(), images.routes(it)));
            let (workers, nodes) = (Vec::from_iter(workers), nodes.clone());
            let backends = Backends::new(&addresses).with_standing(move |n| {
                let (name, routes) = &workers[n];
                match (
                    nodes.standing(name),
                    routes.as_ref().and_then(|it| it.local_health(&service)),
                ) {
                    (standing @ Standing::Excluded, _) | (standing, None) => standing,
                    // Avoiding a cordoned node would take its pods out of service.
                    (_, Some(true)) => Standing::Preferred,
                    (_, Some(false)) => Standing::LastResort,
                }
            });
            all.push(backends.clone());
            world.start(&topology.edge_balancer.name, &format!("elb-{port}"), move |env| {
                balancer::serve(env, port, backends)
            });
        }
        let balancer = EdgeBalancer {
            world,
            topology: topology.clone(),
            backends: all,
            nodes,
            watch: Once::new(),
        };
        if images.mechanisms.node_changes {
            balancer.watch_nodes();
        }
        Arc::new(balancer)
    }

    /// Starts the Node watch, unless it runs.
    pub fn watch_nodes(&self) {
        if self.backends.is_empty() {
            return;
        }
        let (nodes, topology) = (self.nodes.clone(), self.topology.clone());
        self.watch.call_once(|| {
            let follow = move |env| nodes.follow(env, topology);
            self.world.start(&self.topology.office.name, "service-controller", follow);
        });
    }

    /// Waits until the cordoned worker `n` carries no connection, for at most `limit`.
    pub async fn drain(&self, n: usize, limit: Duration) {
        // The watch has to deliver the cordon first.
        sleep(DRAIN_POLL).await;
        let began = Instant::now();
        while began.elapsed() < limit && self.backends.iter().any(|it| it.is_in_use(n)) {
            sleep(DRAIN_POLL).await;
        }
    }
}

impl Nodes {
    async fn follow(self: Arc<Self>, env: Env, topology: Arc<Topology>) -> Result<(), String> {
        let user =
            Identity::User("system:serviceaccount:kube-system:service-controller".to_owned());
        let client = topology.api_endpoint().client(&env, "service-controller", user);
        let tasks = env.tasks();
        let informer = Informer::start_lean(&env, &tasks, &client, "/api/v1/nodes");
        let nodes = self.clone();
        informer.subscribe(move |change| {
            if let Change::Updated(old, _) = change
                && standing(old) != Standing::Preferred
            {
                nodes.last_out.lock().insert(accessors::name(old).to_owned(), Instant::now());
            }
        });
        informer.synced().await;
        self.store.get_or_init(|| informer.store.clone());
        std::future::pending().await
    }

    fn standing(&self, name: &str) -> Standing {
        let Some(store) = self.store.get() else { return Standing::Preferred };
        let is_returning =
            self.last_out.lock().get(name).is_some_and(|at| at.elapsed() < REGISTRATION);
        match store.get(name).map_or(Standing::Excluded, |node| standing(&node)) {
            Standing::Preferred if is_returning => Standing::LastResort,
            standing => standing,
        }
    }
}

fn standing(node: &Value) -> Standing {
    // Any value excludes the node, unless Go's `strconv.ParseBool` reads it as false.
    let label = node["metadata"]["labels"][EXCLUDE_LABEL].as_str();
    if label.is_some_and(|it| !["0", "f", "F", "false", "False", "FALSE"].contains(&it))
        || accessors::is_terminating(node)
        || items(node, "/spec/taints").iter().any(|it| it["key"] == DELETION_TAINT)
    {
        Standing::Excluded
    } else if node["spec"]["unschedulable"] == true || !accessors::is_ready(node) {
        Standing::LastResort
    } else {
        Standing::Preferred
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn node_object_decides_whether_a_node_gets_traffic() {
        let ready = |status| json!({ "conditions": [{ "type": "Ready", "status": status }] });
        let label = |value| json!({ "labels": { EXCLUDE_LABEL: value } });
        for (field, value, expected) in [
            ("metadata", label("true"), Standing::Excluded),
            ("metadata", label(""), Standing::Excluded),
            ("metadata", label("false"), Standing::Preferred),
            (
                "metadata",
                json!({ "deletionTimestamp": "2026-01-01T00:00:00Z" }),
                Standing::Excluded,
            ),
            ("spec", json!({ "taints": [{ "key": DELETION_TAINT }] }), Standing::Excluded),
            ("spec", json!({ "taints": [{ "key": "gpu" }] }), Standing::Preferred),
            ("spec", json!({ "unschedulable": true }), Standing::LastResort),
            ("status", ready("Unknown"), Standing::LastResort),
        ] {
            let mut node = json!({ "status": ready("True") });
            node[field] = value;
            assert_eq!(standing(&node), expected, "{node}");
        }
    }
}
