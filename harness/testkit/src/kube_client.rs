//! A `kube::Client` over the simulated network.

use std::net::SocketAddr;

use harness_env::Env;
use http::Request;
use kube::Config;
use kube::client::retry::RetryPolicy;
use kube::client::{Body, ConfigExt};
use tower::retry::RetryLayer;
use tower::{BoxError, ServiceBuilder};

use crate::service::{BACKOFF, BACKOFF_MAX, ClientSettings, Stamp, client};

/// Returns a client for the apiserver at `server`. It has the layers and timeouts of
/// `kube::Client::try_from` in kube 5.3, only its connections are those of `env`.
///
/// # Panics
/// Outside of a tokio runtime: `kube` starts a task.
pub fn kube_client(env: &Env, server: SocketAddr) -> kube::Client {
    kube_client_with(env, server, "default", &ClientSettings::kube(5), None)
}

/// As [`kube_client`], with a default namespace and other settings.
pub(crate) fn kube_client_with(
    env: &Env,
    server: SocketAddr,
    namespace: &str,
    settings: &ClientSettings,
    stamp: Option<Stamp>,
) -> kube::Client {
    let config =
        Config::new(format!("http://{server}").parse().expect("an address is a valid URL"));
    let retries = (settings.retries > 0).then(|| {
        let policy = RetryPolicy::new(BACKOFF, BACKOFF_MAX, settings.retries, true);
        RetryLayer::new(policy.expect("the first pause is the shortest"))
    });
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(retries)
        .map_err(BoxError::from)
        .map_request(move |mut request: Request<Body>| {
            stamp.iter().for_each(|stamp| stamp(request.headers_mut()));
            request
        })
        .service(client::<Body>(env, settings));
    kube::Client::new(service, namespace)
}
