//! One side of a connection, and what remains of it after its end.

use std::cell::RefCell;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use harness_env::net::TcpTimers;
use tokio::io::{AsyncWrite, ReadBuf};
use turmoil_net::shim::tokio::net::TcpStream;

use crate::fabric::ends::Ends;
use crate::fabric::kernels::{OnHost, collections, wake_driver};

/// The size of the kernel's receive buffer.
pub(crate) const READ_CHUNK: usize = 64 * 1024;

thread_local! {
    pub(crate) static SCRATCH: RefCell<Vec<u8>> = RefCell::new(vec![0; READ_CHUNK]);
}

pub(crate) struct Connection {
    pub ends: Ends,
    /// Whether the peer is on the same machine.
    pub is_local: bool,
    /// `None` after a reset or a timeout. The kernel has then forgotten the connection.
    pub stream: Option<OnHost<TcpStream>>,
    pub ending: Ending,
    /// Bytes that were read from the kernel, but not yet by the program.
    pub unread: Bytes,
    /// The tasks to wake at the end.
    pub reader: Option<Waker>,
    pub writer: Option<Waker>,
    /// The number of [`collections`] at the last write to a peer on the same machine.
    pub written_at: Option<u64>,
    pub timers: Timers,
    /// The number of bytes that it has read from the kernel.
    pub received: u64,
    pub replacement: Option<Box<Replacement>>,
}

/// See [`World::replace`](crate::World::replace).
pub(crate) struct Replacement {
    pub part: std::ops::Range<u64>,
    pub bytes: Vec<u8>,
}

/// A connection's timer settings.
#[derive(Clone, Copy, Default)]
pub(crate) struct Timers {
    pub settings: TcpTimers,
    /// Counts the changes of the settings. Each change cancels the scheduled probe.
    pub generation: u32,
    /// The number of bytes that the program has written.
    pub written: u64,
    pub is_checking_progress: bool,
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
            timers: Timers::default(),
            received: 0,
            replacement: None,
        }
    }

    /// Ends the direction to the peer. Like tokio, this ignores that the connection has ended.
    pub fn shutdown(&mut self, cx: &mut Context<'_>) {
        self.ending.accepts_write = false;
        if let Some(stream) = &mut self.stream {
            let _ = Pin::new(stream.get()).poll_shutdown(cx);
            wake_driver();
        }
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
            Ok(_) if self.replacement.take().is_some() => ending,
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
