//! The controllers of Kubernetes 1.35 that delete objects and prepare namespaces, roles and volumes.
//!
//! They follow the metadata of all objects with one watch ([`inventory`]) and read an object only
//! before they change it.

mod budgets;
mod defaults;
mod expiry;
mod garbage;
mod inventory;
mod namespaces;
mod ownership;
mod quotas;
mod roles;
mod volumes;
mod worker;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_env::Env;
use mini_apiserver_common::rest_client::{Client, Identity};
use mini_apiserver_common::version::Version;

use super::selection::{Controller, Controllers};
use defaults::Template;
use inventory::Inventory;

/// `--kube-api-qps` and `--kube-api-burst` of the controller-manager. They apply to each controller.
const QPS: f64 = 20.0;
const BURST: u32 = 30;

/// Settings of the controllers.
#[derive(Clone, Debug)]
pub struct Config {
    /// The address of the apiserver, or of a load balancer in front of several.
    pub server: SocketAddr,
    /// The pause between the deletion of a namespace and that of its content. It gives clients the
    /// time to see the former.
    pub namespace_delay: Duration,
    /// The certificate that signs the apiserver's, in PEM format. Every namespace gets a ConfigMap
    /// with it.
    pub root_certificate: Option<String>,
    /// Whether to create a default StorageClass, whose volumes exist only as objects.
    pub has_default_storage_class: bool,
}

impl Config {
    /// Returns the settings for a new cluster.
    pub fn new(server: SocketAddr) -> Self {
        // `namespaceDeletionGracePeriod` in pkg/controller/namespace.
        let namespace_delay = Duration::from_secs(5);
        Config { server, namespace_delay, root_certificate: None, has_default_storage_class: false }
    }
}

/// The controllers that [`run`] starts.
const CONTROLLERS: [Controller; 12] = [
    Controller::ClaimProtection,
    Controller::ClusterRoleAggregation,
    Controller::Disruption,
    Controller::GarbageCollector,
    Controller::Namespace,
    Controller::ResourceQuota,
    Controller::RootCertificatePublisher,
    Controller::ServiceAccount,
    Controller::TtlAfterFinished,
    Controller::VolumeBinder,
    Controller::VolumeExpander,
    Controller::VolumeProtection,
];
const NAMESPACES: &str = "namespace-controller";
const COLLECTOR: &str = "generic-garbage-collector";

/// Returns the client of a controller, with the rate limit that it has in Kubernetes.
pub fn limited_client(env: &Env, server: SocketAddr, name: &str) -> Client {
    let factor = match name {
        NAMESPACES => 20,
        COLLECTOR => 2,
        _ => 1,
    };
    let user = Identity::User("system:kube-controller-manager".to_string());
    Client::new(env, &format!("kube-controller-manager/{name}"), server, user)
        .for_release(env, Version::V1_35)
        .with_rate_limit(QPS * f64::from(factor), BURST * factor)
}

/// Runs the controllers forever.
pub async fn run(env: Env, config: Config) -> Infallible {
    let server = config.server;
    run_selected(env.clone(), config, Controllers::ALL, |name| limited_client(&env, server, name))
        .await
}

/// Runs those of the controllers that are in `selected`, forever. `client` returns the client for the
/// name of a controller, so `config.server` has no effect.
pub async fn run_selected(
    env: Env,
    config: Config,
    selected: Controllers,
    client: impl Fn(&str) -> Client + Send,
) -> Infallible {
    if !selected.has_any(&CONTROLLERS) {
        std::future::pending::<Infallible>().await;
    }
    let tasks = env.tasks();
    let inventory = Arc::new(Inventory::default());
    if selected.has(Controller::Namespace) {
        namespaces::start(&env, &tasks, &client(NAMESPACES), &inventory, config.namespace_delay);
    }
    if selected.has(Controller::ServiceAccount) {
        let accounts = client("service-account-controller");
        defaults::start(&tasks, &accounts, &inventory, Template::service_account());
    }
    if let Some(certificate) = &config.root_certificate
        && selected.has(Controller::RootCertificatePublisher)
    {
        let publisher = client("root-ca-cert-publisher");
        defaults::start(&tasks, &publisher, &inventory, Template::root_certificate(certificate));
    }
    if selected.has(Controller::Disruption) {
        budgets::start(&env, &tasks, &client("disruption-controller"), &inventory);
    }
    if selected.has(Controller::ResourceQuota) {
        quotas::start(&env, &tasks, &client("resourcequota-controller"), &inventory);
    }
    if selected.has(Controller::TtlAfterFinished) {
        expiry::start(&env, &tasks, &client("ttl-after-finished-controller"), &inventory);
    }
    if selected.has(Controller::ClusterRoleAggregation) {
        roles::start(&env, &tasks, &client("clusterrole-aggregation-controller"), &inventory);
    }
    let driver = client("volume-driver");
    if selected.has_any(&volumes::CONTROLLERS) {
        let clients = [client("persistent-volume-binder"), driver.clone()];
        volumes::start(&env, &tasks, clients, &inventory, selected);
    }
    // The inventory starts last, so that all controllers receive every change.
    if selected.has(Controller::GarbageCollector) {
        garbage::start(&env, &tasks, &client(COLLECTOR), &inventory);
    } else {
        inventory.follow(&env, &tasks, &client(COLLECTOR), drop);
    }
    if config.has_default_storage_class && selected.has(Controller::VolumeBinder) {
        volumes::create_default_class(&driver).await;
    }
    std::future::pending().await
}
