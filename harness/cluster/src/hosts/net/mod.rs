//! Listeners and connections on the simulated network, in the forms that stock crates accept.

mod connector;
mod listener;

pub use connector::{Connector, Socket, connect};
use harness_env::Env;
use http_body_util::BodyExt;
use hyper_util::rt::TokioIo;
pub use listener::{Listener, listen};

use crate::model::error::Result;

/// Returns a tonic channel to `address`, such as `"etcd:2379"`. It connects on first use, and
/// reconnects after an error.
///
/// Under [`sim()`](crate::sim()), prefer tonic's own `Endpoint::connect`. This channel ignores TCP options,
/// and fails over between a name's addresses where a production client may not.
///
/// # Panics
/// If the address is not valid in a URI.
#[cfg(feature = "tonic")]
#[track_caller]
pub fn channel(env: &Env, address: impl std::fmt::Display) -> tonic::transport::Channel {
    let address = address.to_string();
    let scheme = if address.contains("://") { "" } else { "http://" };
    match tonic::transport::Endpoint::try_from(format!("{scheme}{address}")) {
        Ok(endpoint) => endpoint.connect_with_connector_lazy(Connector::new(env)),
        Err(_) => panic!("invalid address {address:?}; expected HOST:PORT"),
    }
}

/// Sends a GET request to an `http://` URL.
pub(crate) async fn get_url(env: &Env, url: &str) -> Result<http::Response<String>> {
    let uri = url.parse::<http::Uri>().ok().filter(|uri| uri.scheme_str() == Some("http"));
    let uri = uri.ok_or_else(|| format!("invalid URL {url:?}; expected http://HOST/PATH"))?;
    let host = uri.authority().map_or("", |authority| authority.as_str());
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    get(env, &connector::address(&uri), host, path).await
}

/// Sends a GET request on a new connection.
pub(crate) async fn get(
    env: &Env,
    address: &str,
    host: &str,
    path: &str,
) -> Result<http::Response<String>> {
    let request = http::Request::get(path).header(http::header::HOST, host).body(String::new())?;
    let socket = TokioIo::new(connect(env, address).await?);
    let (mut sender, connection) = hyper::client::conn::http1::handshake(socket).await?;
    let tasks = env.tasks();
    tasks.spawn(async { _ = connection.await });
    let (head, body) = sender.send_request(request).await?.into_parts();
    let body = String::from_utf8_lossy(&body.collect().await?.to_bytes()).into_owned();
    Ok(http::Response::from_parts(head, body))
}
