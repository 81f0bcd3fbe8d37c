//! A `kube::Client` over the simulated network.

use std::net::SocketAddr;

use harness_env::Env;
use http::Request;
use kube::Config;
use kube::client::retry::RetryPolicy;
use kube::client::{Body, ConfigExt};
use tower::retry::RetryLayer;
use tower::{BoxError, ServiceBuilder};

use super::client_settings::{BACKOFF, BACKOFF_MAX, ClientSettings, Stamp, client};
use super::cluster::kubernetes;
use super::layout::apiserver;
use crate::state::{self, world};

/// Returns a `kube::Client` for the simulated apiserver, with kube's default timeouts and retries.
///
/// # Panics
/// If called outside a simulation that has Kubernetes.
#[track_caller]
pub fn kube_client(env: &Env) -> kube::Client {
    assert!(state::is_active(), "kube_client can only be used inside sim()");
    kubernetes();
    kube_client_with(env, apiserver(world()), "default", &ClientSettings::kube(5), None)
}

/// Like [`kube_client`], with a default namespace and other settings.
pub fn kube_client_with(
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
