//! The apiserver of Kubernetes 1.2 to 1.10: HTTP in front of the registry.
//!
//! A request passes these filters (kubernetes 1.7.8 pkg/server/config.go): the limit of requests in
//! flight ([`in_flight`]), the timeout of 60 s ([`timeout`]), authentication ([`auth`]). A filter
//! that gives up answers the client but does not cancel the work inside it.
//!
//! Left out: the bootstrap controller, admission plugins, authorization,
//! allocation of Service addresses, protobuf responses.

pub mod auth;
pub mod body;
pub mod connection;
pub mod filters;
pub mod nonresource;
pub mod reads;
pub mod request;
pub mod respond;
pub mod scale;
pub mod server;
pub mod timeout;
pub mod watching;
pub mod writes;

#[cfg(test)]
mod tests;

pub use mini_apiserver_common::server::config::{Config, Error};
pub use mini_apiserver_common::server::{config, in_flight};

use std::sync::Arc;

use harness_env::{Env, Listener};
use mini_apiserver_common::storage::compactor::Compactor;
use mini_apiserver_common::storage::etcd_client::EtcdClient;
use mini_apiserver_common::storage::etcd_observed::EtcdObserved;

use crate::objects::Kind;
use server::Server;

/// Runs an apiserver on `listener`; `config.port` is ignored. It compacts etcd only if `compacts` is
/// set, because the compactor adds a client.
#[doc(hidden)]
pub async fn serve(
    env: Env,
    config: Config,
    listener: Box<dyn Listener>,
    compacts: bool,
) -> Result<(), Error> {
    let tasks = env.tasks();
    let connect = |name: &str| config.connect_to_etcd(&env, name);
    let compactor = Arc::new(Compactor::default());
    let etcd = |kind: Kind| {
        compactor.meter(EtcdObserved(
            EtcdClient(connect(kind.resource())),
            config.etcd_settings.observer,
        ))
    };
    let (version, address) = (config.version, listener.local_addr());
    let server = Arc::new(Server::new(&env, &tasks, config.clone(), etcd));
    if compacts {
        tasks.spawn(compactor.run(connect("compactor")));
    }
    tracing::info!(
        kind = "apiserver.started",
        %version,
        %address,
        "apiserver {version} serves on {address}"
    );
    connection::serve(server, &tasks, listener).await;
    Ok(())
}

// The names of the first release.
pub use self::{nonresource as inspect, timeout as patience};
