//! A `kube::Client` over the simulated network.

use std::net::SocketAddr;

pub(crate) use anatomy_cluster::internal::kube_client_with;
use harness_env::Env;

use crate::ClientSettings;

/// Returns a client for the apiserver at `server`.
///
/// It has the same layers and timeouts as `kube::Client::try_from` in kube 5.3, but connects through `env`.
///
/// # Panics
/// Panics if called outside a tokio runtime, because `kube` spawns a task.
pub fn kube_client(env: &Env, server: SocketAddr) -> kube::Client {
    kube_client_with(env, server, "default", &ClientSettings::kube(5), None)
}
