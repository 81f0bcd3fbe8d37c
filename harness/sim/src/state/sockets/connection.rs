//! One side of a connection, and what remains of it after its end.

use std::cell::RefCell;
use std::collections::VecDeque;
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
    /// In the order of their parts.
    pub replacements: VecDeque<Replacement>,
    /// Whether a replacement has ended the data.
    pub is_cut: bool,
}

/// What a receiver reads in place of a part of its stream. See [`World::replace`](crate::World::replace).
pub struct Replacement {
    /// Positions among all bytes that the sender has written. It is empty for an insertion.
    pub part: std::ops::Range<u64>,
    /// What takes their place.
    pub bytes: Vec<u8>,
    /// Whether the receiver then reads the end of the data.
    pub is_last: bool,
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
            replacements: VecDeque::new(),
            is_cut: false,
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

    /// Adds bytes from the kernel to `unread`, with the replacements that are due.
    pub fn receive(&mut self, mut arrived: &[u8]) {
        let mut unread = self.unread.to_vec();
        let mut take_until = |end: u64| {
            let count = end.saturating_sub(self.received).min(arrived.len() as u64);
            self.received += count;
            (arrived.split_off(..count as usize).expect("it has that many"), self.received == end)
        };
        while !self.is_cut {
            let Some(next) = self.replacements.front() else {
                unread.extend(take_until(u64::MAX).0);
                break;
            };
            unread.extend(take_until(next.part.start).0);
            let (_dropped, is_due) = take_until(next.part.end);
            if !is_due {
                break;
            }
            unread.extend(&next.bytes);
            self.is_cut = next.is_last;
            self.replacements.pop_front();
        }
        self.unread = unread.into();
    }

    /// Ends the connection and keeps the data that has arrived. Returns the socket of the kernel.
    pub fn end(&mut self, ending: Ending) -> Option<OnHost<TcpStream>> {
        self.ending = SCRATCH.with_borrow_mut(|scratch| match self.peek(scratch) {
            Ok(bytes) => {
                self.receive(&scratch[..bytes]);
                ending
            }
            Err(error) => Ending { error: Some(error.kind()), ..Ending::default() },
        });
        self.reader.iter().chain(&self.writer).for_each(Waker::wake_by_ref);
        self.stream.take()
    }
}
