//! The staff of a cluster with Kubernetes.
//!
//! Each of them is a process on the machine `office`, outside the cluster. The staff observe the
//! monitor, the apiservers and the admin pages of the proxies ([`observe`]). They act through the
//! apiserver ([`execute`]) or directly on masters and etcd machines, as over SSH ([`Machines`]).

mod apply;
mod change;
mod execute;
mod maintenance;
mod objects;
mod observe;
mod pods;
mod release;
mod restart_mesh;
mod workloads;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use harness_env::{Env, Lock};
use harness_sim::World;
use mini_apiserver::rest_client::{Client, Identity};
use serde_json::Value;

use super::faults::FaultInjector;
use super::runner;
use crate::base::topology::Topology;
use crate::cluster::control_plane::ControlPlane;
use crate::cluster::edge_balancer::EdgeBalancer;
use crate::cluster::etcd::Etcd;
use crate::cluster::nodes::Workers;
use crate::services::external_systems::ExternalSystems;
use crate::services::generated_objects::Application;
use crate::services::simulated_images::Images;
use harness_scenario::outcome::Evidence;
use harness_scenario::{Journey, RolloutMode, Scenario, Step, Symptom};

/// The timeout of a request of an engineer. An assumption: `kubectl` has none.
const KUBECTL_TIMEOUT: Duration = Duration::from_secs(75);

/// The machines that the staff can log in to.
pub struct Machines {
    /// The etcd cluster.
    pub etcd: Arc<Etcd>,
    /// The masters.
    pub control_plane: ControlPlane,
}

/// The state that the staff share.
#[derive(Clone)]
pub struct StaffContext {
    /// The simulated world.
    pub world: World,
    /// All machines and addresses.
    pub topology: Arc<Topology>,
    /// Direct access to machines.
    pub machines: Arc<Machines>,
    /// Injects the faults of the scenario.
    pub faults: FaultInjector,
    /// The group and version of Deployments and DaemonSets.
    pub workload_api: &'static str,
    /// The namespace of the simulated services.
    pub namespace: String,
    /// The address of the monitor.
    pub monitor: SocketAddr,
    /// The journeys with their objectives.
    pub journeys: Arc<[Journey]>,
    /// The number of members that the apiservers list.
    pub listed_members: usize,
    /// The services as they were first deployed.
    pub applications: Arc<Vec<Application>>,
    /// The services that exist, with their number of replicas if it is known.
    pub deployed: Arc<Lock<BTreeMap<String, Option<u32>>>>,
    /// What was last applied at each path. kubectl would keep that in an annotation.
    pub(crate) last_applied: Arc<Lock<BTreeMap<String, Value>>>,
    pub(crate) scenario: Arc<Scenario>,
    pub(crate) workers: Arc<Workers>,
    pub(crate) images: Arc<Images>,
    pub(crate) edge_balancer: Arc<EdgeBalancer>,
    pub(crate) external: ExternalSystems,
}

/// A member of the staff.
pub struct ClusterStaff {
    env: Env,
    context: StaffContext,
    api: Client,
    /// The client for a rule's watches, which outlive a `kubectl` command.
    watcher: Client,
    /// The number of the step that it executes.
    step: OnceLock<usize>,
}

impl ClusterStaff {
    /// An engineer with the user name `name`.
    pub fn new(env: Env, context: StaffContext, name: &str) -> Self {
        let user = Identity::User(name.to_owned());
        let api = Client::new(&env, "kubectl", context.topology.api(), user)
            .with_timeout(KUBECTL_TIMEOUT);
        let watcher = api.clone().for_release(&env, context.topology.release);
        ClusterStaff { env, context, api, watcher, step: OnceLock::new() }
    }

    /// Records that its step is about to change the object at a path.
    fn note_write(&self, path: &str, is_deletion: bool) {
        if path.starts_with("/api/v1/nodes/") {
            self.context.edge_balancer.watch_nodes();
        }
        self.step.get().inspect(|step| crate::record::telemetry::writes(**step, path, is_deletion));
    }

    /// Fetches a JSON page of a program in the cluster.
    async fn page(&self, at: SocketAddr, path: &str) -> Option<Value> {
        let user = Identity::User("on-call".to_owned());
        let client = Client::new(&self.env, "curl", at, user).with_timeout(Duration::from_secs(5));
        client.get(path).await.ok()
    }
}

impl runner::Staff for ClusterStaff {
    fn faults(&self) -> Option<&FaultInjector> {
        Some(&self.context.faults)
    }

    fn api(&self) -> Option<&Client> {
        Some(&self.watcher)
    }

    async fn observe(&self, symptom: Symptom) -> Vec<Evidence> {
        self.evidence_of(symptom).await
    }

    async fn execute(&self, step: &Step, mode: RolloutMode, because: &str) -> Result<(), String> {
        self.step.get_or_init(|| step.number);
        self.run_step(step, mode, because).await
    }
}

impl StaffContext {
    /// Deploys the services before the first act.
    pub async fn deploy_bank(&self, mesh_version: &str) -> Result<(), String> {
        let (context, mesh_version) = (self.clone(), mesh_version.to_owned());
        let builder = self.world.start(&self.topology.office.name, "founders", |env| async move {
            let staff = ClusterStaff::new(env, context, "founders");
            staff.deploy_services(&mesh_version).await
        });
        match builder.exited().await {
            harness_sim::Exit::Returned(result) => result,
            other => Err(format!("the cluster was not built: {other:?}")),
        }
    }
}
