//! The controllers of Kubernetes 1.35 that delete objects and prepare namespaces and volumes.
//!
//! They follow the metadata of all objects with one watch ([`inventory`]) and read an object only
//! before they change it.

mod budgets;
mod defaults;
mod events;
mod expiry;
mod garbage;
mod inventory;
mod namespaces;
mod ownership;
mod quotas;
mod volumes;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_env::Env;

use crate::common::rest_client::{Client, Identity};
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

/// Runs the controllers forever.
pub async fn run(env: Env, config: Config) -> Infallible {
    // Kubernetes multiplies the limits of some controllers by a factor.
    let client = |name: &str, factor: u32| {
        let user = Identity::User("system:kube-controller-manager".to_string());
        let name = format!("kube-controller-manager/{name}");
        Client::new(&env, &name, config.server, user)
            .with_rate_limit(QPS * f64::from(factor), BURST * factor)
    };
    let tasks = env.tasks();
    let inventory = Arc::new(Inventory::default());
    let content = client("namespace-controller", 20);
    namespaces::start(&env, &tasks, &content, &inventory, config.namespace_delay);
    let accounts = client("service-account-controller", 1);
    defaults::start(&tasks, &accounts, &inventory, Template::service_account());
    if let Some(certificate) = &config.root_certificate {
        let publisher = client("root-ca-cert-publisher", 1);
        defaults::start(&tasks, &publisher, &inventory, Template::root_certificate(certificate));
    }
    budgets::start(&env, &tasks, &client("disruption-controller", 1), &inventory);
    quotas::start(&env, &tasks, &client("resourcequota-controller", 1), &inventory);
    expiry::start(&env, &tasks, &client("ttl-after-finished-controller", 1), &inventory);
    let binder = client("persistent-volume-binder", 1);
    volumes::start(&env, &tasks, &binder, &inventory);
    // The collector starts the inventory. It comes last, so that the others receive every change.
    garbage::start(&env, &tasks, &client("generic-garbage-collector", 2), &inventory);
    if config.has_default_storage_class {
        volumes::create_default_class(&binder).await;
    }
    std::future::pending().await
}
