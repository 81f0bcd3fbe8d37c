//! The apiserver of Kubernetes 1.35: every kind is data.
//!
//! Objects are JSON values. A [`Resource`](apimachinery::Resource) describes a kind, built-in or
//! custom, and the same code serves all of them. Objects are in etcd as JSON; one watch
//! keeps all of them in memory.
//!
//! A request passes [`request`] and [`auth`], and reaches [`discovery`] or one of the [`handlers`].
//! A write then passes [`admission`] and [`hooks`] on its way to [`storage`].

mod admission;
mod auth;
mod discovery;
mod handlers;
mod hooks;
mod request;
mod server;
mod settings;
mod storage;
mod upkeep;

use std::convert::Infallible;
use std::sync::Arc;

use harness_env::{Env, Listener};
use harness_http::Limits;
use mini_apiserver_common::server::config::{Config, Error};
use mini_apiserver_common::storage::compactor::Compactor;
use mini_apiserver_common::storage::etcd_client::EtcdClient;
use mini_apiserver_common::storage::etcd_embedded::EtcdEmbedded;
use mini_apiserver_common::storage::etcd_observed::EtcdObserved;
use mini_apiserver_common::tls::{Acceptor, Chain, Roots};

use auth::Peer;
pub use auth::signature::TokenKeys;
pub use auth::token_file::TokenFile;
pub use request::cost::ListCost;
use request::notices::Notices;
use request::{dispatch, respond};
use server::Server;
pub use settings::{Authorization, ServiceRange, Settings};
pub use upkeep::derived::is_derived;
pub use upkeep::identity::Identity;
use upkeep::{definitions, identity, initial, start_hook, token_secrets};

/// How long a shutdown waits for open requests. Watches use all of it, because nothing ends them by default
/// (`ShutdownTimeout` in genericapiserver.go; kubernetes#131052).
const SHUTDOWN_TIMEOUT: std::time::Duration = std::time::Duration::from_mins(1);

/// A port with TLS. Its clients need credentials and permissions.
#[non_exhaustive]
pub struct SecurePort {
    /// The listener.
    pub listener: Box<dyn Listener>,
    /// The certificate of the server.
    pub acceptor: Acceptor,
    /// The authorities of the certificates of clients (`--client-ca-file`).
    pub clients: Roots,
}

impl SecurePort {
    /// Returns a port.
    pub fn new(listener: Box<dyn Listener>, acceptor: Acceptor, clients: Roots) -> Self {
        SecurePort { listener, acceptor, clients }
    }
}

/// Runs an apiserver on `listener`; `config.port` is ignored.
///
/// # Errors
/// None at present.
pub async fn serve(env: Env, config: Config, listener: Box<dyn Listener>) -> Result<(), Error> {
    serve_with(env, config, Settings::default(), listener, None).await
}

/// As [`serve`], with further settings and optionally a port with TLS. The server trusts the clients
/// of `listener`.
///
/// # Errors
/// The start hook fails, or lists exceed their memory, if `settings` have these.
pub async fn serve_with(
    env: Env,
    config: Config,
    settings: Settings,
    listener: Box<dyn Listener>,
    secure: Option<SecurePort>,
) -> Result<(), Error> {
    let tasks = env.tasks();
    let client = config.connect_to_etcd(&env, "registry");
    let compactor = Arc::new(Compactor::default());
    let etcd = match config.etcd_settings.embedded.clone() {
        Some(member) => compactor.meter(EtcdEmbedded(member, EtcdClient(client.clone()))),
        None => {
            compactor.meter(EtcdObserved(EtcdClient(client.clone()), config.etcd_settings.observer))
        }
    };
    tasks.spawn(compactor.run(client));
    let address = listener.local_addr();
    let server = Arc::new(Server::start(&env, &tasks, &config, settings, etcd));
    initial::create_objects(&server, config.port).await;
    if server.settings().has_start_hook {
        Box::pin(start_hook::run(&server)).await?;
    }
    tasks.spawn(definitions::run(server.clone()));
    if let Some(content) = server.settings().identity.clone() {
        tasks.spawn(Box::pin(identity::start(server.clone(), content)).await);
    }
    if let Some(certificate) = &server.settings().token_secrets {
        tasks.spawn(token_secrets::run(server.clone(), certificate.clone()));
    }
    tracing::info!(
        kind = "apiserver.started",
        version = %config.version,
        %address,
        "apiserver {} serves on {address}", config.version
    );
    let limits =
        Limits { buffer: respond::CHUNK, idle_time: config.idle_time, accepts_http2: true };
    let metered = server.clone();
    let service = move |peer: Peer| {
        let (server, notices) = (server.clone(), Arc::new(Notices::default()));
        move |request| {
            let (server, peer, notices) = (server.clone(), peer.clone(), notices.clone());
            async move {
                Ok::<_, Infallible>(dispatch::respond(&server, &peer, &notices, request).await)
            }
        }
    };
    let (stop, overdue) = (env.terminated(), env.terminated());
    let plain = harness_http::serve_until(&tasks, listener, limits, service(Peer::Plain), stop);
    let serving = async {
        match secure {
            None => plain.await,
            Some(SecurePort { listener, acceptor, clients }) => {
                let open =
                    move |chain: Chain| service(Peer::of(&chain, &clients, env.wall().unix()));
                tokio::join!(plain, acceptor.serve(&tasks, listener, limits, open));
            }
        }
    };
    tokio::select! {
        biased;
        () = metered.meter.exhausted() => Err(Error::OutOfMemory),
        () = serving => Ok(()),
        () = async {
            overdue.await;
            tokio::time::sleep(SHUTDOWN_TIMEOUT).await;
        } => Ok(()),
    }
}
