//! Container images: the programs behind the image names in pod manifests.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_env::Env;
use harness_env::host::BoxFuture;
use mini_apiserver::kubelet::Sandbox;

use super::bank::service::{self, ServiceConfig};
use super::manifests::{Application, BANK, MESH};
use super::topology::{Topology, Worker, port};
use harness_scenario::Scenario;
use harness_scenario::Workload;

/// A program that can be started once.
pub type Start = Box<dyn FnOnce(Env) -> BoxFuture<'static, Result<(), String>> + Send>;

/// The files with the configuration and the token of the mesh's pods.
const MESH_CONFIG: &str = "/io.buoyant/linkerd/config/config.yaml";
const TOKEN: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";

/// The interval at which client-go probes idle connections (`KeepAlive` in its `transport/cache.go`).
/// linkerd reaches the apiservers through `kubectl proxy`.
pub const KEEPALIVE: Duration = Duration::from_secs(30);

/// The image registry.
pub struct Images {
    /// The address of the apiservers for pods.
    pub apiserver: SocketAddr,
    database: SocketAddr,
    applications: Arc<Vec<Application>>,
    workload: Arc<Workload>,
}

impl Images {
    /// The images of a scenario.
    pub fn new(
        topology: &Topology,
        scenario: &Scenario,
        applications: &Arc<Vec<Application>>,
    ) -> Self {
        Images {
            apiserver: topology.api(),
            database: topology.database.port(port::WEB),
            applications: applications.clone(),
            workload: Arc::new(scenario.workload.clone()),
        }
    }

    /// Returns the program of a sandbox on a node.
    ///
    /// # Errors
    /// The image does not exist, or a file that it needs is not mounted.
    pub fn program(&self, sandbox: &Sandbox, worker: &Worker) -> Result<Start, String> {
        let (name, _tag) = sandbox.image.split_once(':').unwrap_or((&sandbox.image, "latest"));
        if name == MESH {
            return self.mesh(sandbox);
        }
        let Some(service) = name.strip_prefix(BANK) else {
            return Err(format!("there is no image {}", sandbox.image));
        };
        let entry =
            self.applications.iter().find(|app| app.name == service).and_then(|app| app.entry);
        let config = ServiceConfig {
            name: service.to_owned(),
            port: entry.unwrap_or(port::SERVICE),
            proxy: worker.host.port(port::MESH),
            database: self.database,
            workload: self.workload.clone(),
        };
        Ok(Box::new(move |env| Box::pin(service::run(env, config))))
    }

    fn mesh(&self, sandbox: &Sandbox) -> Result<Start, String> {
        let text = sandbox.files.get(MESH_CONFIG);
        let text = text.ok_or_else(|| format!("{MESH_CONFIG} is not mounted"))?;
        let value = |key: &str| {
            let line = text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(": "));
            line.map(str::to_owned).ok_or_else(|| format!("{MESH_CONFIG} has no {key}"))
        };
        let version = value("version")?.parse().map_err(|e| format!("{e}"))?;
        let mut config = mini_mesh::Config::new(self.apiserver, version);
        config.namespace = value("namespace")?;
        config.port_name = value("port")?;
        config.token = sandbox.files.get(TOKEN).cloned();
        Ok(Box::new(move |env| {
            Box::pin(async move { mini_mesh::run(env, config).await.map_err(|e| e.to_string()) })
        }))
    }
}
