//! The apiserver of Kubernetes 1.2 to 1.10: HTTP in front of the registry.
//!
//! A request passes these filters (kubernetes 1.7.8 pkg/server/config.go): the limit of requests in
//! flight ([`in_flight`](mini_apiserver_common::server::in_flight)), the timeout of 60 s ([`timeout`]), authentication ([`auth`]). A filter
//! that gives up answers the client but does not cancel the work inside it.
//!
//! Left out: the bootstrap controller, admission plugins, authorization,
//! allocation of Service addresses, protobuf responses.

mod auth;
mod body;
mod connection;
mod filters;
mod nonresource;
mod reads;
pub mod request;
mod respond;
mod scale;
mod server;
mod timeout;
mod watching;
mod writes;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use harness_env::{Env, Listener};
use mini_apiserver_common::server::config::{Config, Error};
use mini_apiserver_common::storage::compactor::Compactor;
use mini_apiserver_common::storage::etcd_client::EtcdClient;
use mini_apiserver_common::storage::etcd_observed::EtcdObserved;

use crate::objects::Kind;
use server::Server;

/// Runs an apiserver on `listener`; `config.port` is ignored. It compacts etcd only if `compacts` is
/// set, because the compactor adds a client.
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
