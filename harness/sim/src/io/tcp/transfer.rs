//! Reads and writes of one side of a connection, before and after its end.
//!
//! A read empties the kernel's buffer. `turmoil-net` announces a reopened window only after a read
//! of at least half of the buffer, so small reads would stall the sender forever.

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::fabric::kernels::{collections, wake_driver};
use crate::state::sockets::connection::{Connection, READ_CHUNK, SCRATCH};
use crate::state::sockets::table::Close;
use crate::state::with_state;

/// The receiving side's state.
#[derive(Clone, Copy, Default)]
pub(crate) struct Input {
    pub has_data: bool,
    pub has_fin: bool,
    /// Whether the connection was reset or has timed out.
    pub has_ended: bool,
    pub has_error: bool,
}

impl Connection {
    /// Takes what has arrived from the kernel. Unless `unread` is full, the next arrival wakes `waker`.
    pub fn input(&mut self, waker: &Waker) -> Input {
        self.reader.get_or_insert_with(|| waker.clone()).clone_from(waker);
        let mut has_fin = false;
        while !has_fin && self.unread.len() < READ_CHUNK && self.stream.is_some() {
            // With an empty buffer, a read leaves all new data in `unread`.
            let earlier = std::mem::take(&mut self.unread);
            let read = self.poll_read(&mut Context::from_waker(waker), &mut ReadBuf::new(&mut []));
            has_fin = read.is_ready() && self.unread.is_empty();
            if self.unread.is_empty() {
                self.unread = earlier;
            } else if !earlier.is_empty() {
                self.unread = [&earlier[..], &self.unread[..]].concat().into();
            }
            match read {
                Poll::Ready(result) => self.ending.error = result.err().map(|it| it.kind()),
                Poll::Pending => break,
            }
        }
        Input {
            has_data: !self.unread.is_empty(),
            has_fin,
            has_ended: self.stream.is_none(),
            has_error: self.ending.error.is_some(),
        }
    }

    /// Reads or peeks. `limit` gets the number of bytes that it could return, and may lower it.
    pub fn poll_receive(
        &mut self,
        waker: &Waker,
        buf: &mut ReadBuf<'_>,
        is_peek: bool,
        limit: impl FnOnce(usize) -> usize,
    ) -> Poll<io::Result<()>> {
        if !self.input(waker).has_data {
            return self.poll_read(&mut Context::from_waker(waker), buf);
        }
        let possible = self.unread.len().min(buf.remaining());
        let count = limit(possible);
        // After a short read, tokio waits for an event. In these cases no arrival would bring one.
        if count < possible || self.unread.len() >= READ_CHUNK {
            waker.wake_by_ref();
        }
        buf.put_slice(&self.unread[..count]);
        if !is_peek {
            self.unread.advance(count);
        }
        Poll::Ready(Ok(()))
    }

    pub fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.replacements.is_empty() {
            ready!(self.poll_replace(cx));
        }
        if !self.unread.is_empty() || self.is_cut {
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
            self.received += all.len() as u64;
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

    /// Reads from the kernel until the program has something to read, or no replacement is left.
    #[cold]
    fn poll_replace(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        while self.unread.is_empty()
            && !self.is_cut
            && !self.replacements.is_empty()
            && let Some(stream) = &mut self.stream
        {
            let mut read = vec![0; READ_CHUNK];
            let mut read = ReadBuf::new(&mut read);
            // The caller's read gets the same error.
            _ = ready!(Pin::new(stream.get()).poll_read(cx, &mut read));
            match read.filled().len() {
                0 => self.replacements.clear(),
                count if count >= READ_CHUNK / 2 => wake_driver(),
                _ => {}
            }
            self.receive(read.filled());
        }
        Poll::Ready(())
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
            Poll::Ready(Ok(bytes)) => self.count_written(bytes),
            Poll::Ready(Err(_)) => {}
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

    /// Ends the connection if the kernel reports a reset of its own, which it would repeat in each call. That is
    /// the reset of a listener on the same machine that closes.
    fn report_once(&mut self, error: io::Error) -> io::Error {
        if error.kind() == ErrorKind::ConnectionReset {
            with_state(|state| state.sockets.sides.remove(&self.ends));
            self.stream = None;
        }
        error
    }
}
