//! The apiserver of Kubernetes 1.35: every kind is data.
//!
//! Objects are JSON values. A [`Resource`](apimachinery::Resource) describes a kind, built-in or
//! custom, and the same code serves all of them. Objects are in etcd as JSON; one watch
//! keeps all of them in memory.

mod accept;
mod admission;
mod allocate;
mod auth;
mod body;
mod cache;
mod call;
mod catalog;
mod convert;
mod definitions;
mod delete;
mod discovery;
mod dispatch;
mod documents;
mod form;
mod history;
mod initial;
mod inventory;
mod openapi;
mod options;
mod origin;
mod patch;
mod patch_format;
mod policy;
mod read;
mod request;
mod respond;
mod revisions;
mod server;
mod store;
mod stored;
mod strategy;
mod subresources;
mod watch;
mod write;
mod writer;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use harness_env::{Env, Listener};
use harness_http::Limits;
use mini_etcd::client;

use crate::common::server::config::{Config, Error};
use crate::common::storage::compactor::Compactor;
use crate::common::storage::etcd_client::EtcdClient;
use server::Server;

/// `keepaliveTime` and `keepaliveTimeout` in `storagebackend/factory/etcd3.go`.
const ETCD_PINGS: client::Pings =
    client::Pings { interval: Duration::from_secs(30), timeout: Duration::from_secs(10) };

/// Runs an apiserver on `listener`; `config.port` is ignored.
///
/// # Errors
/// None at present.
pub async fn serve(env: Env, config: Config, listener: Box<dyn Listener>) -> Result<(), Error> {
    let tasks = env.tasks();
    let endpoints = config.etcd.clone();
    let client = client::Config { endpoints, generation: config.etcd_client };
    let client = client::Client::with_pings(&env, "registry", client, Some(ETCD_PINGS));
    let compactor = Arc::new(Compactor::default());
    let etcd = compactor.meter(EtcdClient(client.clone()));
    tasks.spawn(compactor.run(client));
    let address = listener.local_addr();
    let server = Arc::new(Server::start(&env, &tasks, &config, etcd));
    initial::create_objects(&server, config.port).await;
    tasks.spawn(definitions::run(server.clone()));
    tracing::info!(
        kind = "apiserver.started",
        version = %config.version,
        %address,
        "apiserver {} serves on {address}", config.version
    );
    let limits =
        Limits { buffer: respond::CHUNK, idle_time: config.idle_time, accepts_http2: true };
    harness_http::serve_within(&tasks, listener, limits, move |request| {
        let server = server.clone();
        async move { Ok::<_, Infallible>(dispatch::respond(&server, request).await) }
    })
    .await;
    Ok(())
}
