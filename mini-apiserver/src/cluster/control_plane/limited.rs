//! A listener that limits how much its clients can occupy.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use async_trait::async_trait;
use harness_env::{Listener, Stream};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;

/// The time after which a connection is closed if its client does not read what waits for it. The
/// apiserver gives up requests after the same time.
const STALL_MAX: Duration = Duration::from_secs(60);

/// A listener that closes new connections at once while `max` others are open.
pub struct Limited {
    listener: Box<dyn Listener>,
    max: usize,
    /// Each open connection has a clone.
    open: Arc<()>,
}

impl Limited {
    /// Limits the connections of a listener.
    pub fn new(listener: Box<dyn Listener>, max: usize) -> Self {
        Limited { listener, max, open: Arc::default() }
    }
}

#[async_trait]
impl Listener for Limited {
    async fn accept(&self) -> io::Result<Box<dyn Stream>> {
        loop {
            let stream = self.listener.accept().await?;
            if Arc::strong_count(&self.open) <= self.max {
                return Ok(Box::new(Client { stream, stall: None, _open: self.open.clone() }));
            }
        }
    }

    fn local_addr(&self) -> SocketAddr {
        self.listener.local_addr()
    }
}

struct Client {
    stream: Box<dyn Stream>,
    /// Ends when the client has not read for too long.
    stall: Option<Pin<Box<Sleep>>>,
    _open: Arc<()>,
}

impl Stream for Client {
    fn local_addr(&self) -> SocketAddr {
        self.stream.local_addr()
    }

    fn peer_addr(&self) -> SocketAddr {
        self.stream.peer_addr()
    }
}

impl AsyncRead for Client {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for Client {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        if let Poll::Ready(written) = Pin::new(&mut self.stream).poll_write(cx, buf) {
            self.stall = None;
            return Poll::Ready(written);
        }
        let stall = self.stall.get_or_insert_with(|| Box::pin(tokio::time::sleep(STALL_MAX)));
        ready!(stall.as_mut().poll(cx));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
