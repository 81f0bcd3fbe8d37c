//! Listeners and connections.
//!
//! A [`Stream`] behaves like `tokio::net::TcpStream`. For hyper, wrap it in
//! `hyper_util::rt::TokioIo`.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};
use std::time::Duration;

use async_trait::async_trait;
use tokio::io::{AsyncRead, AsyncWrite};

/// A TCP connection.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static {
    /// Returns the address of this end.
    fn local_addr(&self) -> SocketAddr;
    /// Returns the address of the other end.
    fn peer_addr(&self) -> SocketAddr;
    /// Sets the connection's keepalive and user timeout. This has an effect only in `harness-sim`.
    #[doc(hidden)]
    fn set_timers(&mut self, _timers: TcpTimers) {}
    /// Closes the connection with a reset. Outside of `harness-sim`, this is an ordinary close.
    #[doc(hidden)]
    fn close_with_reset(self: Box<Self>) {}
}

/// The socket options that decide when a connection gives up on its peer. See `tcp(7)`.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TcpTimers {
    /// Set if `SO_KEEPALIVE` is on.
    pub keepalive: Option<Keepalive>,
    /// `TCP_USER_TIMEOUT`.
    pub user_timeout: Option<Duration>,
}

/// The settings of TCP keepalive.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keepalive {
    /// `TCP_KEEPIDLE`.
    pub idle: Duration,
    /// `TCP_KEEPINTVL`.
    pub interval: Duration,
    /// `TCP_KEEPCNT`.
    pub probes: u32,
}

/// A listening socket. Dropping it resets the connections that were not accepted.
#[async_trait]
pub trait Listener: Send + Sync + 'static {
    /// Waits for the next connection. Cancel-safe: a dropped call loses no connection.
    ///
    /// # Errors
    /// As `accept(2)`. The listener stays usable.
    async fn accept(&self) -> io::Result<Box<dyn Stream>>;
    /// Returns the address of the listener.
    fn local_addr(&self) -> SocketAddr;
}

/// What arrives at a [`DatagramPort`].
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Arrival {
    /// A datagram, with the address of its sender.
    Datagram(SocketAddr, Vec<u8>),
    /// The report of ICMP that no socket has this address, to which the port has sent a datagram.
    Refusal(SocketAddr),
}

/// A port of UDP. Dropping it frees the port.
#[doc(hidden)]
pub trait DatagramPort: Send + Sync + 'static {
    /// Sends a datagram, which the network may lose.
    fn send(&self, to: SocketAddr, bytes: Vec<u8>);
    /// Returns the next arrival.
    fn poll_receive(&self, context: &mut Context<'_>) -> Poll<Arrival>;
}

/// Implements `AsyncRead` and `AsyncWrite` for a struct by forwarding to a field.
#[macro_export]
macro_rules! forward_io {
    ($type:ty, $field:ident) => {
        impl tokio::io::AsyncRead for $type {
            fn poll_read(
                mut self: std::pin::Pin<&mut Self>,
                cx: &mut std::task::Context<'_>,
                buf: &mut tokio::io::ReadBuf<'_>,
            ) -> std::task::Poll<std::io::Result<()>> {
                std::pin::Pin::new(&mut self.$field).poll_read(cx, buf)
            }
        }

        impl tokio::io::AsyncWrite for $type {
            fn poll_write(
                mut self: std::pin::Pin<&mut Self>,
                cx: &mut std::task::Context<'_>,
                buf: &[u8],
            ) -> std::task::Poll<std::io::Result<usize>> {
                std::pin::Pin::new(&mut self.$field).poll_write(cx, buf)
            }

            fn poll_flush(
                mut self: std::pin::Pin<&mut Self>,
                cx: &mut std::task::Context<'_>,
            ) -> std::task::Poll<std::io::Result<()>> {
                std::pin::Pin::new(&mut self.$field).poll_flush(cx)
            }

            fn poll_shutdown(
                mut self: std::pin::Pin<&mut Self>,
                cx: &mut std::task::Context<'_>,
            ) -> std::task::Poll<std::io::Result<()>> {
                std::pin::Pin::new(&mut self.$field).poll_shutdown(cx)
            }
        }
    };
}
