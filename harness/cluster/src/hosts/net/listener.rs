//! A listener that axum and tonic accept.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use harness_env::host::BoxFuture;
use harness_env::{Env, Lock, Stream};

use super::Socket;

/// Listens on a TCP port of the host or pod.
///
/// # Errors
/// The port is in use.
pub async fn listen(env: &Env, port: u16) -> io::Result<Listener> {
    Ok(Listener { inner: env.listen_port(port).await?.into(), accepting: Lock::default() })
}

type Accepting = BoxFuture<'static, io::Result<Box<dyn Stream>>>;

/// The simulated counterpart of `tokio::net::TcpListener`.
///
/// Pass it to `axum::serve` (feature `axum`) or to tonic's `serve_with_incoming` (feature `tonic`).
pub struct Listener {
    inner: Arc<dyn harness_env::Listener>,
    /// The lock only makes the listener `Sync`.
    accepting: Lock<Option<Accepting>>,
}

impl Listener {
    /// Waits for a connection, and returns it with the peer's address. This is cancel safe.
    ///
    /// # Errors
    /// The same errors as `accept(2)`.
    pub async fn accept(&self) -> io::Result<(Socket, SocketAddr)> {
        let stream = self.inner.accept().await?;
        let peer = stream.peer_addr();
        Ok((Socket { stream }, peer))
    }

    /// Returns the address that it listens on.
    pub fn local_addr(&self) -> SocketAddr {
        self.inner.local_addr()
    }
}

impl fmt::Debug for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Listener").field("address", &self.local_addr()).finish_non_exhaustive()
    }
}

impl futures_util::Stream for Listener {
    type Item = io::Result<Socket>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let (mut accepting, inner) = (self.accepting.lock(), self.inner.clone());
        let accept = accepting.get_or_insert_with(|| Box::pin(async move { inner.accept().await }));
        let accepted = ready!(accept.as_mut().poll(context));
        *accepting = None;
        Poll::Ready(Some(accepted.map(|stream| Socket { stream })))
    }
}

#[cfg(feature = "axum")]
impl axum::serve::Listener for Listener {
    type Io = Socket;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Socket, SocketAddr) {
        loop {
            match Listener::accept(self).await {
                Ok(accepted) => return accepted,
                // axum leaves retries to the listener.
                Err(_) => tokio::time::sleep(std::time::Duration::from_millis(1)).await,
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.inner.local_addr())
    }
}

#[cfg(feature = "tonic")]
impl tonic::transport::server::Connected for Socket {
    type ConnectInfo = tonic::transport::server::TcpConnectInfo;

    fn connect_info(&self) -> Self::ConnectInfo {
        Self::ConnectInfo {
            local_addr: Some(self.stream.local_addr()),
            remote_addr: Some(self.stream.peer_addr()),
        }
    }
}
