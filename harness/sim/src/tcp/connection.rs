//! Reads and writes of one side of a connection, before and after its end.
//!
//! A read empties the kernel's buffer. `turmoil-net` announces a reopened window only after a read
//! of at least half of the buffer, so small reads would stall the sender forever.

use std::cell::RefCell;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use turmoil_net::shim::tokio::net::TcpStream;

use super::table::Close;
use crate::ends::Ends;
use crate::net::{OnHost, collections, wake_driver};
use crate::state::with_state;

/// The size of the kernel's receive buffer.
const READ_CHUNK: usize = 64 * 1024;

thread_local! {
    static SCRATCH: RefCell<Vec<u8>> = RefCell::new(vec![0; READ_CHUNK]);
}

pub(crate) struct Connection {
    pub ends: Ends,
    /// Whether the peer is on the same machine.
    pub is_local: bool,
    /// `None` after a reset or a timeout. The kernel has then forgotten the connection.
    pub stream: Option<OnHost<TcpStream>>,
    ending: Ending,
    /// Bytes that were read from the kernel, but not yet by the program.
    unread: Bytes,
    /// The tasks to wake at the end.
    pub reader: Option<Waker>,
    writer: Option<Waker>,
    /// The number of [`collections`] at the last write to a peer on the same machine.
    written_at: Option<u64>,
}

/// What calls return after the end of a connection.
#[derive(Clone, Copy, Default)]
pub(crate) struct Ending {
    /// The error of the next call. Later reads return the end of the data, and later writes `EPIPE`.
    pub error: Option<ErrorKind>,
    /// Whether the FIN of the peer had arrived. Reads then never return the error.
    pub has_fin: bool,
    /// Whether one more write succeeds, because only its data would bring the reset.
    pub accepts_write: bool,
}

impl Connection {
    pub fn new(ends: Ends, is_local: bool, stream: OnHost<TcpStream>) -> Self {
        Connection {
            ends,
            is_local,
            stream: Some(stream),
            ending: Ending::default(),
            unread: Bytes::new(),
            reader: None,
            writer: None,
            written_at: None,
        }
    }

    pub fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.unread.is_empty() {
            let n = self.unread.len().min(buf.remaining());
            buf.put_slice(&self.unread[..n]);
            self.unread.advance(n);
            return Poll::Ready(Ok(()));
        }
        let Some(stream) = &mut self.stream else {
            let error = self.ending.error.take_if(|_| !self.ending.has_fin);
            return Poll::Ready(error.map_or(Ok(()), |kind| Err(kind.into())));
        };
        let read = SCRATCH.with_borrow_mut(|scratch| {
            let mut all = ReadBuf::new(scratch);
            ready!(Pin::new(stream.get()).poll_read(cx, &mut all))?;
            let all = all.filled();
            let (now, later) = all.split_at(all.len().min(buf.remaining()));
            buf.put_slice(now);
            // Assigning an empty `Bytes` costs more than the rest of this function.
            if !later.is_empty() {
                self.unread = Bytes::copy_from_slice(later);
            }
            // Only a read of this size makes the kernel announce a reopened window.
            if all.len() >= READ_CHUNK / 2 {
                wake_driver();
            }
            Poll::Ready(Ok(()))
        });
        read.map_err(|error| self.report_once(error))
    }

    pub fn poll_write(&mut self, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let Some(stream) = &mut self.stream else {
            if self.ending.accepts_write {
                self.ending.accepts_write = buf.is_empty();
                return Poll::Ready(Ok(buf.len().min(READ_CHUNK)));
            }
            return Poll::Ready(Err(self
                .ending
                .error
                .take()
                .unwrap_or(ErrorKind::BrokenPipe)
                .into()));
        };
        let written = Pin::new(stream.get()).poll_write(cx, buf);
        wake_driver();
        match written {
            Poll::Pending => self.writer = Some(cx.waker().clone()),
            Poll::Ready(Ok(1..)) if self.is_local => self.record_local_write(),
            Poll::Ready(_) => {}
        }
        written.map_err(|error| self.report_once(error))
    }

    /// Lets a peer that has closed its socket answer the data with a reset.
    fn record_local_write(&mut self) {
        self.written_at = Some(collections());
        let peer = self.ends.reversed();
        with_state(|state| {
            if state.sockets.is_closed(peer) {
                state.sockets.closes.push(Close::Reset(peer, None));
            }
        });
    }

    /// Ends the direction to the peer. Like tokio, this ignores that the connection has ended.
    pub fn shutdown(&mut self, cx: &mut Context<'_>) {
        self.ending.accepts_write = false;
        if let Some(stream) = &mut self.stream {
            let _ = Pin::new(stream.get()).poll_shutdown(cx);
            wake_driver();
        }
    }

    /// Ends the connection if the kernel reports a reset of its own, which it would repeat in each call. That is
    /// the reset of a listener on the same machine that closes.
    fn report_once(&mut self, error: io::Error) -> io::Error {
        if error.kind() == ErrorKind::ConnectionReset {
            with_state(|state| state.sockets.sides.remove(&self.ends));
            self.stream = None;
        }
        error
    }

    /// Returns whether data has arrived that the program has not read.
    pub fn has_unread_data(&mut self) -> bool {
        !self.unread.is_empty() || self.peek(&mut [0]).is_ok_and(|bytes| bytes > 0)
    }

    /// Returns whether the kernel has not yet passed written data to a peer on the same machine.
    pub fn has_just_written(&self) -> bool {
        self.written_at == Some(collections())
    }

    fn peek(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let Some(stream) = &mut self.stream else { return Ok(0) };
        let cx = &mut Context::from_waker(Waker::noop());
        match stream.get().poll_peek(cx, &mut ReadBuf::new(buf)) {
            Poll::Ready(peeked) => peeked,
            Poll::Pending => Ok(0),
        }
    }

    /// Ends the connection and keeps the data that has arrived. Returns the socket of the kernel.
    pub fn end(&mut self, ending: Ending) -> Option<OnHost<TcpStream>> {
        self.ending = SCRATCH.with_borrow_mut(|scratch| match self.peek(scratch) {
            Ok(bytes) => {
                self.unread = [&self.unread[..], &scratch[..bytes]].concat().into();
                ending
            }
            Err(error) => Ending { error: Some(error.kind()), ..Ending::default() },
        });
        self.reader.iter().chain(&self.writer).for_each(Waker::wake_by_ref);
        self.stream.take()
    }
}
