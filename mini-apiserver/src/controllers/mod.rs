//! The controller-manager and its controllers of Kubernetes 1.5 to 1.10.
//!
//! For 1.35, it runs [`workloads`] and [`housekeeping`] instead.
//!
//! Several instances run and one leads ([`crate::election`]). An instance that loses its lease
//! returns an error, and its supervisor restarts it.
//!
//! A controller separates decision and execution: a pure function (`plan`, `compute`) decides from
//! objects, and a loop follows the objects with informers and executes the result.

mod daemonset;
mod deployment;
mod endpoints;
pub(crate) mod evictions;
pub(crate) mod expectations;
mod informers;
mod nodes;
mod plan;
pub mod queue;
mod subsets;
mod template;
pub(crate) mod tokens;
mod workload;

use std::net::SocketAddr;

use harness_env::Env;
use harness_env::host::BoxFuture;

pub use crate::election::LeaderLock;
use crate::election::{Elector, LeaseLost};
use crate::rest_client::{Client, Identity};
use crate::{Version, housekeeping, workloads};

/// `--kube-api-qps` and `--kube-api-burst` of the controller-manager of 1.7. They apply to each
/// controller, because each has its own client (`ClientBuilder`).
const QPS: f64 = 20.0;
const BURST: u32 = 30;

/// Settings of a controller-manager.
#[derive(Clone, Debug)]
pub struct Config {
    /// The address of the apiserver, or of a load balancer in front of several.
    pub server: SocketAddr,
    /// The kind of object that holds the leader lock.
    pub leader_lock: LeaderLock,
    /// The unique name of this instance in the election, for example `master-a`.
    pub identity: String,
    /// The emulated release.
    pub version: Version,
}

/// Why a controller-manager or scheduler stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// It lost its lease.
    #[error(transparent)]
    LeaseLost(#[from] LeaseLost),
}

/// Runs a controller-manager.
///
/// # Errors
/// [`Error::LeaseLost`] when it loses its lease.
pub fn run(env: Env, config: Config) -> BoxFuture<'static, Result<(), Error>> {
    Box::pin(run_controllers(env, config))
}

async fn run_controllers(env: Env, config: Config) -> Result<(), Error> {
    let client = |name: &str| {
        let user = Identity::User("system:kube-controller-manager".to_string());
        let name = format!("kube-controller-manager/{name}");
        Client::new(&env, &name, config.server, user).with_rate_limit(QPS, BURST)
    };
    let elector = Elector::new(
        &env,
        client("leader-election"),
        config.leader_lock,
        "kube-controller-manager",
        &config.identity,
    );
    let version = config.version;
    let work = async {
        if version >= Version::V1_35 {
            // These controllers share one client, which has the sum of their limits.
            let count = workloads::CONTROLLERS;
            let client = client("workloads").with_rate_limit(QPS * f64::from(count), BURST * count);
            let housekeeping = housekeeping::Config::new(config.server);
            tokio::join!(
                workloads::run(env.clone(), client),
                housekeeping::run(env.clone(), housekeeping)
            );
        }
        let tasks = env.tasks();
        let informers = informers::Informers::start(&env, &tasks, &client("shared-informers"));
        let with = || (env.clone(), informers.clone());
        tasks.spawn(workload::run(with(), client("deployment"), workload::Kind::Deployment));
        tasks.spawn(workload::run(with(), client("daemon-set"), workload::Kind::DaemonSet));
        tasks.spawn(endpoints::run(with(), client("endpoint"), version));
        tasks.spawn(nodes::run(with(), client("node"), version));
        tasks.spawn(tokens::run(with(), client("tokens")));
        std::future::pending().await
    };
    Ok(elector.lead(work).await?)
}
