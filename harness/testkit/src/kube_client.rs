//! A `kube::Client` over the simulated network.

use std::net::SocketAddr;

use harness_env::Env;
use http::Request;
use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy;
use hyper_util::rt::TokioTimer;
use kube::Config;
use kube::client::retry::RetryPolicy;
use kube::client::{Body, ConfigExt};
use tower::retry::RetryLayer;
use tower::{BoxError, ServiceBuilder};

use crate::Connector;

/// Returns a client for the apiserver at `server`. It has the layers and timeouts of
/// `kube::Client::try_from` in kube 5.3, only its connections are those of `env`.
///
/// # Panics
/// Outside of a tokio runtime: `kube` starts a task.
pub fn kube_client(env: &Env, server: SocketAddr) -> kube::Client {
    kube_client_with(env, server, |request| request)
}

/// As [`kube_client`]. `prepare` changes every request when it is sent.
pub(crate) fn kube_client_with(
    env: &Env,
    server: SocketAddr,
    prepare: impl Fn(Request<Body>) -> Request<Body> + Clone + Send + Sync + 'static,
) -> kube::Client {
    let url = format!("http://{server}").parse().expect("an address is a valid URL");
    let config = Config::new(url);
    let mut connector = TimeoutConnector::new(Connector::new(env));
    connector.set_connect_timeout(config.connect_timeout);
    connector.set_read_timeout(config.read_timeout);
    connector.set_write_timeout(config.write_timeout);
    connector.set_reset_reader_on_write(config.reset_reader_on_write);
    let tasks = env.tasks();
    let client: legacy::Client<_, Body> =
        legacy::Builder::new(tasks.executor()).pool_timer(TokioTimer::new()).build(connector);
    // The connections end with the process. A client can be dropped while a watch is still open.
    std::mem::forget(tasks);
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(config.default_retry.then_some(RetryLayer::new(RetryPolicy::server_retry())))
        .map_err(BoxError::from)
        .map_request(prepare)
        .service(client);
    kube::Client::new(service, config.default_namespace)
}
