//! Container images: the programs behind the image names in pod manifests.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use futures_util::future::try_join;
use harness_env::Env;
use harness_env::host::BoxFuture;
use mini_apiserver::Version;
use mini_apiserver::kubelet::Sandbox;

use super::generated_objects::{Application, BANK, MESH};
use super::network::directory::Directory;
use super::network::routes::Routes;
use super::network::streams::serve_routes;
use super::pods::api_use::Api;
use super::pods::attachments::Attachments;
use super::pods::container::{self, Container, Spec};
use super::pods::mechanisms::Mechanisms;
use super::pods::memory::NodeMemory;
use super::pods::modelled::Sidecars;
use super::pods::registry::Registry;
use super::pods::webhook::Webhooks;
use super::pods::{dns, template};
use super::service::{self, ServiceConfig};
use crate::base::api_endpoint::ApiEndpoint;
use crate::base::topology::{Topology, Worker, port};
use crate::services::pods::start::Needs;
use harness_scenario::platform::{Profile, Role};
use harness_scenario::{Scenario, Workload};

/// A program that can be started once.
pub type Start = Box<dyn FnOnce(Env) -> BoxFuture<'static, Result<(), String>> + Send>;

/// The program in a container.
pub(crate) type RoleProgram =
    Box<dyn FnOnce(Arc<Container>) -> BoxFuture<'static, Result<(), String>> + Send>;

/// Whether an image is that of the mesh or of a service without a manifest.
pub(crate) fn is_built_in(image: &str) -> bool {
    image.starts_with(BANK) || image.split(':').next() == Some(MESH)
}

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
    release: Version,
    database: SocketAddr,
    applications: Arc<Vec<Application>>,
    pub(crate) workload: Arc<Workload>,
    pub(crate) scenario: Scenario,
    pub(crate) mechanisms: Mechanisms,
    pub(crate) registry: Registry,
    pub(crate) attachments: Arc<Attachments>,
    pub(crate) webhooks: Option<Webhooks>,
    /// What the workers know, if the cluster has no mesh.
    pub(crate) directory: Option<Arc<Directory>>,
    /// What the containers of each worker share.
    specs: BTreeMap<String, Spec>,
    /// Whether the first pods have started.
    pub(crate) is_installed: Arc<AtomicBool>,
}

impl Images {
    /// The images of a scenario.
    pub fn new(
        topology: &Topology,
        scenario: &Scenario,
        applications: &Arc<Vec<Application>>,
    ) -> Self {
        let dns = scenario.platform.with_role(Role::Dns).next().map(str::to_owned);
        let mechanisms = Mechanisms::of(scenario);
        let directory =
            (!scenario.has_mesh()).then(|| Directory::of(scenario, topology, mechanisms));
        let (shared, is_installed) = (Arc::new(scenario.clone()), Arc::<AtomicBool>::default());
        let (workload, database) =
            (Arc::new(scenario.workload.clone()), topology.database.port(port::WEB));
        let spec = |worker: &Worker| {
            let needs = Needs {
                scenario: shared.clone(),
                server: ApiEndpoint { address: topology.api(), release: topology.release },
                config: ServiceConfig {
                    name: String::new(),
                    port: 0,
                    proxy: worker.host.port(port::MESH),
                    database,
                    workload: workload.clone(),
                },
                is_installed: is_installed.clone(),
            };
            let memory = NodeMemory::new(topology.nodes.as_ref().map(|nodes| nodes.memory));
            (
                worker.host.name.clone(),
                Spec {
                    dns: dns.clone(),
                    cores: topology.worker_cores(),
                    memory,
                    routes: directory.clone().map(|it| Routes::new(it, &worker.host)),
                    needs: Some(Arc::new(needs)),
                    ..Spec::default()
                },
            )
        };
        Images {
            webhooks: Webhooks::of(scenario),
            specs: topology.workers.iter().map(spec).collect(),
            directory,
            mechanisms,
            scenario: scenario.clone(),
            registry: Registry::default(),
            attachments: Attachments::new(topology, scenario),
            apiserver: topology.api(),
            release: topology.release,
            database,
            applications: applications.clone(),
            workload,
            is_installed,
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
        let has_mesh = self.scenario.has_mesh();
        let own = self.applications.iter().find(|app| app.name == service && has_mesh);
        let port = own.and_then(|app| app.entry).unwrap_or(port::SERVICE);
        let spec = self.spec(worker, service, template::profile(sandbox), &sandbox.image);
        if let Some(routes) = &spec.routes {
            routes.add_occupant(service, sandbox.ip, Some([port.into()].into()));
        }
        let program = self.role(worker, service, port, &sandbox.namespace);
        Ok(Box::new(move |env| Box::pin(container::run(env, spec, program))))
    }

    pub(crate) fn spec(
        &self,
        worker: &Worker,
        service: &str,
        profile: Profile,
        image: &str,
    ) -> Spec {
        let shared = self.specs.get(&worker.host.name).cloned().unwrap_or_default();
        Spec {
            service: service.to_owned(),
            profile,
            image: image.to_owned(),
            sidecars: Sidecars::default(),
            ..shared
        }
    }

    pub(crate) fn service_config(
        &self,
        worker: &Worker,
        service: &str,
        port: u16,
    ) -> ServiceConfig {
        ServiceConfig {
            name: service.to_owned(),
            port,
            proxy: worker.host.port(port::MESH),
            database: self.database,
            workload: self.workload.clone(),
        }
    }

    /// Returns the program that the role of a container selects.
    pub(crate) fn role(
        &self,
        worker: &Worker,
        service: &str,
        port: u16,
        namespace: &str,
    ) -> RoleProgram {
        let config = self.service_config(worker, service, port);
        let server = ApiEndpoint { address: self.apiserver, release: self.release };
        let namespace = namespace.to_owned();
        let webhooks = self.webhooks.clone();
        Box::new(move |container| {
            let api = Api::start(&container, server, namespace);
            let routes = container.routes.clone().filter(|it| it.is_route_source(&config.name));
            let streams =
                routes.map(|it| serve_routes(container.clone(), it, api.client.clone(), port));
            let program: BoxFuture<'static, Result<(), String>> =
                match (container.profile.role, webhooks) {
                    (Role::Dns, _) => Box::pin(dns::run(container, api, port)),
                    (Role::Webhook, Some(webhooks)) => Box::pin(webhooks.run(container)),
                    _ => Box::pin(service::run(container, config)),
                };
            match streams {
                Some(streams) => Box::pin(async { try_join(program, streams).await.map(drop) }),
                None => program,
            }
        })
    }

    /// Returns the table of endpoints of a worker, if the cluster has no mesh.
    pub(crate) fn routes(&self, worker: &Worker) -> Option<Routes> {
        self.routes_on(&worker.host.name).cloned()
    }

    pub(crate) fn routes_on(&self, machine: &str) -> Option<&Routes> {
        self.specs.get(machine)?.routes.as_ref()
    }

    /// Returns the first services of the journeys with their ports on the nodes.
    pub(crate) fn entries(&self) -> Vec<(String, u16)> {
        self.applications.iter().filter_map(|app| Some((app.name.clone(), app.entry?))).collect()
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
