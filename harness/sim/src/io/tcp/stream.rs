//! A program's end of a connection: as a [`Stream`], and with the calls that C sockets need.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, Wake, Waker, ready};

use harness_env::Stream;
use harness_env::net::TcpTimers;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::close::close_with_reset;
use super::socket::{Handle, dead_process, or_dead};
use super::transfer::Input;
use crate::fabric::ends::Ends;
use crate::fabric::hairpin;
use crate::state::io_events::{self, Operation};
use crate::state::postponed::poll_paused;
use crate::state::sockets::slot::Slot;
use crate::state::task_order;

pub(crate) struct SimStream {
    handle: Handle,
    ends: Ends,
    is_client: bool,
    /// The waker of the last task that has read, and the [`Reader`] that wraps it for the kernel.
    reader: Option<(Waker, Waker)>,
}

/// The waker that the kernel gets for a task that reads a stream.
struct Reader {
    task: Waker,
    slot: Arc<Slot>,
}

impl Wake for Reader {
    fn wake(self: Arc<Self>) {
        self.slot.is_read_pending.store(false, Relaxed);
        self.task.wake_by_ref();
    }
}

impl SimStream {
    pub(super) fn new(handle: Handle, ends: Ends, is_client: bool) -> Self {
        SimStream { handle, ends, is_client, reader: None }
    }

    /// Returns what a read would find. The next change wakes `waker`.
    pub fn input(&self, waker: &Waker) -> Input {
        self.handle.slot.with_connection(|it| it.input(waker)).unwrap_or_default()
    }

    /// `SO_ERROR`.
    pub fn take_error(&self) -> Option<io::Error> {
        self.handle.slot.with_connection(|it| it.ending.error.take())?.map(io::Error::from)
    }

    /// Like `recv`. Even after a successful call, the next change wakes `waker`.
    pub fn poll_receive(
        &self,
        waker: &Waker,
        buf: &mut ReadBuf<'_>,
        is_peek: bool,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let limit = |available| task_order::read_size(self.handle.process, available);
        ready!(or_dead(
            self.handle.slot.with_connection(|it| it.poll_receive(waker, buf, is_peek, limit))
        ))?;
        if !is_peek {
            self.record(Operation::Read, &buf.filled()[before..]);
        }
        Poll::Ready(Ok(()))
    }

    #[inline(always)]
    pub fn poll_send(&self, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let count = ready!(or_dead(self.handle.slot.with_connection(|it| it.poll_write(cx, buf))))?;
        self.record(Operation::Write, &buf[..count]);
        Poll::Ready(Ok(count))
    }

    #[inline(always)]
    fn record(&self, operation: Operation, bytes: &[u8]) {
        let Ends { local, peer, .. } = self.ends;
        let channel =
            io_events::Channel { local, peer, is_client: self.is_client, is_datagram: false };
        io_events::record(self.handle.process, operation, channel, bytes);
    }

    /// Reads without an intermediate copy.
    #[inline(always)]
    fn poll_read_directly(&mut self, task: &Waker, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let SimStream { handle: Handle { slot, .. }, reader, .. } = self;
        let before = buf.filled().len();
        if !reader.as_ref().is_some_and(|(last, _)| last.will_wake(task)) {
            *reader = None;
        } else if slot.is_read_pending.load(Relaxed) {
            return Poll::Pending;
        }
        let read = or_dead(slot.with_connection(|connection| {
            let (_, reader) = reader.get_or_insert_with(|| {
                connection.reader = Some(task.clone());
                (task.clone(), Arc::new(Reader { task: task.clone(), slot: slot.clone() }).into())
            });
            connection.poll_read(&mut Context::from_waker(reader), buf)
        }));
        slot.is_read_pending.store(read.is_pending(), Relaxed);
        self.record(Operation::Read, &buf.filled()[before..]);
        read
    }
}

impl Stream for SimStream {
    fn local_addr(&self) -> SocketAddr {
        self.ends.local
    }

    fn peer_addr(&self) -> SocketAddr {
        hairpin::resolve_socket(self.ends.peer)
    }

    fn set_timers(&mut self, timers: TcpTimers) {
        self.handle.slot.with_connection(|connection| connection.set_timers(timers));
    }

    fn close_with_reset(self: Box<Self>) {
        close_with_reset(&self.handle.slot);
    }
}

impl AsyncRead for SimStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(poll_paused(cx));
        let read = match task_order::splits_reads(self.handle.process) {
            true => self.poll_receive(cx.waker(), buf, false),
            false => self.get_mut().poll_read_directly(cx.waker(), buf),
        };
        io_events::deliver();
        read
    }
}

impl AsyncWrite for SimStream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(poll_paused(cx));
        let written = self.poll_send(cx, buf);
        io_events::deliver();
        written
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(poll_paused(cx));
        let done = self.handle.slot.with_connection(|connection| connection.shutdown(cx));
        Poll::Ready(done.ok_or_else(dead_process))
    }
}
