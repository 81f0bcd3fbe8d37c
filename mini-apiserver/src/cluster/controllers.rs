//! The controller-manager: runs the controllers of its release.
//!
//! Several instances run and one leads ([`election`](crate::common::election)). An instance that loses its
//! lease returns an error, and its supervisor restarts it.

use std::net::SocketAddr;

use harness_env::Env;
use harness_env::host::BoxFuture;

pub use crate::common::controller::Error;
use crate::common::election::Elector;
pub use crate::common::election::LeaderLock;
use crate::common::rest_client::{Client, Identity};
use crate::current::{housekeeping, workloads};
use crate::{Version, legacy};

/// `--kube-api-qps` and `--kube-api-burst` of the controller-manager. They apply to each
/// controller, because each has its own client (`ClientBuilder`).
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RateLimit {
    /// The requests per second; above 0.
    pub qps: f64,
    /// The requests that a controller may send without a delay after a pause; at least 1.
    pub burst: u32,
}

impl Default for RateLimit {
    /// Returns the defaults of 1.7.
    fn default() -> Self {
        RateLimit { qps: 20.0, burst: 30 }
    }
}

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

/// Runs a controller-manager. The housekeeping controllers of 1.35 keep the default rate limit.
///
/// # Errors
/// [`Error::LeaseLost`] when it loses its lease.
pub fn run_with_rate_limit(
    env: Env,
    config: Config,
    housekeeping: housekeeping::Config,
    limit: RateLimit,
) -> BoxFuture<'static, Result<(), Error>> {
    Box::pin(run_controllers(env, config, housekeeping, limit))
}

async fn run_controllers(
    env: Env,
    config: Config,
    housekeeping: housekeeping::Config,
    RateLimit { qps, burst }: RateLimit,
) -> Result<(), Error> {
    let client = |name: &str| {
        let user = Identity::User("system:kube-controller-manager".to_string());
        let name = format!("kube-controller-manager/{name}");
        Client::new(&env, &name, config.server, user)
            .for_release(&env, config.version)
            .with_rate_limit(qps, burst)
    };
    let elector = Elector::new(
        &env,
        client("leader-election"),
        config.leader_lock,
        "kube-controller-manager",
        &config.identity,
    );
    let work = async {
        if config.version >= Version::V1_35 {
            // These controllers share one client, which has the sum of their limits.
            let count = workloads::CONTROLLERS;
            let client = client("workloads").with_rate_limit(qps * f64::from(count), burst * count);
            tokio::join!(
                workloads::run(env.clone(), client),
                housekeeping::run(env.clone(), housekeeping)
            );
        }
        legacy::controllers::run(&env, config.version, client).await;
    };
    Ok(elector.lead(work).await?)
}
