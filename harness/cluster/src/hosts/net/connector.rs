//! Connections of hyper, tonic and `kube` clients through the network of an [`Env`].

use std::fmt::{self, Display};
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::select_ok;
use harness_env::host::BoxFuture;
use harness_env::{Env, Stream, forward_io};
use http::Uri;
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;
use tokio::time::sleep;

use crate::hosts::names::resolve;

/// How long an attempt runs before the next address is tried as well (RFC 8305).
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Opens a TCP connection to `address`, such as `"web:80"` or a `SocketAddr`.
///
/// If the name has several addresses, they are tried in random order, 250 ms apart.
///
/// # Errors
/// The address is invalid, or the connection fails as in `connect(2)`. Under
/// [`sim()`](crate::sim()), an unknown name also fails the test.
pub async fn connect(env: &Env, address: impl Display) -> io::Result<Socket> {
    let address = address.to_string();
    let socket = dial(env, &address).await;
    socket.map_err(|error| {
        io::Error::new(error.kind(), format!("cannot connect to {address}: {error}"))
    })
}

async fn dial(env: &Env, address: &str) -> io::Result<Socket> {
    let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    let Some((host, port)) = parts else {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "expected HOST:PORT"));
    };
    let mut attempts = Vec::new();
    for (ip, index) in resolve(env, host)?.into_iter().zip(0..) {
        attempts.push(Box::pin(async move {
            if index > 0 {
                sleep(ATTEMPT_DELAY * index).await;
            }
            env.connect(SocketAddr::new(ip, port)).await
        }));
    }
    if attempts.is_empty() {
        let message = format!("{host} has no ready endpoints");
        return Err(io::Error::new(io::ErrorKind::ConnectionRefused, message));
    }
    Ok(Socket { stream: select_ok(attempts).await?.0 })
}

/// Connects `hyper-util` and tonic clients through the simulated network. It resolves host names.
///
/// ```
/// use anatomy_cluster::{Connector, Etcd, sim};
/// use hyper_util::client::legacy::Client;
/// use hyper_util::rt::TokioExecutor;
///
/// sim().etcd(Etcd::members(1)).run(async |sim| {
///     let client: Client<_, String> =
///         Client::builder(TokioExecutor::new()).build(Connector::new(&sim.env()));
///     let response = client.get("http://etcd-1:2379/version".parse()?).await?;
///     assert_eq!(response.status(), 200);
///     Ok(())
/// });
/// ```
///
/// With tonic, pass it to `Endpoint::connect_with_connector_lazy`.
#[derive(Clone)]
pub struct Connector {
    env: Env,
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connector").field("from", &self.env.ip()).finish()
    }
}

impl Connector {
    /// Creates a connector for a program on the machine of `env`.
    pub fn new(env: &Env) -> Self {
        Connector { env: env.clone() }
    }
}

/// Returns a URI's host and port.
pub(super) fn address(uri: &Uri) -> String {
    let default = if uri.scheme_str() == Some("https") { 443 } else { 80 };
    format!("{}:{}", uri.host().unwrap_or_default(), uri.port_u16().unwrap_or(default))
}

impl tower_service::Service<Uri> for Connector {
    type Response = TokioIo<Socket>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<TokioIo<Socket>>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let env = self.env.clone();
        Box::pin(async move { dial(&env, &address(&uri)).await.map(TokioIo::new) })
    }
}

/// The simulated counterpart of `tokio::net::TcpStream`.
pub struct Socket {
    pub(super) stream: Box<dyn Stream>,
}

forward_io!(Socket, stream);

impl fmt::Debug for Socket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Socket").finish_non_exhaustive()
    }
}

impl Connection for Socket {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_is_read_from_a_uri() {
        for (uri, expected) in [
            ("http://10.0.0.1:2379/a", "10.0.0.1:2379"),
            ("http://10.0.0.1", "10.0.0.1:80"),
            ("http://etcd:2379", "etcd:2379"),
            ("https://[::1]/", "[::1]:443"),
        ] {
            let uri = uri.parse().expect("a URI");
            assert_eq!(address(&uri), expected);
        }
    }
}
