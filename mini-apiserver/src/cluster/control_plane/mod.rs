//! A whole Kubernetes control plane in one process: etcd, apiserver, controllers, scheduler, and
//! nodes whose pods have no containers. [`Local`] has more settings.

mod kubeconfig;
mod limited;

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use harness_env::Listener;
use mini_etcd::server;

pub use kubeconfig::{kubeconfig, secure_kubeconfig};
pub use limited::Limited;

use super::apiserver;
use super::local::{self, Local};
pub use super::node::node;

/// Settings of a control plane.
#[derive(Clone, Debug)]
pub struct Config {
    /// The etcd members to use; empty for an embedded one.
    pub etcd: Vec<SocketAddr>,
    /// The directory of the embedded etcd; `None` keeps its data in memory.
    pub data_dir: Option<PathBuf>,
    /// The number of simulated nodes.
    pub nodes: u8,
}

/// Why a control plane stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The embedded etcd failed.
    #[error("etcd: {0}")]
    Etcd(#[from] server::Error),
    /// The apiserver failed.
    #[error(transparent)]
    Apiserver(#[from] apiserver::Error),
}

/// Runs a control plane of release 1.35 whose apiserver serves `listener`, until `stop` resolves.
///
/// # Errors
/// A component failed. If etcd holds data that 1.35 cannot serve, the source of
/// [`apiserver::Error::Listen`] says so.
pub async fn run(
    config: Config,
    listener: Box<dyn Listener>,
    stop: impl Future<Output = ()> + Send,
) -> Result<(), Error> {
    let mut local = Local::new();
    local.cluster = local.cluster.nodes(config.nodes);
    if !config.etcd.is_empty() {
        local.cluster = local.cluster.etcd_servers(config.etcd);
    }
    local.data_dir = config.data_dir;
    let port = listener.local_addr().port();
    local.run(listener, stop).await.map_err(|error| match error {
        local::Error::Etcd(error) => Error::Etcd(error),
        error => apiserver::Error::Listen { port, source: io::Error::other(error) }.into(),
    })
}
