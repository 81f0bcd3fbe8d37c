//! The apiserver of Kubernetes 1.5 to 1.10: HTTP in front of the registry.
//!
//! A request passes these filters (kubernetes 1.7.8 pkg/server/config.go): the limit of requests in
//! flight ([`in_flight`]), the timeout of 60 s ([`timeout`]), authentication ([`auth`]). A filter
//! that gives up answers the client but does not cancel the work inside it.
//!
//! Left out: the bootstrap controller, admission plugins, authorization, the etcd compactor,
//! allocation of Service addresses, protobuf responses.

pub mod auth;
pub mod body;
pub mod config;
pub mod connection;
pub mod filters;
pub mod in_flight;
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

pub use config::{Config, Error};

use std::sync::Arc;

use harness_env::host::BoxFuture;
use harness_env::{Env, Listener};
use mini_etcd::client;

use crate::Version;
use crate::objects::Kind;
use crate::registry::etcd::Etcd;
use crate::registry::etcd_client::EtcdClient;
use server::Server;

/// Runs an apiserver until it fails. Dropping the future stops it.
///
/// # Errors
/// The port is in use.
pub async fn run(env: Env, config: Config) -> Result<(), Error> {
    let port = config.port;
    let listener = env.listen_port(port).await.map_err(|source| Error::Listen { port, source })?;
    serve(env, config, listener).await
}

/// Runs an apiserver on `listener`; `config.port` is ignored.
///
/// # Errors
/// None at present.
pub fn serve(
    env: Env,
    config: Config,
    listener: Box<dyn Listener>,
) -> BoxFuture<'static, Result<(), Error>> {
    Box::pin(serve_requests(env, config, listener))
}

async fn serve_requests(
    env: Env,
    config: Config,
    listener: Box<dyn Listener>,
) -> Result<(), Error> {
    if config.version == Version::V1_35 {
        return crate::generic::serve(env, config, listener).await;
    }
    let tasks = env.tasks();
    let etcd = |kind: Kind| -> Arc<dyn Etcd> {
        let endpoints = config.etcd.clone();
        let config = client::Config { endpoints, generation: config.etcd_client };
        Arc::new(EtcdClient(client::Client::new(&env, kind.resource(), config)))
    };
    let (version, address) = (config.version, listener.local_addr());
    let server = Arc::new(Server::new(&env, &tasks, config.clone(), etcd));
    tracing::info!(
        kind = "apiserver.started",
        %version,
        %address,
        "apiserver {version} serves on {address}"
    );
    connection::serve(server, &tasks, listener).await;
    Ok(())
}
