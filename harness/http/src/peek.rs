//! Reads the first bytes of a connection to distinguish HTTP/2 from HTTP/1.1 (as cmux does for
//! etcd).

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use harness_env::Stream;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};

/// The first bytes of every HTTP/2 connection.
pub const PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// A stream that returns the peeked bytes again.
struct PeekedStream {
    first: Vec<u8>,
    at: usize,
    stream: Box<dyn Stream>,
}

/// Reads the first bytes of a connection. Returns the stream and whether it is HTTP/2, or `None` if
/// it ended too early.
///
/// # Errors
/// A read failed.
pub async fn peek(stream: Box<dyn Stream>) -> io::Result<Option<(Box<dyn Stream>, bool)>> {
    peek_up_to(stream, PREFACE.len()).await
}

/// Like [`peek`], but a read can take up to `size` bytes.
///
/// # Errors
/// A read failed.
pub async fn peek_up_to(
    mut stream: Box<dyn Stream>,
    size: usize,
) -> io::Result<Option<(Box<dyn Stream>, bool)>> {
    assert!(size >= PREFACE.len());
    let mut first = vec![0; size];
    let mut len = 0;
    // Read until the bytes differ from the preface or contain all of it.
    while len < PREFACE.len() && first[..len] == PREFACE[..len] {
        match stream.read(&mut first[len..]).await? {
            0 => return Ok(None),
            n => len += n,
        }
    }
    let is_http2 = first[..len].starts_with(PREFACE);
    first.truncate(len);
    first.shrink_to_fit();
    Ok(Some((Box::new(PeekedStream { first, at: 0, stream }), is_http2)))
}

impl Stream for PeekedStream {
    fn local_addr(&self) -> SocketAddr {
        self.stream.local_addr()
    }

    fn peer_addr(&self) -> SocketAddr {
        self.stream.peer_addr()
    }
}

impl AsyncRead for PeekedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.at < self.first.len() {
            let n = buf.remaining().min(self.first.len() - self.at);
            buf.put_slice(&self.first[self.at..self.at + n]);
            self.at += n;
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for PeekedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
