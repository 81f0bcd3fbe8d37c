//! The scheduler: assigns pods to nodes.
//!
//! Several instances run and one leads. 1.35 has a scheduler of its own, and the releases before it
//! share one.

use std::net::SocketAddr;

use harness_env::Env;
use harness_env::host::BoxFuture;
use mini_apiserver_common::scheduler::schedule;

pub use crate::common::controller::Error;
use crate::common::election::{Elector, LeaderLock};
use crate::common::rest_client::{Client, Identity};
use crate::{Version, current};

/// `--kube-api-qps` and `--kube-api-burst` of the scheduler of 1.7.
const QPS: f64 = 50.0;
const BURST: u32 = 100;

/// Settings of a scheduler.
#[derive(Clone, Debug)]
pub struct Config {
    /// The address of the apiserver, or of a load balancer in front of several.
    pub server: SocketAddr,
    /// The kind of object that holds the leader lock.
    pub leader_lock: LeaderLock,
    /// The unique name of this instance in the election, for example `master-a`.
    pub identity: String,
}

/// Runs the scheduler of a release.
///
/// # Errors
/// [`Error::LeaseLost`] when it loses its lease.
pub fn run_release(
    env: Env,
    config: Config,
    version: Version,
) -> BoxFuture<'static, Result<(), Error>> {
    Box::pin(run_scheduler(env, config, version))
}

async fn run_scheduler(env: Env, config: Config, version: Version) -> Result<(), Error> {
    let client = |name: &str| {
        let user = Identity::User("system:kube-scheduler".to_string());
        Client::new(&env, &format!("kube-scheduler/{name}"), config.server, user)
            .for_release(&env, version)
            .with_rate_limit(QPS, BURST)
    };
    let elector = Elector::new(
        &env,
        client("leader-election"),
        config.leader_lock,
        "kube-scheduler",
        &config.identity,
    );
    Ok(elector.lead(run_alone(env.clone(), client("scheduler"), version)).await?)
}

/// As [`run_release`], but forever and without an election: there must be only one.
pub(super) async fn run_alone(env: Env, client: Client, version: Version) {
    if version >= Version::V1_35 {
        current::scheduler::run(env, client).await;
    } else {
        schedule(env, client).await;
    }
}
